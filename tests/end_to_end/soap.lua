-- Parcels, with values that careless clients round.
local everyone = { "level1", "level2", "level3", "service" }
local id = text{max=20, min=1}

return {
  contract = "parcels", version = 1,
  tables = {
    parcels = {
      key    = { "id" },
      fields = { id = id, owner = text{max=40}, price = decimal{scale=3}, number = int64,
                 state = one_of{"new", "sent"}, sent = optional(datetime) },
      labels = { owner = { en = "Owner", zh = "收件人" }, ["state.new"] = { zh = "新建" } },
      read   = everyone, store = everyone,
    },
  },
  actions = {
    send = { may = everyone, doc = "Sends a new parcel.", params = { id = id, sent = datetime },
      run = function(ctx, p)
        ctx.require(ctx.get("parcels", p.id).state == "new", "already_sent")
        ctx.store("parcels", { id = p.id, state = "sent", sent = p.sent })
      end },
    send_all = { may = everyone, params = { parcels = list{ record{ id = id }, max=10 } },
      run = function(ctx, p)
        for _, each in ipairs(p.parcels) do ctx.store("parcels", { id = each.id, state = "sent" }) end
      end },
  },
}
