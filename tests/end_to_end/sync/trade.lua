-- For the tests of `tally sync`.
local all = { "anyone" }
local id = text{max=8}
local function open(declared)
  declared.read, declared.store, declared.delete, declared.erase = declared.read or all, all, all, all
  return declared
end
local function kinds()
  return open{ key = { "id" }, index = { {"whole", "body"} }, label = { en = "Kinds" }, labels = { body = { en = "Body", zh = "正文" } },
    fields = { id = id, body = optional(text{max=3000}), whole = optional(int64), amount = optional(decimal{scale=2}),
      tiny = optional(decimal{scale=18}), flag = optional(bool), raw = optional(bytes{max=300}), day = optional(date),
      moment = optional(datetime), state = optional(one_of{"new", "New", "it's"}),
      order = optional(int64), Name = optional(id), name = optional(id), xmin = optional(id),
      ["a" .. ("x"):rep(62) .. "1"] = optional(id), ["a" .. ("x"):rep(62) .. "2"] = optional(id) } }
end
local function items()
  return open{ key = { "id" }, personal = { "name" },
    fields = { id = int64, name = optional(text{max=40}), quantity = optional(int64), parent = optional(int64) } }
end
local long, wide = text{max=255}, { id = id }
for i = 1, 255 do wide["f" .. i] = optional(long) end

return {
  contract = "trade", version = 1,
  tables = {
    kinds = kinds(),
    copies = kinds(),
    wide = open{ key = { "id" }, fields = wide },
    keys = open{ key = { "a", "b", "c", "d", "e" }, fields = { a = long, b = long, c = long, d = datetime, e = bytes{max=4} } },
    orders = open{ key = { "id" }, fields = { id = id, amount = decimal{scale=2}, note = optional(text{max=40}) },
      check = function(row) return row.amount < decimal("1000.00"), "too_much" end },
    lines = open{ key = { "orderId", "n" }, fields = { orderId = id, n = int64 },
      references = { { fields = {"orderId"}, table = "orders" } } },
    calls = open{ key = { "region", "id" }, fields = { region = id, id = int64, began = optional(datetime), logged = optional(datetime),
      fee = optional(decimal{scale=2}), state = optional(one_of{"open", "closed"}) } },
    people = open{ key = { "id" }, fields = { id = id, phone = text{max=20}, age = int64 }, read = { role("clerk", "level1"), "admin@hq" } },
    counters = open{ key = { "id" }, fields = { id = int64, n = int64 } },
    visits = open{ key = { "id" }, fields = { id = int64, n = int64 }, counters = { "n" } },
    pages = open{ key = { "id" }, fields = { id = int64, body = text{max=200000} } },
    marks = open{ key = { "id" }, fields = { id = text{max=32}, counter = int64 } },
    items = items(),
    parts = items(),
    accounts = open{ key = { "id" }, fields = { id = int64, balance = int64, memo = optional(text{max=40}) } },
    payments = open{ key = { "id" }, fields = { id = text{max=32}, account = int64, amount = int64, memo = optional(text{max=40}) } },
    offers = open{ key = { "id" }, fields = { id = int64, margin = optional(int64) }, hide = { margin = { "admin@hq" } } },
    stock = open{ key = { "region", "id" }, fields = { region = id, id = int64, quantity = int64 },
      read = { "admin@hq", role("clerk", party_in("region", { north = "hq" })), role("manager", party_in("region", { south = "hq" })) } },
  },
  actions = {
    charge = { may = all, params = { id = id, amount = decimal{scale=2}, paid = bool }, run = function(ctx, p)
      local order = ctx.require(ctx.get("orders", p.id), "no_such_order")
      ctx.store("orders", { id = p.id, amount = order.amount + p.amount })
    end },
  },
}
