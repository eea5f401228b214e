-- Contract of the test `actions`. Nodes of level 1 send parcels and nodes of level 2 take them. Only
-- level 1 and the author of a parcel can see its worth.
return {
  contract = "parcels", version = 1,
  tables = {
    depots = {
      key    = { "code" },
      fields = { code = text{max=8}, parcels = int64{min=0} },
      read   = { "anyone" },
      store  = { "level1" },
    },
    parcels = {
      key        = { "id" },
      fields     = { id = text{max=8}, depot = text{max=8}, worth = decimal{scale=2, min=0, max=1000},
                     state = one_of{"sent", "taken"} },
      index      = { {"state", "id"}, {"worth"} },
      references = { { fields = {"depot"}, table = "depots" } },
      check      = function(row) return row.state == "sent" or row.worth > decimal("0"), "worthless" end,
      read       = { "level1", "level2", "author" },
      hide       = { worth = { "level1", "author" } },
      store      = { "level1", "level3" },
    },
    logs = {
      key    = { "id" },
      fields = { id = text{max=8} },
      read   = { "hq" },
    },
    people = {
      key    = { "id" }, index = { {"town"} },
      fields = { id = text{max=8}, name = text{max=20}, town = optional(text{max=8}), state = optional(one_of{"new", "old"}),
                 phone = optional(encrypted(text{max=20}, { "hq" })) },
      labels = { id = { en = "Person" }, name = { en = "Name" }, town = { en = "Town" }, state = { en = "State" },
                 ["state.new"] = { en = "New" } },
      read   = { "hq" }, store = { "hq" }, erase = { "hq" },
    },
    legs = {
      key    = { "sender", "receiver", "id" }, index = { {"sender", "day"} }, label = { en = "Legs" },
      fields = { sender = text{max=8}, receiver = text{max=8}, id = int64, day = int64 },
      labels = { id = { en = "Leg" }, day = { en = "Day" } },
      read   = { "hq", party_in("sender"), party_in("receiver") }, store = { "hq" }, delete = { "hq" },
    },
    stops = {
      key    = { "place", "id" }, fields = { place = text{max=8}, id = int64 },
      read   = { "hq", party_in("place", { b = "coop", d = "coop" }) }, store = { "hq" },
    },
  },
  actions = {
    take = {
      may = { "level2" }, params = { id = text{max=8} }, doc = "takes a parcel in",
      run = function(ctx, p)
        local parcel = ctx.get("parcels", p.id)
        ctx.require(parcel and parcel.state == "sent", "not_sent")
        local depot = ctx.get("depots", parcel.depot)
        ctx.store("parcels", { id = p.id, state = "taken" })
        ctx.store("depots", { code = depot.code, parcels = depot.parcels + 1 })
        ctx.emit("taken", { id = p.id, by = ctx.author.name })
      end,
    },
    stumble = {
      may = { "anyone" }, doc = "begins and fails",
      run = function(ctx)
        ctx.store("logs", { id = "left" })
        local nothing = nil
        ctx.store("logs", { id = nothing.id })
      end,
    },
    greet = {
      may = { "anyone" }, params = { id = text{max=8} },
      run = function(ctx, p)
        ctx.emit("greeted", { id = p.id })
        return ctx.get("people", p.id)
      end,
    },
    census = {
      may = { "anyone" }, params = { town = text{max=8} },
      run = function(ctx, p) return ctx.find("people", { town = p.town })[1].name end,
    },
    rename = {
      may = { "anyone" }, labels = { name = { en = "New name" } },
      params = { id = text{max=8}, name = text{max=20}, state = optional(one_of{"new", "old"}),
                 legs = optional(list{ record{ id = int64, day = int64, town = text{max=8} }, max=2 }) },
      run = function(ctx, p)
        ctx.store("people", { id = p.id, name = p.name })
        return p.name
      end,
    },
    flood = { may = { "anyone" }, run = function() return string.rep("x", 17000) end },
  },
}
