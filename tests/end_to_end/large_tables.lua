-- Version 1 of the contract of the test `large_tables`, which makes the others by replacing the comments.
local all = { "level1", "level2", "level3", "service" }
return {
  contract = "crm", version = 1,
  tables = {
    subscribers = {
      key = { "id" },
      fields = { id = text{max=16}, phone = text{max=24}, province = text{max=4}, name = text{max=32},
                 balance = int64{},
                 -- FIELD
               },
      read = all, store = all, delete = all, erase = all,
      -- DECLARATIONS
    },
  },
}
