return {
  contract = "work", version = 1,
  tables = {
    notes = { key = { "id" }, fields = { id = text{max=20}, text = text{max=200000} },
              read = { "anyone" }, store = { "anyone" }, erase = { "anyone" } },
  },
  actions = {
    write = { may = { "anyone" }, params = { id = text{max=20}, text = text{max=100} }, run = function(ctx, p)
      ctx.store("notes", { id = p.id, text = p.text })
    end },
    -- Uses nearly all of its gas.
    spin = { may = { "anyone" }, params = { id = text{max=20} }, run = function(ctx, p)
      for i = 1, 3000000 do end
      ctx.store("notes", { id = p.id, text = "spun" })
    end },
  },
}
