-- Contract of the test `responses`: each optional member of a response has a cause here.
local all = { "anyone" }
local id = text{max=16}

return {
  contract = "shop", version = 1,
  tables = {
    items = {
      label = { en = "Items" }, labels = { count = { en = "Count" } },
      key = { "id" }, index = { { "count" } },
      fields = { id = id, count = int64, cost = optional(int64), card = optional(encrypted(id, { "hq", "coop" })) },
      read = all, store = all, delete = all, erase = all, distribute = all, hide = { cost = { "service" } },
    },
    notes = { key = { "id" }, fields = { id = id }, read = all, store = all }, -- a proof needs all fields
  },
  actions = {
    recount = { may = all, label = { en = "Recount" }, labels = { id = { en = "Item" } }, params = { id = id, count = int64 },
                run = function(ctx, p)
                  ctx.store("items", p)
                  ctx.emit("recounted", p)
                  return { counts = { p.count } }
                end },
  },
}
