-- Contract of the test `transactions`.
local all = { "anyone" }
local id = text{max=16}
local province = text{max=2}
local own = party_in("province", { ["37"] = "coop", ["32"] = "platform" })
local sale = { province = province, id = id, customer = text{max=40}, amount = decimal{scale=2} }

return {
  contract = "trade", version = 1,
  tables = {
    counters = { key = { "id" }, fields = { id = id, number = int64 }, read = all, store = all },
    accounts = { key = { "id" }, fields = { id = id, number = int64 }, read = all, store = all },
    orders = {
      label = { en = "Orders", zh = "订单" },
      key = { "order_id" },
      fields = { order_id = id, state = one_of{"new", "paid", "sent"}, customer = text{max=40},
                 placed = optional(datetime), note = optional(text{max=40}) },
      labels = { order_id = { zh = "甲" }, customer = { en = "Buyer", zh = "乙" }, state = { zh = "丙" },
                 ["state.new"] = { zh = "新建" }, ["state.paid"] = { zh = "已付" }, ["state.sent"] = { zh = "已发" } },
      index = { {"placed"} }, read = all, store = all, delete = all, erase = all,
    },
    lines = {
      key = { "order_id", "line" }, fields = { order_id = id, line = int64, quantity = int64{min=1} },
      references = { { fields = {"order_id"}, table = "orders" } }, read = all, store = all,
    },
    notes = { -- another field than order_id names the head
      key = { "order_id" }, fields = { order_id = id, head = id, number = int64{min=1} },
      references = { { fields = {"head"}, table = "orders" } }, read = all, store = all,
    },
    sales = {
      key = { "province", "id" }, fields = sale, index = { {"province", "customer"}, {"customer"} },
      read = { "hq", own }, hide = { amount = { own, role("auditor", "hq") } },
      store = { "hq", role("clerk", own) }, delete = { role("manager", own) },
    },
    own_sales = { key = { "province", "id" }, fields = sale, read = all, store = all },
  },
  actions = {
    place = { may = { "hq" }, params = { order_id = id }, run = function(ctx, p)
      ctx.require(ctx.get("orders", p.order_id) == nil, "placed_twice")
      ctx.store("orders", { order_id = p.order_id, state = "new", customer = "caller" })
    end },
  },
}
