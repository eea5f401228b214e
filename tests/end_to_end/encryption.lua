-- For the tests of encrypted fields. platform and service are no readers, and coop reads only one province.
local all = { "anyone" }
local own = party_in("province", { ["37"] = "coop", ["32"] = "hq" })
local province, id = one_of{"37", "32"}, text{max=16}

return {
  contract = "crm", version = 1,
  tables = {
    customers = {
      key    = { "province", "id" },
      fields = { province = province, id = id, plan = optional(text{max=32}),
                 phone = optional(encrypted(text{max=40}, { "hq", own })) },
      read = all, store = all, delete = all, erase = all,
    },
  },
  actions = {
    set_phone = { may = all,
      params = { province = province, id = id, phone = encrypted_for("customers", "phone") },
      run = function(ctx, p) ctx.store("customers", p) end },
  },
}
