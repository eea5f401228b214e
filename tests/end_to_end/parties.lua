-- Contract of the test `parties`.
local own = party_in("owner")

return {
  contract = "work", version = 1,
  tables = {
    notes = {
      key = { "owner", "id" },
      fields = { owner = text{max=64}, id = text{max=16}, words = text{max=64} },
      read = { "level1", own }, store = { own }, distribute = { own }, erase = { "level1" },
    },
  },
}
