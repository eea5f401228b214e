-- A table with the types, an index, an encrypted field and erasure.
local anyone = { "anyone" }
return {
  contract = "sample", version = 1,
  tables = {
    people = {
      key    = { "id" },
      fields = { id = text{max=16}, name = text{max=64}, phone = optional(encrypted(text{max=20}, { "hq" })),
                 visits = optional(int64), balance = optional(decimal{scale=2}), born = optional(date), seen = optional(datetime),
                 is_member = optional(bool) },
      index  = { {"name"} },
      read = anyone, store = anyone, delete = anyone, erase = anyone,
    },
    notes = { key = { "id" }, fields = { id = int64, note = text{max=200} }, read = anyone, store = anyone, delete = anyone },
  },
  actions = {
    visit = { may = anyone, params = { id = text{max=16} },
      run = function(ctx, p)
        local visits = (ctx.get("people", p.id).visits or 0) + 1
        ctx.store("people", { id = p.id, visits = visits })
        ctx.emit("visited", { visits = visits })
      end },
  },
}
