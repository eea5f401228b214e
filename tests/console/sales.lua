-- Tables for sums_test.py.
local all = { "anyone" }
local name = text{max=200}
local money = decimal{scale=2}

return {
  contract = "sales", version = 1,
  tables = {
    orders = {
      label = { en = "Orders", zh = "订单" },
      key = { "number" }, index = { { "state" } },
      fields = { number = int64, province = name, state = one_of{"new", "done", "refund"}, amount = money, placed = datetime,
                 paid = optional(bool), cost = optional(money), margin = optional(money) },
      labels = { number = { en = "Number", zh = "订单号" }, province = { en = "Province", zh = "省份" },
                 state = { en = "State", zh = "状态" }, ["state.new"] = { en = "New", zh = "新建" },
                 ["state.done"] = { en = "Done", zh = "已完成" }, ["state.refund"] = { en = "Refunded", zh = "已退款" },
                 amount = { en = "Amount", zh = "金额" }, placed = { en = "Placed", zh = "下单时间" },
                 paid = { en = "Paid", zh = "已付款" }, cost = { en = "Cost", zh = "成本" }, margin = { en = "Margin", zh = "毛利" } },
      read = all, store = all, hide = { cost = { "service" }, margin = { "author" } } },
    odd = {
      key = { "id" },
      fields = { id = name, group = optional(name), Group = optional(int64), amount = optional(money), at = optional(datetime),
                 card = optional(encrypted(name, { "coop", "platform" })) },
      labels = { group = { en = "<img src=x onerror=alert(1)>" } },
      read = all, store = all },
    fees = {
      key = { "id" },
      fields = { id = int64, shop = name, coin = name, amount = decimal{scale=2, currency_in="coin"}, tax = int64{currency="CNY"} },
      read = all, store = all },
    days = {
      label = { en = "Daily totals", zh = "日报" }, key = { "shop", "day" }, fields = { shop = name, day = date, amount = money },
      labels = { amount = { en = "Amount", zh = "金额" } },
      read = { "author" }, store = all },
  },
}
