
-- Contracts, accounts, parties and nodes. Rows here are written by the actions below and by nothing else.
local name    = text{max=64, min=1}
local id      = text{max=32, min=32}
local long    = text{max=130, min=1} -- account@party, or contract.table
local digest  = bytes{max=32, min=32}
local why     = text{max=1000}
local names   = text{max=2000, min=1}
local anyone  = { "anyone" }
local address = text{max=260, min=3}
local tier    = one_of{"level1", "level2", "level3", "service"}
local epoch   = int64{min=0}
local voters  = text{max=8448, min=1} -- names, separated by commas
local proof   = bytes{max=64, min=64}
local budget  = int64{min=1048576, max=1125899906842624} -- bytes: 1 MiB to 1 PiB
local limit   = int64{min=0, max=1125899906842624}
local roles   = list{ name, max=32 }
local scopes  = list{ text{max=72, min=1}, max=64 } -- such as "read" or "write:crm"
local natural = int64{min=0}
local row_key = bytes{max=255}
local shown   = text{max=64, min=1}
local source  = text{max=196608, min=1}

return {
  contract = "mesh", version = 1,
  tables = {
    -- What is in force; a contract of genesis has a row from its first change on.
    contracts = {
      key    = { "contract" },
      fields = { contract = name, version = int64{min=1}, digest = digest,
                 state = one_of{"active", "frozen"}, height = int64{min=0},
                 proposal = optional(id), state_proposal = optional(id) }, -- that set the state
      read   = anyone,
    },
    -- Every source that was proposed, or was in force when another replaced it.
    sources = {
      key    = { "digest" },
      fields = { digest = digest, source = source },
      read   = anyone,
    },
    -- Every version that was in force. One of genesis has no proposal.
    versions = {
      key    = { "contract", "digest" },
      fields = { contract = name, digest = digest, version = int64{min=1},
                 height = int64{min=0}, proposal = optional(id),
                 migrations = optional(natural) }, -- of the contract, until it came into force
      index  = { {"contract"} },
      read   = anyone,
    },
    proposals = {
      key    = { "id" },
      fields = { id = id, kind = one_of{"install", "rollback", "freeze", "unfreeze", "rules"},
                 contract = name, version = optional(int64{min=1}), digest = optional(digest),
                 propose = optional(names), approve = optional(names),
                 approvals = optional(int64{min=0}), verdicts = optional(int64{min=0}),
                 proposer = long, party = name, reason = optional(why),
                 quota = text{max=65, min=1}, -- the party, or "@" and its host
                 height = int64{min=0}, position = int64{min=0}, -- of the operation
                 time_ms = int64, until_ms = int64,
                 base = optional(digest), -- what was in force, and what it was verified against
                 base_proposal = optional(id), -- that brought what this one would replace
                 state = one_of{"verifying", "voting", "activating", "accepted", "refused", "withdrawn"},
                 -- Codes, of which README.md has the list; texts would change with the program.
                 outcome = optional(text{max=64}), outcome_node = optional(name),
                 outcome_table = optional(text{max=130}), outcome_row = optional(text{max=600}),
                 outcome_cause = optional(text{max=64}), outcome_detail = optional(text{max=64}),
                 decided_height = optional(int64) },
      index  = { {"state", "height", "position"}, {"contract", "height", "position"},
                 {"quota", "state"}, {"quota", "time_ms"} },
      read   = anyone,
    },
    -- The rows for which a version waits, or that have prevented it. A gateway shows each to those who may
    -- read that row. `id` is a digest of `row_key`.
    invalid_rows = {
      key    = { "proposal", "table", "id" },
      fields = { proposal = id, table = long, id = digest, row = text{max=600}, row_key = row_key,
                 cause = name, detail = text{max=64}, creator = optional(name) }, -- a party
      read   = { "author" }, -- read_rights.cpp says who counts as the author
    },
    -- The changes that run in steps now, with the digests of both versions.
    changes = {
      key    = { "contract" },
      fields = { contract = name, proposal = id, before = digest, after = digest,
                 phase = one_of{"building", "finishing", "undoing"},
                 since_height = natural, since_index = natural, -- the phase's first change
                 -- While undoing: where building began, and how far it had come.
                 built_height = optional(natural), built_index = optional(natural),
                 built_table = optional(long), built_cursor = optional(row_key),
                 waits = optional(bool) }, -- building has ended, and some rows do not fit
      read   = anyone,
      hide   = { built_cursor = {} },
    },
    -- How far each of them has come. `rows` and `phase_ms` are those of the present phase.
    progress = {
      key    = { "proposal" },
      fields = { proposal = id, contract = name,
                 phase = one_of{"building", "waiting", "finishing", "undoing", "done"},
                 invalid_rows = optional(natural), -- its rows in that table
                 first_invalid_row = optional(row_key), -- it has none before this key
                 deletes_invalid_rows = optional(name), -- of this party, as the voters have decided
                 table = optional(long), cursor = optional(row_key), rows = natural,
                 step = natural, ready = optional(voters), -- that have kept up with the steps
                 height = natural, phase_ms = int64, time_ms = int64 },
      read   = anyone,
      hide   = { cursor = {}, first_invalid_row = {} },
    },
    -- For a version of a table: the number under which each index is stored, and since and
    -- until when older rows are converted as they are read.
    layouts = {
      key    = { "table", "digest" },
      fields = { table = long, digest = digest, slots = bytes{max=8}, migrates = optional(bool),
                 since_height = optional(natural), since_index = optional(natural),
                 until_height = optional(natural) },
      read   = anyone,
    },
    -- What each node found when it verified by itself.
    verdicts = {
      key    = { "proposal", "node" },
      fields = { proposal = id, node = name, good = bool, findings = optional(text{max=4000}),
                 tests = int64{min=0}, rows = int64{min=0}, replayed = int64{min=0},
                 differing = int64{min=0}, time_ms = int64,
                 seconds = optional(natural) }, -- the estimate, if the change needs steps
      index  = { {"proposal"} },
      read   = anyone,
    },
    -- One vote a node; a later one replaces it while the proposal is open.
    approvals = {
      key    = { "proposal", "node" },
      fields = { proposal = id, node = name, account = long, approve = bool,
                 delete_invalid_rows = optional(name), reason = optional(why), time_ms = int64 },
      index  = { {"proposal"} },
      read   = anyone,
    },
    -- Who may propose and approve, and how many nodes it takes; "*" is for all others.
    rules = {
      key    = { "contract" },
      fields = { contract = name, propose = names, approve = names,
                 approvals = int64{min=0}, verdicts = int64{min=0}, proposal = optional(id) },
      read   = anyone,
    },
    -- People and programs. An account of genesis has a row from its first change on. Rows are
    -- never removed, so that a name is never used again.
    accounts = {
      key    = { "party", "name" },
      fields = { party = name, name = name, admin = bool, active = bool, key = optional(digest),
                 bytes_per_day = optional(limit), gas_per_second = optional(limit),
                 roles = optional(text{max=2200}), -- separated by commas
                 scopes = optional(text{max=4800}), -- the same; an administrator has all
                 times_disabled = optional(natural),
                 admitted = optional(names) }, -- nodes that also accept its operations
      read   = anyone,
    },
    -- Access tokens that a node has replaced, by a hash of their hash.
    void_tokens = {
      key    = { "node", "digest" },
      fields = { node = name, digest = digest },
      read   = {},
    },
    -- Names for people. That of a party is stored for the account `node`.
    display_names = {
      key    = { "party", "account" },
      fields = { party = name, account = name, display_name = shown },
      read   = anyone,
      erase  = { role("admin", party_in("party")) },
    },
    -- The nodes; membership.md explains this table, `epochs` and the three after it. A node of genesis has a row
    -- from its first change on.
    members = {
      key    = { "name" },
      fields = { name = name, number = int64{min=0}, tier = tier, link_key = digest,
                 role = one_of{"voter", "leaving", "candidate", "invited", "observer", "retired"},
                 address = optional(address), -- none: the one in the genesis file
                 offered = optional(digest),  -- its vote key for the next epoch
                 rekeyed = optional(bool),    -- its vote key is older than its link key
                 rekeyed_ms = optional(int64), -- its votes up to this time do not count
                 rekeyed_epoch = optional(epoch), -- nor its deferred operations up to this epoch
                 asked_ms = optional(int64),  -- when its offer alone last caused an epoch
                 bytes_per_day = optional(budget), -- none: the default
                 last_epoch = optional(epoch) },
      read   = anyone,
    },
    -- The parties that are or were hosted; parties.md explains this table and the next. One of genesis
    -- has a row from its first change on.
    parties = {
      key    = { "name" },
      fields = { name = name, number = natural, tier = tier,
                 host = optional(name), -- none: it has left, or runs a node
                 moved_height = natural, key = optional(digest),
                 bytes_per_day = optional(limit), gas_per_second = optional(limit) },
      read   = anyone,
    },
    -- The lists of set_parties that have votes and are not decided. `list` is the subject of these votes.
    party_changes = {
      key    = { "list", "name" },
      fields = { list = name, name = name, tier = optional(tier), host = optional(name), key = optional(digest),
                 leave = optional(bool), force = optional(bool) },
      read   = anyone,
    },
    -- The sealed voter sets. That of genesis is added together with the second one.
    epochs = {
      key    = { "epoch" },
      fields = { epoch = epoch, sealed_height = int64{min=0}, vm = name, voters = voters,
                 voter_set = bytes{max=65536} },
      read   = anyone,
    },
    -- A VM that is decided and in no voter set yet; at most one row.
    next_vm = {
      key    = { "version" },
      fields = { version = name, prices = digest },
      read   = anyone,
    },
    -- Votes on changes that are not decided yet. `arguments_digest` is the digest of the arguments.
    node_votes = {
      key    = { "action", "subject", "node" },
      fields = { action = name, subject = name, node = name, arguments_digest = digest, time_ms = int64 },
      read   = anyone,
    },
    -- The nodes that were asked to sign a certificate, a line each: number, name and link key.
    signers = {
      key    = { "digest" },
      fields = { digest = digest, epoch = epoch, nodes = source },
      read   = anyone,
    },
    -- The state after the block at `height` (S39). It has a digest when a quorum has certified it.
    checkpoints = {
      key    = { "height" },
      fields = { height = natural, time_ms = int64, digest = optional(digest),
                 ordered_by = optional(name) }, -- the node of an administrator
      read   = anyone,
    },
    checkpoint_votes = {
      key    = { "height", "node" },
      fields = { height = natural, node = name, digest = digest },
      read   = anyone,
    },
    -- Ids that were executed up to this height count as unused (S42); no node fetches history up to its height (S41.6).
    horizon = {
      key    = { "name" },
      fields = { name = one_of{"ids", "history"}, height = natural },
      read   = anyone,
    },
    -- Rows before `floor` retire. While steps do that, `cursor` is the next key; `height` is that of the last step.
    floors = {
      key    = { "table" },
      fields = { table = long, floor = date, previous = optional(date), cursor = optional(bytes{max=256}),
                 step = natural, height = natural },
      read   = anyone,
      hide   = { cursor = {} },
    },
  },
  actions = {
    add_node = { may = anyone, doc = "Vote to add a node; for administrators of voters.",
      params = { name = name, tier = tier, address = address, link_key = digest,
                 observer = optional(bool) } },
    remove_node = { may = anyone, doc = "Vote to remove a node; with `force` also if it has unsettled money, or hosts parties.",
      params = { name = name, force = optional(bool) } },
    keep_node = { may = anyone, doc = "Vote to take back a removal that is not sealed yet.",
      params = { name = name } },
    rekey_node = { may = anyone, doc = "Vote to replace the link key of a node.",
      params = { name = name, link_key = digest, address = optional(address) } },
    move_node = { may = anyone, doc = "Change the address of one's node, or vote on that of another.",
      params = { name = name, address = address } },
    set_parties = { may = anyone, doc = "Vote to add, change, move or remove parties; for administrators of voters.",
      params = { parties = list{ record{ name = name, tier = optional(tier), host = optional(name),
                                         key = optional(digest), leave = optional(bool),
                                         force = optional(bool) }, min=1, max=500 } } },
    limit_party = { may = anyone, doc = "Limit a hosted party; for the administrators of its host.",
      params = { name = name, bytes_per_day = optional(limit), gas_per_second = optional(limit) } }, -- 0: none
    set_budget = { may = anyone, doc = "Vote on the bytes that a node may add in a day; `*` is all nodes.",
      params = { name = name, bytes_per_day = budget } },
    upgrade_vm = { may = anyone, doc = "Vote for the VM of the next epoch.",
      params = { version = name, prices = digest } },
    give_up_history = { may = anyone, doc = "Vote that no node needs the blocks up to a height any more.",
      params = { height = int64{min=1} } },
    ready = { may = anyone, doc = "Offer a vote key for the next epoch; by nodes only.",
      params = { epoch = epoch, vote_key = digest, vm = digest, height = int64{min=0},
                 vote_proof = proof, link_proof = proof } },
    started = { may = anyone, doc = "Report that an invited observer has caught up; by nodes only.",
      params = {} },
    add_account = { may = anyone, doc = "Add an account to one's party; for its administrators.",
      params = { name = name, admin = optional(bool), key = optional(digest), roles = optional(roles),
                 scopes = optional(scopes) } }, -- left out: read
    change_account = { may = anyone, doc = "Change an account of one's party; for its administrators.",
      params = { name = name, admin = optional(bool), active = optional(bool),
                 key = optional(digest), admit = optional(name), dismiss = optional(name),
                 grant = optional(roles), revoke = optional(roles),
                 grant_scopes = optional(scopes), revoke_scopes = optional(scopes),
                 bytes_per_day = optional(limit), gas_per_second = optional(limit) } }, -- 0: none
    void_token = { may = anyone, doc = "Record that an access token was replaced; by nodes only.",
      params = { digest = digest } },
    set_display_name = { may = anyone,
      doc = "Set or remove the display name of one's party, or of one of its accounts; for its administrators.",
      params = { name = optional(name), display_name = optional(shown) } },
    propose = { may = anyone, doc = "Propose a contract, or its next version, with the name and version in the file.",
      params = { contract = name, version = int64{min=1}, source = source, reason = optional(why) } },
    roll_back = { may = anyone, doc = "Propose to go back to a source that was in force.",
      params = { contract = name, digest = digest, reason = optional(why) } },
    propose_freeze = { may = anyone,
      doc = "Propose that no operation of a contract be executed.",
      params = { contract = name, reason = optional(why) } },
    propose_unfreeze = { may = anyone, doc = "Propose that a frozen contract go on.",
      params = { contract = name, reason = optional(why) } },
    propose_rules = { may = anyone,
      doc = "Propose who may propose and approve, and how many nodes it takes.",
      params = { contract = name, propose = names, approve = names,
                 approvals = int64{min=0}, verdicts = int64{min=0}, reason = optional(why) } },
    verdict = { may = anyone, doc = "What a node found; only its own account `node` may say it.",
      params = { proposal = id, good = bool, findings = optional(text{max=4000}),
                 tests = int64{min=0}, rows = int64{min=0}, replayed = int64{min=0},
                 differing = int64{min=0}, seconds = optional(natural) } },
    advance = { may = anyone, doc = "Ask for the next step of a change; by voters only.",
      params = { proposal = id, step = natural } },
    checkpoint = { may = anyone, doc = "Begin a checkpoint before it is due; for administrators of voters, once a week.",
      params = {} },
    confirm_checkpoint = { may = anyone, doc = "Report the digest of a checkpoint; by voters only.",
      params = { height = natural, digest = digest } },
    retire = { may = anyone, doc = "Retire the next old rows of a table; by voters only.",
      params = { table = long, step = natural } },
    approve = { may = anyone, doc = "Vote for a proposal in the name of one's node.",
      params = { proposal = id, reason = optional(why),
                 delete_invalid_rows = optional(name) } }, -- the party whose rows that do not fit are deleted
    reject = { may = anyone, doc = "Vote against a proposal in the name of one's node, or to cancel its steps.",
      params = { proposal = id, reason = optional(why) } },
    withdraw = { may = anyone, doc = "Take one's own proposal back.",
      params = { proposal = id } },
  },
}
