-- Contract of the test `audit`.
local all = { "anyone" }
local id = text{max=16}

return {
  contract = "crm", version = 1,
  tables = {
    customers = { key = { "id" }, index = { { "plan" } },
                  fields = { id = id, plan = id, phone = encrypted(id, { "hq", "coop" }) },
                  read = all, store = all },
    plans = { key = { "id" }, fields = { id = id }, read = all, store = all },
    salaries = { key = { "id" }, fields = { id = id }, read = { "hq" }, store = { "hq" } },
  },
  actions = {
    list_plans = { may = all, params = {}, run = function(ctx) return ctx.range("plans", nil, nil, { limit = 10 }) end },
  },
}
