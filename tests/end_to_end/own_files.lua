-- Contract of the test `own_files`.
return {
  contract = "own", version = 1,
  tables = {
    items = {
      key = { "id" },
      fields = { id = text{max=200}, body = optional(text{max=200}), state = optional(one_of{"new", "done"}),
                 amount = optional(decimal{scale=2}), day = optional(text{max=10}), number = optional(int64) },
      read = { "anyone" }, store = { "anyone" }, delete = { "anyone" },
    },
  },
}
