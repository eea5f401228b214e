-- Everybody can look up a customer, but only headquarters and the customer's own company can
-- decrypt the phone number. See CONTRACTS.md.
local own = party_in("company")

return {
  contract = "crm", version = 1,
  tables = {
    customers = {
      label  = { en = "Customers", zh = "客户" },
      key    = { "company", "id" },
      fields = { company = text{max=64, min=1}, id = text{max=20, min=1}, plan = text{max=32},
                 phone = encrypted(text{max=20}, { "level1", own }) },
      labels = { company = { en = "Company", zh = "公司" }, id = { en = "Number", zh = "客户编号" },
                 plan = { en = "Plan", zh = "套餐" }, phone = { en = "Phone", zh = "电话" } },
      personal = { "phone" },
      read   = { "anyone" },
      store  = { own }, erase = { own },
    },
  },
}
