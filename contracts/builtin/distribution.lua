
-- Who must get which row, and how far each one got. A delivery stands in its party's inbox under
-- a number that only grows, so that "everything after 17" is all that is new.
local everyone = { "anyone" }
local party = text{max=64, min=1}
local number = int64{min=0}
local stream, position = text{max=64, min=1}, text{max=4096, min=1}
local id, seconds = bytes{max=16, min=16}, int64{min=1, max=600}
local copy_source, copy_name = one_of{"sync", "recorded", "ad_hoc"}, text{max=64, min=1}
local copy_cause = one_of{"rows_differ", "conflict", "refused", "rejected", "paused_deletes", "schema_change", "erasure", "lost_rows",
                          "expired_transaction", "failing", "silent", "flapping", "comparison_failed", "comparison_old", "stopped",
                          "unverified", "loading", "sending", "receiving", "none"}
local amount = optional(int64{min=1, max=1000000000000000}) -- so that sums cannot overflow
local copied_tables = list{ record{ table = text{max=129, min=3}, sends = bool, receives = bool, cause = copy_cause,
                                    since_ms = amount, count = amount, compared_ms = amount }, max=1000 }

return {
  contract = "distribution", version = 1,
  tables = {
    inboxes = {
      key = { "party" },
      fields = { party = party, last = number,
                 -- Its node or host has confirmed that it has stored all deliveries up to this one.
                 applied = optional(number), applied_ms = optional(number) },
      read = everyone,
    },
    deliveries = {
      key = { "party", "number" },
      fields = { party = party, number = number,
                 account = optional(text{max=64}), -- only this one may take it
                 table = text{max=129}, row = text{max=520},
                 record = bytes{max=32, min=32}, row_key = bytes{max=255},
                 state = one_of{"open", "handed_over", "superseded"},
                 height = number, author = text{max=160},
                 distributed_ms = number, deadline_ms = optional(number),
                 handed_over_ms = optional(number), handed_over_to = optional(text{max=160}),
                 superseded_by = optional(number),
                 late = optional(bool) }, -- handed over after its deadline
      index = { {"table", "record", "party", "account"}, {"party", "state"}, {"late", "party"},
                {"table"} }, -- in an order that betrays no row
      read = everyone,
      -- Also for its recipient, and for who may read that row: a gateway knows.
      hide = { row = { "author" }, record = { "author" }, row_key = { "author" } },
    },
    -- The transactions that an account has begun to send in several operations, and has not ended.
    open_transactions = {
      key = { "party", "account", "slot" },
      fields = { party = party, account = text{max=64}, slot = number, id = id, deadline_ms = number,
                 state = one_of{"open", "expired"}, -- a later part opens it again
                 was_expired = bool, -- so receivers show some of its parts
                 contracts = text{max=1024} }, -- of its steps, with spaces between them; "*": too many
      index = { {"state", "deadline_ms"} },
      read = everyone,
    },
    -- The parties whose accounts have less time for such a transaction than the 600 s of all others.
    transaction_deadlines = {
      key = { "party" },
      fields = { party = party, seconds = seconds },
      read = everyone,
    },
    -- For each account, the last such transaction that has ended.
    transaction_ends = {
      key = { "party", "account" },
      fields = { party = party, account = text{max=64}, id = id,
                 expired = bool, -- by its deadline, so parts can be missing
                 operation = id }, -- so that each call is a change
      read = everyone,
    },
    -- How far the chain has the changes of an account's source, such as the log of a database.
    positions = {
      key = { "party", "account", "stream" },
      fields = { party = party, account = text{max=64}, stream = stream, position = position },
      read = { party_in("party") },
    },
    -- What each node has last found out about the copies of its parties; see copy_reports.hpp.
    -- Accounts get `tables` from GET /v1/copies, which leaves out those that they may not read.
    copy_reports = {
      key = { "party", "source", "name" },
      fields = { party = party, source = copy_source, name = copy_name, node = party, account = text{max=64},
                 is_running = bool, height = number,
                 tables = bytes{max=250000} }, -- the argument of report_copy, encoded
      index = { {"party"} },
      read = { role("admin", { "level1", party_in("party") }) },
      hide = { tables = { "author" } },
    },
  },
  actions = {
    -- By a node, for its own party and those that it hosts. A report without tables removes the row.
    report_copy = { may = everyone, params = { party = party, source = copy_source, name = copy_name, account = text{max=64},
                                               is_running = bool, tables = copied_tables, previous_height = number } },
    -- In one transaction with the rows that it covers. A conflict, unless the position is `from`.
    move_position = { may = everyone, params = { stream = stream, from = optional(position), to = position } },
    -- After all operations with this id in part_of have their outcome. An administrator can name another account of its party.
    end_transaction = { may = everyone, params = { id = id, account = optional(text{max=64}) } },
    -- The voters call it when the deadline of an open transaction has passed.
    expire_transaction = { may = everyone, params = { party = party, account = text{max=64}, slot = number, deadline_ms = number } },
    -- By an administrator, for the accounts of its party.
    set_transaction_deadline = { may = everyone, params = { seconds = seconds } },
    -- By a node, for its own inbox and those of the parties that it hosts: all deliveries up to the last.
    confirm = { may = everyone, params = { inboxes = list{ record{ party = party, last = number }, min=1, max=1000 } } },
    -- By the account that took them.
    hand_over = { may = everyone, params = {
      first = number, last = number, table = optional(text{max=129}),
      -- Which of them: a bit each, from first on, the lowest of the first byte before the next.
      -- Left out: all that the account may take.
      only = optional(bytes{max=125, min=1}) } },
  },
}
