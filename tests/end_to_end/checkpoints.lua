-- Contract of the test `checkpoints`.
local anyone = { "anyone" }
return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64} }, -- migration
      unique = { { "name" } },
      read = anyone, store = anyone, delete = anyone, erase = anyone,
    },
    notes = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64} },
      index = { { "name" } },
      read = { "author" }, store = anyone, delete = anyone, erase = anyone,
    },
  },
  actions = {
    -- Uses nearly all of its gas, so that many calls are deferred.
    spin = { may = anyone, params = {}, run = function()
      for i = 1, 3000000 do end
    end },
  },
}
