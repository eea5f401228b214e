-- A contract whose operations the console cannot send.
return {
  contract = "deeds", version = 1, signed = true,
  tables = {
    deeds = { key = { "id" }, fields = { id = text{max=8}, owner = text{max=40} },
              read = { "anyone" }, store = { "anyone" } },
  },
}
