-- A table for audit_test.py. The auditor may not read `notes`.
local all = { "anyone" }
local short = text{max=40}

return {
  contract = "crm", version = 1,
  tables = {
    customers = {
      label = { en = "Customers", zh = "客户" }, key = { "id" },
      fields = { id = short, city = short, phone = optional(encrypted(short, { "hq", "coop" })) },
      labels = { id = { en = "Number", zh = "编号" }, city = { en = "City", zh = "城市" }, phone = { en = "Phone", zh = "手机号" } },
      read = all, store = all },
    notes = { key = { "id" }, fields = { id = short }, read = { "service" }, store = { "service" } },
  },
}
