-- Contract of the test `answers`.
local all = { "anyone" }
local id = text{max=16}

return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = id, name = optional(text{max=64}), team = optional(text{max=8}),
                 count = optional(int64), price = optional(decimal{scale=2}), flag = optional(bool),
                 raw = optional(bytes{max=16}), day = optional(date), time = optional(datetime) },
      index = { {"team"} },
      read = all, store = all, delete = all, erase = all,
    },
    diaries = { key = { "id" }, fields = { id = id }, read = { "author" }, store = all, erase = all },
  },
  actions = {
    enter = { may = all, params = { id = id, name = text{max=64} },
              run = function(ctx, p)
                ctx.store("persons", { id = p.id, name = p.name })
                ctx.emit("entered", { name = p.name })
              end },
    greet = { may = all, params = { id = id },
              run = function(ctx, p) ctx.emit("greeted", { name = ctx.get("persons", p.id).name }) end },
  },
}
