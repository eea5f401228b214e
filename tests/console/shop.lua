-- Tables for the tests of the console.
local all = { "anyone" }
local id = text{max=40}
local wide = { id = id }
for i = 1, 255 do wide["f" .. i] = int64 end

return {
  contract = "shop", version = 1,
  tables = {
    items = { key = { "id" }, index = { { "shelf", "count" } },
              fields = { id = id, count = int64, shelf = optional(text{max=80}), sold = optional(bool) },
              read = all, store = all, delete = all, erase = all, distribute = all },
    wide  = { key = { "id" }, fields = wide, read = all, store = all },
    many  = { key = { "id" }, fields = { id = id }, read = all, store = all },
    cards = { key = { "id" }, fields = { id = id, pin = optional(id), note = optional(id) },
              read = { "author" }, store = all, hide = { pin = { "service" }, note = { "author" } } },
    notes = { key = { "id" }, fields = { id = id }, read = { "author" }, store = all, distribute = all },
  },
  actions = {
    recount = { may = all, params = { id = id, count = int64 },
                run = function(ctx, p) ctx.store("items", { id = p.id, count = p.count }) end },
  },
}
