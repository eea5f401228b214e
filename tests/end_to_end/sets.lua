-- Contract of the test `sets`.
local all, id = { "anyone" }, text{max=16}
local own = { party_in("company", { [11] = "hq", [37] = "coop" }) }

return {
  contract = "shop", version = 1,
  tables = {
    items = { key = { "id" }, fields = { id = id, amount = int64{min=0}, parent = optional(id), note = optional(text{max=40}) },
              references = { { fields = { "parent" }, table = "items" } },
              read = all, store = all, delete = all, erase = all },
    customers = { key = { "company", "id" }, fields = { company = int64, id = id, phone = encrypted(id, { "hq" }) },
                  read = own, store = own },
  },
}
