-- Contract of the test `nodes`.
return {
  contract = "work", version = 1,
  tables = {
    counters = { key = { "id" }, fields = { id = text{max=16}, calls = int64 }, read = { "anyone" } },
    notes = {
      key = { "id" },
      fields = { id = text{max=16}, words = text{max=64} },
      read = { "anyone" }, store = { "anyone" }, distribute = { "anyone" }, erase = { "anyone" },
    },
  },
  actions = {
    -- Shows operations that are lost or executed twice.
    count = { may = { "anyone" }, params = { id = text{max=16} },
              run = function(ctx, p)
                local row = ctx.get("counters", p.id)
                ctx.store("counters", { id = p.id, calls = (row and row.calls or 0) + 1 })
              end },
  },
}
