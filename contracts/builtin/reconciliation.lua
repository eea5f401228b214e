-- Differences between an organisation's own data and the chain, worked off between two parties: one
-- opens a discrepancy, the other answers, and corrections are linked to it. It is closed when both agree.
-- Rows here are written by the actions below and by nothing else.
--
-- Certificates of consistency: an account orders one, and each node signs the digest of the table that it has
-- computed itself.
local id    = text{max=32, min=32}
local party, node = text{max=64, min=1}, text{max=64, min=1}
local account = text{max=130, min=1}
local note  = text{max=1000, min=1}
local hash  = bytes{max=32, min=32}
local count = int64{min=0}
local signature = bytes{max=64, min=64}
local values = text{max=4000} -- a JSON object of texts and nulls, by field; short, because erasing pays for it
local digests = optional(text{max=65000}) -- JSON: of the secret salt, and of each table if all were ordered
local prefix = optional(text{max=600, min=1}) -- the first values of a key, separated by commas
local anyone = { "anyone" }
local answer = one_of{"ours_is_wrong", "yours_is_wrong", "explained"} -- said by the answering party

return {
  contract = "reconciliation", version = 1,
  tables = {
    -- Only accounts of the two parties see a row. Values of the rows concerned are not stored here: each
    -- viewer reads them from their table, with their own rights.
    discrepancies = {
      key    = { "id" },
      fields = { id = id, subject = text{max=130, min=3}, -- a table, "contract.table"
                 height = int64{min=0}, cause = text{max=400, min=1}, rows = int64{min=1},
                 keys = optional(text{max=20000}), -- of the first rows, a line each
                 fields = optional(text{max=20000}), -- that differ, a line each
                 from = party, opened_by = account, opened_ms = int64, due_ms = optional(int64),
                 to = party, owner = optional(account), answer = optional(answer),
                 state = one_of{"open", "answered", "corrected", "closed", "withdrawn"},
                 agreed = one_of{"nobody", "from", "to", "both"}, -- to close it
                 corrections = optional(text{max=20000}), -- the newest, a line each: "OPERATION account@party"
                 note = optional(note),
                 changed_ms = int64, changed_by = account },
      index  = { {"from", "state"}, {"to", "state"}, {"opened_by", "state"} },
      read   = { "author" },
    },
    -- The newest own values that a party has attached to a row of another table. They are erased with that
    -- row. Only GET /v1/discrepancies/ID shows them, as far as the viewer may read their fields.
    attachments = {
      key    = { "subject", "row", "party" }, -- `row` is a digest of its key
      fields = { subject = text{max=130, min=3}, row = hash, party = party, discrepancy = id, values = values },
      read   = {},
      erase  = {}, -- only with that row
    },
    -- Only the account that ordered a certificate sees the salt. Nodes add a secret one, so that this account
    -- cannot test guesses of erased rows or removed fields either.
    certificates = {
      key    = { "id" },
      fields = { id = id, subject = text{max=130, min=3}, height = int64{min=1}, salt = hash,
                 prefix = prefix, key_prefix = optional(bytes{max=255}), -- the same, encoded
                 quota = text{max=65, min=1}, -- the party, or "@" and its host
                 ordered_by = account, ordered_ms = int64, signers = hash }, -- a row of mesh.signers
      index  = { {"quota", "ordered_ms"}, {"ordered_by", "ordered_ms"} },
      read   = { "author" },
    },
    signatures = {
      key    = { "id", "by" },
      fields = { id = id, by = node, records = count, content = hash, signature = signature,
                 signed_ms = int64, digests = digests },
      read   = anyone,
      -- Who ordered the certificate counts as author. A signature could confirm a guess of `records`.
      hide   = { records = { "author" }, signature = { "author" } },
    },
  },
  actions = {
    open = { may = anyone, doc = "Ask another party to explain or correct a difference.",
      params = { subject = text{max=130, min=3}, height = int64{min=0}, cause = text{max=400, min=1},
                 rows = int64{min=1}, keys = optional(text{max=20000}), fields = optional(text{max=20000}),
                 to = party, due_ms = optional(int64), note = optional(note) } },
    attach = { may = anyone, doc = "Show the asked party one's own values of a row.",
      params = { id = id, subject = text{max=130, min=3}, row_key = bytes{max=255, min=1}, values = values } },
    take = { may = anyone, doc = "Say that one takes care of a discrepancy, for the asked party.",
      params = { id = id } },
    answer = { may = anyone, doc = "Answer for the asked party.",
      params = { id = id, answer = answer, note = optional(note) } },
    certify = { may = anyone, doc = "Order a certificate of consistency for a table, or for all: *.*",
      params = { table = text{max=130, min=3}, height = optional(int64{min=1}), salt = hash, prefix = prefix } },
    attest = { may = anyone, doc = "Sign a certificate; by nodes only.",
      params = { id = id, records = count, content = hash, signature = signature, digests = digests } },
    link = { may = anyone, doc = "Name own operations that have corrected the rows.",
      params = { id = id, operations = bytes{max=1600, min=16} } }, -- their ids, 16 bytes each
    withdraw = { may = anyone, doc = "Withdraw a discrepancy, for the party that opened it.",
      params = { id = id, note = optional(note) } },
    close = { may = anyone, doc = "Agree to close an answered discrepancy.",
      params = { id = id, note = optional(note) } },
  },
}
