-- For members_test.py, which adds `unique` to `cards` and `references` to `charges` in version 2.
local anyone, own = { "anyone" }, { party_in("node") }

return {
  contract = "bank", version = 1,
  tables = {
    people = {
      key = { "id" },
      fields = { id = int64, balance = optional(int64{min=0}), phone = optional(encrypted(text{max=20}, { "hq" })) },
      read = anyone, store = anyone, erase = anyone,
    },
    cards = {
      key = { "node", "id" },
      fields = { node = text{max=16}, id = int64, number = text{max=30} }, -- UNIQUE
      read = anyone, store = own, delete = own,
    },
    charges = {
      key = { "node", "id" },
      fields = { node = text{max=16}, id = int64, card = int64 },
      -- REFERENCES { { fields = { "node", "card" }, table = "cards" } },
      read = anyone, store = own,
    },
    disputes = {
      key = { "node", "id" },
      fields = { node = text{max=16}, id = int64 },
      references = { { fields = { "node", "id" }, table = "charges" } },
      read = anyone, store = own,
    },
  },
  actions = {
    pay = { may = anyone, params = {}, run = function(ctx)
      ctx.settle{ from = "hq", to = "coop", amount = "5.00", reference = ctx.operation }
      ctx.emit("paid", {})
    end },
    forget = { may = anyone, params = { id = int64 }, run = function(ctx, p)
      ctx.erase("people", p.id, "asked for it")
    end },
  },
}
