-- For the test `retention`. Its next versions fill in the comments.
local everyone = { "anyone" }
local fields = { day = date, id = text{max=8}, amount = decimal{scale=2} }

local function daily(declared)
  declared.key, declared.store, declared.delete, declared.erase = { "day", "id" }, everyone, everyone, everyone
  -- retire
  return declared
end

return {
  contract = "trade", version = 1,
  tables = {
    calls = daily{ fields = fields, read = everyone, settles = true },
    claims = daily{ fields = fields, read = { "author" } },
    orders = daily{ fields = fields, read = everyone },
    prices = daily{ read = everyone, fields = { day = date, id = text{max=8}, amount = decimal{scale=2},
      -- note
    } },
  },
  actions = {
    bill = { may = everyone, params = fields, run = function(ctx, p)
      ctx.store("calls", p)
      ctx.settle{ from = "hq", to = "coop", amount = p.amount, table = "calls", key = { p.day, p.id } }
    end },
  },
}
