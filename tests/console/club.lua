-- Tables that hq synchronises with a database, while coop changes them too.
local both = { "hq", "coop" }
return {
  contract = "club", version = 1,
  tables = {
    people = {
      label = { en = "Members", zh = "会员" },
      key = { "id" },
      fields = { id = text{max=32}, plan = optional(text{max=32}), city = optional(text{max=32}),
                 remark = optional(text{max=1000}), phone = optional(encrypted(text{max=32}, both)),
                 score = optional(int64) },
      labels = { plan = { en = "Plan", zh = "套餐" }, city = { en = "City", zh = "城市" },
                 remark = { en = "Remark", zh = "备注" }, phone = { en = "Phone", zh = "电话" },
                 score = { en = "Score", zh = "评分" } },
      hide = { score = { "coop", role("scorer", "hq") } },
      read = both, store = both, delete = both, erase = { "hq" },
    },
    visits = {
      label = { en = "Visits", zh = "到店记录" },
      key = { "id" },
      fields = { id = text{max=32} },
      read = both, store = both, delete = both,
    },
  },
}
