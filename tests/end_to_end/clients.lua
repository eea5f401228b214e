-- Parcels, with values that careless clients round, and with what has broken generated clients: a
-- hidden field, and an action with the name of a general schema.
local everyone = { "level1", "level2", "level3", "service" }
local name = text{max=20, min=1}

return {
  contract = "parcels", version = 1,
  tables = {
    parcels = {
      key    = { "number" },
      fields = { number = int64, owner = name, price = decimal{scale=3}, pin = name,
                 received = optional(datetime) },
      read   = everyone, store = everyone, delete = everyone,
      hide   = { pin = { "service" } },
    },
  },
  actions = {
    receipt = { may = everyone, doc = "Confirms the receipt of a parcel.",
      params = { number = int64, received = datetime },
      run = function(ctx, p)
        ctx.store("parcels", { number = p.number, received = p.received })
        ctx.emit("received", { number = p.number })
      end },
  },
}
