-- For the test `migrations`, which turns grams into kilograms.
return { contract = "depot", version = 1, tables = {
  parcels = { key = { "id" }, read = { "anyone" }, store = { "hq" },
    fields = { id = text{max=8}, weight = int64, note = optional(text{max=20}), pin = optional(text{max=8}) } },
  claims = { key = { "id" }, read = { "author" }, store = { "hq" }, fields = { id = text{max=8} } },
} }
