-- One table with a field of each type.
local everyone = { "anyone" }
return {
  contract = "own", version = 1,
  tables = {
    values = {
      key    = { "id" },
      fields = { id = text{max=64}, body = optional(text{max=20000}), number = optional(int64),
                 amount = optional(decimal{scale=2}), flag = optional(bool), raw = optional(bytes{max=20000}),
                 day = optional(date), at = optional(datetime) },
      read = everyone, store = everyone, delete = everyone,
    },
  },
}
