-- What each node says about its audit log: a digest of each part, and who has read which table in it.
-- Rows here never change, and have no keys or values of other tables.
local name   = text{max=64, min=1}
local file   = text{max=25, min=25}
local count  = int64{min=0}
local size   = int64{min=1, max=4194304}
local sha256 = bytes{max=32, min=32}
local days   = int64{min=1, max=36500}
local long   = text{max=130, min=1}
local kind   = one_of{"read", "search", "sql", "export", "comparison", "subscription"}
local result = optional(one_of{"equal", "different"})
local all    = { "level1", "level2", "level3", "service" }
local own    = { "level1", party_in("node"), party_in("party") }

return {
  contract = "audit", version = 1,
  tables = {
    -- The anchors of a file cover its bytes from the first one, without a gap.
    anchors = {
      key    = { "node", "file", "start" },
      fields = { node = name, file = file, start = count, size_bytes = size, first_line = count, lines = size,
                 sha256 = sha256, keep_days = days, recorded = datetime },
      read   = { role("auditor", all), role("admin", all) },
    },
    -- The sums of the entries that an anchor covers. `decrypted` counts rows, too. `time` is at most two days
    -- before the anchor, so that no node can claim an earlier comparison. `party` is that of `account`.
    activity = {
      key    = { "node", "party", "file", "start", "number" },
      fields = { node = name, party = name, file = file, start = count, number = count,
                 time = datetime, account = long, subject = long, kind = kind,
                 requests = count, rows = count, decrypted = count,
                 result = result, differences = optional(count), name = optional(name) },
      index  = { {"node", "file"} },
      read   = { role("auditor", own), role("admin", own) },
    },
  },
  actions = {
    anchor = { may = { "anyone" }, doc = "Record the next part of one's audit log; by nodes only.",
      params = { file = file, start = count, size_bytes = size, lines = size, sha256 = sha256, keep_days = days,
                 activity = list{ record{ time = datetime, account = long, subject = long, kind = kind,
                                          requests = count, rows = count, decrypted = count, result = result,
                                          differences = optional(count), name = optional(name) }, max=200 } } },
  },
}
