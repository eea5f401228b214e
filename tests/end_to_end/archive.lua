-- Contract of the test `archive`.
return {
  contract = "people", version = 1,
  tables = {
    persons = {
      key = { "id" },
      fields = { id = text{max=16}, name = text{max=64} }, -- migration
      read = { "author", "level1" }, store = { "anyone" }, delete = { "anyone" }, erase = { "level1" },
    },
  },
}
