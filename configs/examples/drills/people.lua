-- The contract of the practice mesh: everybody reads, and hq stores and erases.
return {
  contract = "people", version = 1,
  tables = { persons = {
    key = { "id" }, fields = { id = text{max=16}, name = text{max=64}, phone = optional(text{max=20}) },
    label = { en = "Persons", zh = "人员" },
    labels = { id = { en = "Number", zh = "编号" }, name = { en = "Name", zh = "姓名" },
               phone = { en = "Phone", zh = "电话" } },
    personal = { "name", "phone" },
    read = { "anyone" }, store = { "hq" }, erase = { "hq" },
  } },
}
