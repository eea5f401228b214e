-- For the tests of the keys of encrypted fields. The readers are hq, coop and each new node of level 2.
return {
  contract = "crm", version = 1,
  tables = {
    customers = {
      key    = { "id" },
      fields = { id = text{max=16}, phone = encrypted(text{max=40}, { "hq", "level2" }) },
      read   = { "anyone" }, store = { "anyone" },
    },
  },
}
