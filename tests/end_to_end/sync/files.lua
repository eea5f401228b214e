-- For the tests of the target of files.
local all = { "anyone" }
return {
  contract = "trade", version = 1,
  tables = {
    orders = {
      key = { "id" }, read = all, store = all, delete = all, erase = all,
      hide = { cost = { role("manager", "hq") } },
      fields = { id = int64, placed = date, amount = decimal{scale=2}, note = optional(text{max=200}),
        cost = optional(text{max=20}) },
    },
    kinds = {
      key = { "id", "flag" }, read = { role("analyst", "hq") }, store = all, erase = all,
      fields = { id = text{max=40}, flag = bool, body = optional(text{max=40}), whole = optional(int64),
        amount = optional(decimal{scale=2}), wide = optional(decimal{precision=38, scale=18}), ratio = optional(float64),
        raw = optional(bytes{max=4}), block_day = optional(date), moment = optional(datetime),
        wall = optional(local_datetime) },
    },
  },
}
