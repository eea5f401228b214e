
-- What is erased, by whose order and why, and which nodes have signed that they hold it no more.
-- The row itself is gone; its key and the reason stay, so neither should hold what must go.
local everyone = { "anyone" }
local name = text{max=64, min=1}
local number = int64{min=0}
local order = { id = bytes{max=16, min=16}, node = name, number = number }
local fields = text{max=32768, min=1} -- names, with spaces between them
local places = text{max=65536, min=1} -- a line for each former member, and each copy that the node has waited for
local contracts, tables = text{max=4096, min=1}, text{max=65536} -- with spaces between them
local operators = { role("admin", { party_in("party") }), "author" } -- of a copy; its account counts as an author
local copy_kind, outcome = one_of{"database", "files", "topics"}, one_of{"erased", "kept"}

return {
  contract = "erasure", version = 1,
  tables = {
    erasures = {
      -- The operation that ordered it, its author's node, which of its erasures this is.
      key = { "id", "node", "number" },
      fields = { id = order.id, node = order.node, number = order.number,
                 author = text{max=64}, table = text{max=129}, row_key = bytes{max=255},
                 reason = text{max=1000, min=1}, height = number, position = number,
                 ordered_ms = number, state = one_of{"ordered", "done"},
                 signers = bytes{max=32, min=32}, -- a row of mesh.signers
                 reach = bytes{max=40960}, -- which changes it erases: an encoded erasure_reach
                 fields = optional(fields) }, -- if the row stays without these
      index = { {"state", "node", "author", "height", "position", "number"},
                {"height"}, {"id"}, {"table"} },
      read = everyone,
      hide = { row_key = { "author" } }, -- also for who may read the table: a gateway knows
    },
    attestations = {
      key = { "id", "node", "number", "by" },
      fields = { id = order.id, node = order.node, number = order.number, by = name,
                 signature = bytes{max=64, min=64}, attested_ms = number, places = optional(places),
                 removed_nodes = number }, -- how many the node knew of
      index = { {"id"} },
      read = everyone,
    },
    -- The databases, files and topics that `tally sync` connects to the chain.
    copies = {
      key = { "party", "name" },
      fields = { party = name, name = name, account = name, kind = copy_kind, contracts = contracts,
                 -- Its account sets these. The instance tells databases with the same file apart.
                 instance = optional(name), tables = optional(tables), -- each as TABLE:HEIGHT, since when it has it
                 state = one_of{"active", "ended", "removed"}, -- removed: ended by `tally sync remove`
                 ended_by = optional(text{max=130}) },
      index = { {"party"} },
      read = everyone,
      hide = { contracts = operators, tables = operators },
    },
    -- What a copy has done about the orders of the operation at this place.
    confirmations = {
      key = { "party", "name", "height", "position" },
      fields = { party = name, name = name, height = number, position = number, result = outcome, why = text{max=100} },
      read = everyone,
    },
    -- It shows the nodes when they must look again at the orders that wait for a party.
    confirmation_counts = {
      key = { "party" },
      fields = { party = name, count = number },
      read = {},
    },
    -- The last erasure of each row, by a digest of its table and key.
    erased_rows = {
      key = { "row" },
      fields = { row = bytes{max=32, min=32}, height = number,
                 -- Changes before this place are erased, except those of rows in row_keys.
                 before_height = optional(number), before_index = optional(number) },
      read = {},
    },
    -- The guards of anonymised rows, by the change that has created the row.
    anonymised_rows = {
      key = { "created_height", "created_index" },
      fields = { created_height = number, created_index = number, fields = fields },
      read = {},
    },
    -- The keys of each row whose key has changed, and the change by which it has left each.
    row_keys = {
      key = { "created_height", "created_index", "row" },
      fields = { created_height = number, created_index = number, row = bytes{max=32, min=32},
                 row_key = bytes{max=255}, left_height = number, left_index = number,
                 keys = number,
                 -- The changes of the row under this key are erased before this place.
                 before_height = optional(number), before_index = optional(number),
                 closed = bool }, -- no later erasure has to reach it
      index = { {"row", "closed", "left_height", "left_index"} },
      read = {},
    },
  },
  actions = {
    -- By a node itself, once it and its copies have erased, and again if a node is removed meanwhile.
    -- Done when every voter and observer has.
    attest = { may = everyone, params = {
      id = order.id, node = order.node, number = order.number,
      signature = bytes{max=64, min=64}, places = optional(places), removed_nodes = optional(number) } },
    -- By an administrator of the party, or of its host. Certificates name an ended copy, but not a destroyed one.
    register_copy = { may = everyone, params = {
      party = optional(name), name = name, account = name, kind = copy_kind, contracts = contracts } },
    end_copy = { may = everyone, params = { party = optional(name), name = name, state = one_of{"ended", "removed", "destroyed"} } },
    -- By the account of a copy, before it reads or sends a row of these tables.
    start_copy = { may = everyone, params = { name = name, instance = name, tables = tables } },
    -- By the account of a copy. Each order stands for all orders of its operation.
    confirm = { may = everyone, params = { name = name, instance = name, erasures = list{
      record{ id = order.id, node = order.node, number = order.number, result = outcome, why = optional(text{max=100}) },
      min=1, max=200 } } },
  },
}
