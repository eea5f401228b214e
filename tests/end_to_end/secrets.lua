-- For secrets_test.py.
local anyone, party = { "anyone" }, text{max=16}

return {
  contract = "desk", version = 1,
  tables = {
    -- `own` is for the party in the key, `shared` for a tier.
    cards = {
      key = { "party", "id" },
      fields = { party = party, id = text{max=16}, own = optional(encrypted(text{max=20}, { party_in("party") })),
                 shared = optional(encrypted(text{max=20}, { "level2" })) },
      read = anyone, store = anyone,
    },
    people = { key = { "id" }, fields = { id = text{max=16} }, read = anyone, store = anyone, erase = anyone },
    marks = { key = { "id" }, fields = { id = text{max=32} }, read = anyone, store = anyone, erase = anyone },
  },
  actions = {
    charge = { may = anyone, params = { from = party, to = party, amount = decimal{scale=2}, reference = text{max=16} },
      run = function(ctx, p) ctx.settle(p) end },
    peek = { may = anyone, params = { party = party },
      run = function(ctx, p) return ctx.get("settlement.accounts", "CNY", p.party) end },
  },
}
