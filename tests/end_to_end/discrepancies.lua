-- Orders with a price that only their author and hq may read, and a margin for hq alone.
local everyone = { "anyone" }
return {
  contract = "trade", version = 1,
  tables = {
    orders = {
      key    = { "id" },
      fields = { id = text{max=64}, name = optional(text{max=100}), amount = optional(decimal{scale=2}),
                 price = optional(text{max=100}), margin = optional(int64) },
      read = everyone, store = everyone, delete = everyone, erase = { "hq" },
      hide = { price = { "author", "hq" }, margin = { "hq" } },
    },
    notes = {
      key    = { "id" },
      fields = { id = text{max=64}, body = text{max=100} },
      read = { "author", "hq" }, store = everyone,
    },
  },
}
