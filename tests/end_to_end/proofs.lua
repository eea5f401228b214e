-- Contract of the test `proofs`.
return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64} },
      read = { "anyone" }, store = { "anyone" }, erase = { "level1" },
    },
    salaries = {
      key = { "id" },
      fields = { id = text{max=16}, grade = text{max=64} },
      read = { "anyone" }, hide = { grade = { "level1" } },
    },
  },
  actions = {
    hire = { may = { "anyone" }, params = { id = text{max=16}, name = text{max=64}, grade = text{max=64} },
             run = function(ctx, p)
               ctx.store("persons", { id = p.id, name = p.name })
               ctx.store("salaries", { id = p.id, grade = p.grade })
               ctx.emit("hired", { grade = p.grade })
             end },
  },
}
