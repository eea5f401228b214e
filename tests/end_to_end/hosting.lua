-- Contract of the test `hosting`: each party has its own orders, and only hq can decrypt cards.
local all = { "anyone" }
local own = { party_in("owner") }
local word = text{max=32}

return {
  contract = "shop", version = 1,
  tables = {
    orders = { key = { "owner", "id" }, fields = { owner = word, id = word, note = word },
               read = own, store = own, delete = own, erase = own, distribute = own },
    cards  = { key = { "id" }, fields = { id = word, card = encrypted(word, { "hq" }) }, read = all, store = { "hq" } },
  },
  actions = {
    pay = { may = all, params = {},
            run = function(ctx) ctx.settle{ from = ctx.author.party, to = "hq", amount = 1, reference = "fee" } end },
  },
}
