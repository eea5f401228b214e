-- `expect`, transactions, lists and records, as contracts see them. Run by `tally contract test`.
local id = text{max=8}
local all = { "anyone" }

local function store(table, row, expect)
  return { action = "store", arguments = { table = table, row = row, expect = expect } }
end
local function call(action, arguments) return { action = action, arguments = arguments } end

return {
  contract = "shop", version = 1,
  tables = {
    heads = { key = {"id"}, read = all, store = all, delete = all, erase = all, hide = { pin = { "hq" } },
              fields = { id = id, price = decimal{scale=2}, note = optional(id), pin = optional(id) } },
    lines = { key = {"head", "n"}, fields = { head = id, n = int64 }, read = all, store = all, delete = all,
              references = { { fields = {"head"}, table = "heads" } } },
    seats = { key = {"id"}, fields = { id = id, number = int64 }, unique = { {"number"} }, read = all, store = all },
    drop_box = { key = {"id"}, fields = { id = id }, store = all },
    calls = { key = {"from", "to"}, fields = { from = int64, to = id },
              read = { party_in("from", { [37] = "sd" }), party_in("to") },
              store = { party_in("from", { [37] = "sd" }) }, delete = { role("admin", party_in("to")) },
              erase = { party_in("to") }, distribute = { party_in("to") } },
  },
  actions = {
    swap = { may = all, params = { a = id, b = id },
      run = function(ctx, p)
        local a, b = ctx.get("seats", p.a), ctx.get("seats", p.b)
        ctx.store("seats", { id = p.b, number = a.number })
        if b then ctx.store("seats", { id = p.a, number = b.number }) end
      end },
    sum = { may = all,
      params = { lines = list{ record{ price = decimal{scale=2}, tags = optional(list{ id, max=2 }) }, max=3 } },
      run = function(ctx, p)
        local sum = decimal("0.00")
        for _, line in ipairs(p.lines) do sum = sum + line.price end
        return sum
      end },
    burn = { may = all, run = function() for _ = 1, 200000 do end end },
  },
  tests = {
    ["a write needs the old values, and edits of other fields merge"] = function(t)
      t.refused("conflict", "store", store("heads", { id = "a", price = 1 }, "present").arguments)
      t.refused("conflict", "store", store("heads", { id = "a", price = 1 }, { note = none }).arguments)
      t.store("heads", { id = "a", price = 1 }, "absent")
      t.refused("conflict", "store", store("heads", { id = "a", price = 1 }, "absent").arguments)
      t.store("heads", { id = "a", note = "x" }, { note = none })
      t.store("heads", { id = "a", price = 2 }, { price = "1.0" })
      t.refused("price", "store", store("heads", { id = "a", price = 2 }, { price = 1 }).arguments)
      t.refused("note", "delete", { table = "heads", key = {"a"}, expect = { note = none } })
      t.refused("unknown_field", "delete", { table = "heads", key = {"a"}, expect = { nota = "x" } })
      t.refused("malformed_arguments", "delete", { table = "heads", key = {"a"}, expect = "there" })
      t.delete("heads", "a", { note = "x", price = 2 })
      t.refused("conflict", "store", store("heads", { id = "a" }, "new").arguments)
      t.store("heads", { id = "b", price = 1 }, "new")
    end,

    ["a condition needs the right to read what it names"] = function(t)
      t.store("heads", { id = "a", price = 1, pin = "1234" })
      t.refused("forbidden", "store", store("heads", { id = "a" }, { pin = "1234" }).arguments)
      t.refused("forbidden", "store", store("heads", { id = "a" }, { pin = "0000" }).arguments)
      t.refused("forbidden", "store", store("drop_box", { id = "a" }, "absent").arguments)
      t.as("clerk@hq")
      t.store("heads", { id = "a" }, { pin = "1234" })
    end,

    ["unique values and references are checked at the end"] = function(t)
      local function seat(name, number) return store("seats", { id = name, number = number }) end
      t.transaction{ seat("a", 1), seat("b", 2) }
      t.transaction{ seat("a", 2), seat("b", 1) }
      t.equal(t.refused("not_unique", { seat("c", 3), seat("a", 1), seat("d", 4) }), 2)
      t.equal(t.refused("not_unique", { seat("a", 1), seat("c", 1), seat("b", 2) }), 1)
      t.run("swap", { a = "a", b = "b" })
      t.equal(t.get("seats", "a").number, 1)
      t.refused("not_unique", "swap", { a = "a", b = "new" })

      local head, drop_head = store("heads", { id = "a", price = 1 }), call("delete", { table = "heads", key = {"a"} })
      t.transaction{ store("lines", { head = "a", n = 1 }), head }
      t.transaction{ drop_head, head }
      t.transaction{ drop_head, call("delete", { table = "lines", key = {"a", 1} }) }
      t.equal(t.get("heads", "a"), nil)
    end,

    ["steps see each other, in their order"] = function(t)
      local head, line = store("heads", { id = "a", price = 1 }), store("lines", { head = "a", n = 1 })
      local drop_head = call("delete", { table = "heads", key = {"a"} })
      t.equal(t.refused("missing_reference", { line, store("heads", { id = "b", price = 1 }) }), 1)
      t.equal(t.refused("referenced", { head, line, drop_head }), 3)
      t.equal(t.get("heads", "a"), nil)
      t.transaction{ head, head, store("heads", { id = "a", price = 2 }, { price = 1 }), line }
      t.transaction{ call("delete", { table = "lines", key = {"a", 1} }), drop_head }
      t.equal(t.get("heads", "a"), nil)
    end,

    ["a transaction has the limits of one operation"] = function(t)
      local steps = {}
      for i = 1, 1000 do steps[i] = call("burn", {}) end
      t.check(t.refused("out_of_gas", steps) > 1)
      steps[1001] = steps[1]
      t.refused("malformed_arguments", steps)
      t.refused("forbidden", { { contract = "mesh", action = "started", arguments = {} } })
      t.refused("unknown_contract", { { contract = "", action = "transaction", arguments = {} } })
    end,

    ["an erased row cannot be stored again by the same operation"] = function(t)
      local head = store("heads", { id = "a", price = 1 })
      t.equal(t.refused("wrong_state", { head, call("erase", { table = "heads", key = {"a"}, reason = "r" }), head }), 3)
    end,

    ["lists and records are checked element by element"] = function(t)
      t.equal(t.run("sum", { lines = {} }), decimal("0.00"))
      t.equal(t.run("sum", { lines = { { price = "1.5" }, { price = 2, tags = { "a" } } } }), decimal("3.50"))
      t.refused("lines[2].price", "sum", { lines = { { price = 1 }, { price = "0.001" } } })
      t.refused("lines[1].tags[2]", "sum", { lines = { { price = 1, tags = { "a", 2 } } } })
      t.refused("missing_field", "sum", { lines = { { tags = {} } } })
      t.refused("unknown_field", "sum", { lines = { { price = 1, other = 1 } } })
      t.refused("out_of_range", "sum", { lines = { { price = 1, tags = { "a", "b", "c" } } } })
      t.refused("wrong_type", "sum", { lines = "1" })
    end,

    ["the key decides each right, before anything is read"] = function(t)
      local row = { table = "calls", key = { 37, "js" } }
      t.as("clerk@sd")
      t.store("calls", { from = 37, to = "js" })
      t.refused("forbidden", "store", { table = "calls", row = { from = 32, to = "sd" } })
      t.refused("forbidden", "delete", row)
      t.refused("forbidden", "delete", { table = "calls", key = { 37, "nobody" } })
      t.refused("forbidden", "erase", { table = "calls", key = row.key, reason = "r" })
      t.refused("forbidden", "distribute", { table = "calls", key = row.key, to = { party = "sd" } })
      t.as("clerk@other")
      t.equal(t.visible("calls", 37, "js"), nil)
      t.as("clerk@js")
      t.equal(t.visible("calls", 37, "js").from, 37)
      t.distribute("calls", row.key, { party = "sd" })
      t.refused("forbidden", "delete", row)
      t.as("clerk@js", nil, { "admin" })
      t.delete("calls", row.key)
      t.erase("calls", row.key, "r")
    end,
  },
}
