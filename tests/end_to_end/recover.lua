-- Contract of the test `recover`.
local anyone = { "anyone" }
return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64} },
      read = anyone, store = anyone, erase = anyone, distribute = anyone,
    },
  },
}
