-- Contract of the test `sql`. SQLite has a schema `main` of its own.
local anyone, admin = { "anyone" }, { "admin@hq" }
local id = text{max=8}

return {
  contract = "main", version = 1,
  tables = {
    customers = {
      key = { "code" },
      fields = { code = id, name = text{max=40}, provinceCode = id, vip = bool, credit = optional(decimal{scale=3}) },
      read = anyone, store = anyone,
    },
    orders = {
      key = { "id" },
      fields = { id = int64, customer = id, state = one_of{"new", "paid", "done"}, price = decimal{scale=2},
                 qty = int64, due = date, placed = datetime, note = optional(text{max=20}) },
      index = { {"customer", "price"}, {"placed"}, {"due"}, {"note"} },
      read = anyone, store = anyone, delete = anyone, erase = admin,
    },
    extremes = {
      key = { "part", "amount" },
      fields = { part = id, amount = decimal{scale=2}, whole = int64, tiny = decimal{scale=18}, raw = bytes{max=4} },
      read = anyone, store = anyone,
    },
    shifts = { key = { "start" }, fields = { start = local_datetime }, read = anyone, store = anyone },
    group = {
      key = { "from" }, fields = { from = id, id = int64, ID = int64, limit = int64, text = optional(id) },
      index = { {"limit"} }, read = anyone, store = anyone,
    },
    -- mesh has a table of the same name.
    contracts = { key = { "version" }, fields = { version = int64 }, read = anyone, store = anyone },
    cards = {
      key = { "id" }, fields = { id = id, pin = optional(int64), memo = optional(id) },
      read = anyone, store = anyone, hide = { pin = admin, memo = { "admin@hq", "author" } },
    },
    notes = {
      key = { "id" }, fields = { id = int64 }, read = { "admin@hq", "author" }, store = anyone,
    },
    secrets = { key = { "id" }, fields = { id = id }, read = admin, store = anyone },
  },
}
