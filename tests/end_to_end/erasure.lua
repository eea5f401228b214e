-- Contract of the test `erasure`.
return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64}, note = optional(text{max=2000}) },
      personal = { "name", "note" },
      index = { {"name"} },
      read = { "anyone" }, store = { "anyone" }, delete = { "anyone" }, erase = { "level1" },
    },
  },
  actions = {
    -- The event is stored in the receipt, too.
    enter = { may = { "anyone" }, params = { id = text{max=16}, name = text{max=64} },
              run = function(ctx, p)
                ctx.store("persons", { id = p.id, name = p.name })
                ctx.emit("entered", { name = p.name })
              end },
    rename = { may = { "anyone" }, params = { id = text{max=16}, name = text{max=64} },
               run = function(ctx, p)
                 ctx.require(ctx.get("persons", p.id), "unknown_person")
                 ctx.store("persons", { id = p.id, name = p.name })
               end },
    -- The note is the key of another person.
    introduce = { may = { "anyone" }, params = { id = text{max=16}, by = text{max=16} },
                  run = function(ctx, p)
                    ctx.store("persons", { id = p.id, name = "introduced", note = p.by })
                    return ctx.get("persons", p.by) ~= nil
                  end },
    forget = { may = { "level1" }, params = { first = text{max=16}, second = text{max=16} },
               run = function(ctx, p)
                 ctx.erase("persons", p.first, "both of them asked")
                 ctx.erase("persons", p.second, "both of them asked")
               end },
  },
}
