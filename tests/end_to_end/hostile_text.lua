return {
  contract = "texts", version = 1,
  tables = {
    notes = {
      key = { "id" },
      fields = { id = text{max=8}, body = text{max=100}, kind = optional(one_of{"a", "\27[2K"}) },
      read = { "anyone" }, store = { "anyone" },
    },
  },
}
