local own = party_in("p", { ["37"] = "hq" })
return { contract = "c", version = 1,
  tables = { t = { key = {"p", "n"}, fields = { p = one_of{"37"}, n = int64 }, labels = { ["p.37"] = { zh = "鲁" } },
                   read = { role("r", { own, party_in("n", { [1] = "hq" }) }) } } },
  actions = { a = { label = { en = "A" }, params = { l = list{ record{ d = date }, max=2 } }, run = function() end } } }
