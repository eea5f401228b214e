-- Tables for clerk_test.py.
local all = { "anyone" }
local id = text{max=40}
local money = decimal{scale=2}

return {
  contract = "billing", version = 1,
  refusals = { negative = { en = "An invoice cannot be negative.", zh = "发票金额不能为负数。" } },
  tables = {
    customers = {
      label = { zh = "客户" }, key = { "code" }, fields = { code = id, name = id },
      labels = { code = { zh = "客户编号" }, name = { zh = "名称" } }, read = all, store = all },
    invoices = {
      label = { zh = "发票" }, key = { "number" },
      fields = { number = id, customer = id, amount = money, paid = optional(bool), cost = optional(money),
                 card = optional(encrypted(id, { "hq", "coop" })) },
      labels = { number = { zh = "发票号" }, customer = { zh = "客户" }, amount = { zh = "金额" }, paid = { zh = "已付款" },
                 cost = { zh = "成本" }, card = { zh = "卡号" } },
      references = { { fields = { "customer" }, table = "customers" } },
      check = function(row) return row.amount >= decimal("0.00"), "negative" end,
      read = all, store = { "admin@hq", role("billing", "hq") }, erase = all, hide = { cost = { "coop" } } },
    -- As in an adopted schema: no index, and foreign keys that are out of date.
    visits = {
      label = { zh = "拜访记录" }, key = { "id" }, fields = { id = int64, customer = id, topic = id },
      labels = { id = { zh = "序号" }, customer = { zh = "客户" }, topic = { zh = "事由" } },
      sql = { references = { { fields = { "customer" }, table = "customers" }, { fields = { "topic" }, table = "gone" },
                             { fields = { "customer", "topic" }, table = "customers" } } },
      read = all, store = all },
  },
}
