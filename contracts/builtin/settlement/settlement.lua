
-- Money between parties. A balance is what a party is owed by the others (above zero) or owes
-- them (below). An entry says that its payer owes its payee more; number is the payer's own
-- count in this currency, so that "CNY, coop, 17" names one entry for good.
local everyone = { "anyone" }
-- Here "author" stands for the parties that a row names, whoever has created it. The rule
-- `books` can add readers. Gateways know both (settlement.hpp).
local concerned = { "level1", "author" }
local rule = one_of{"currencies", "limits", "periods", "disputes", "rules", "transfers",
                    "statements", "books"}
local party = text{max=64, min=1}
local currency = text{max=8, min=1}
local some_currency = optional(currency) -- left out: the mesh's first
local period = text{max=16, min=1}
local money = decimal{scale=4, currency_in="currency"}
local positive = decimal{scale=4, min="0.0001", currency_in="currency"}
local not_negative = decimal{scale=4, min=0, currency_in="currency"}
local number = int64{min=0}
local says = one_of{"open", "confirmed", "disputed"}

return {
  contract = "settlement", version = 1,
  tables = {
    book = {
      key = { "book" },
      fields = { book = one_of{"main"}, currency = currency },
      read = everyone,
    },
    currencies = {
      key = { "currency" },
      fields = { currency = currency, decimals = int64{min=0, max=4}, limit = not_negative,
                 period = optional(period) },
      read = everyone,
    },
    rules = {
      key = { "rule" },
      fields = { rule = rule, may = text{max=1000, min=1} },
      read = everyone,
    },
    accounts = {
      key = { "currency", "party" },
      fields = { currency = currency, party = party, balance = money,
                 limit = optional(not_negative), entries = number },
      read = concerned,
    },
    entries = {
      key = { "currency", "payer", "number" },
      fields = { currency = currency, payer = party, number = number, payee = party,
                 amount = positive, period = period,
                 kind = one_of{"transfer", "payment"},
                 state = one_of{"settled", "disputed", "replaced", "cancelled"},
                 reference = optional(text{max=128}),
                 row = optional(text{max=700}), record = optional(bytes{max=32, min=32}),
                 corrects = optional(number), contract = optional(text{max=64}),
                 author = text{max=160}, height = number, time_ms = number,
                 disputed_by = optional(party), reason = optional(text{max=400}) },
      index = { {"period", "currency", "payer", "payee"} },
      read = concerned,
      -- For payer and payee. Of the other readers, for the creator and who may read that row.
      hide = { row = { "author" }, record = { "author" } },
    },
    closed_rows = { -- a row that was settled, and by which entry; open: the entry is disputed,
                    -- changed: and the row was written since
      key = { "record" },
      fields = { record = bytes{max=32, min=32}, currency = currency, payer = party,
                 number = number, state = one_of{"closed", "open", "changed"} },
      -- No one reads it: `record` can be guessed where keys are short.
    },
    periods = {
      key = { "period" },
      fields = { period = period, state = one_of{"open", "closed"}, opened_ms = number,
                 closed_ms = optional(number) },
      index = { {"state", "opened_ms"} },
      read = everyone,
    },
    statements = { -- of a pair, a before b in the alphabet; disputed entries are left out
      key = { "period", "currency", "a", "b" },
      fields = { period = period, currency = currency, a = party, b = party,
                 a_owes = not_negative, b_owes = not_negative, entries = number,
                 disputed = number, revision = number, a_says = says, b_says = says },
      read = concerned,
    },
    positions = { -- of a closed period: what statements come to, and what payments undid of it
      key = { "period", "currency", "party" },
      fields = { period = period, currency = currency, party = party, net = money, paid = money },
      read = concerned,
    },
    payments = { -- of a closed period: after these nobody owes anybody anything of it
      key = { "period", "currency", "from", "to" },
      fields = { period = period, currency = currency, from = party, to = party,
                 due = not_negative, paid = not_negative },
      read = concerned,
    },
  },
  actions = {
    set_rule = { may = everyone, params = { rule = rule, may = text{max=1000, min=1} } },
    define_currency = { may = everyone, params = {
      currency = currency, decimals = int64{min=0, max=4}, limit = not_negative } },
    set_limit = { may = everyone, params = {
      party = party, currency = some_currency, limit = not_negative } },
    transfer = { may = everyone, params = {
      to = party, amount = positive, currency = some_currency, period = optional(period),
      reference = optional(text{max=128}), table = optional(text{max=129}),
      key = optional(text{max=255}), corrects = optional(number) } },
    open_period = { may = everyone, params = { period = period } },
    close_period = { may = everyone, params = { period = period } },
    confirm = { may = everyone, params = {
      period = period, with = party, currency = some_currency, revision = number } },
    dispute = { may = everyone, params = {
      payer = party, number = number, currency = some_currency,
      reason = text{max=400, min=1} } },
    withdraw = { may = everyone, params = {
      payer = party, number = number, currency = some_currency } },
    cancel = { may = everyone, params = {
      payer = party, number = number, currency = some_currency } },
    paid = { may = everyone, params = {
      period = period, from = party, amount = positive, currency = some_currency } },
  },
}
