-- Contract of the test `workbooks`.
return {
  contract = "own", version = 1,
  tables = {
    items = {
      key = { "id" },
      fields = { id = text{max=64}, body = optional(text{max=200}), number = optional(int64),
                 amount = optional(decimal{scale=2}), day = optional(date), at = optional(datetime) },
      read = { "anyone" }, store = { "anyone" }, delete = { "anyone" },
    },
  },
}
