// The arguments of an operator's questions, and the reports that answer them. Actors, the
// diagnosis, the console and the shell use these structs; only the link and `-o json` see them
// as maps (fields.hpp). `subject` is the topic that a report answers. Value types; any thread.
#pragma once

#include "messages/introspection/fields.hpp"
#include "messages/introspection/introspection.hpp"

namespace tallymesh::introspection {

// --- arguments of questions

/// For the topics actor, mailbox, state, kill, restart, pause and resume.
struct actor_arguments {
  std::string actor;
  std::int64_t for_ms = 10'000; ///< of a pause
};
BOOST_DESCRIBE_STRUCT(actor_arguments, (), (actor, for_ms))

struct rows_arguments {
  std::string table;
  bytes after; ///< `last` of the previous page
  std::int64_t limit = 1000;
  bytes salt; ///< chosen by the shell, so that digests shown to others cannot be compared with
              ///< these
  bool rows = false; ///< also the key and digest of each row
  bool hide = false; ///< answer as to the role read
};
BOOST_DESCRIBE_STRUCT(rows_arguments, (), (table, after, limit, salt, rows, hide))

struct evidence_arguments {
  std::int64_t limit = 20;
};
BOOST_DESCRIBE_STRUCT(evidence_arguments, (), (limit))

struct operation_arguments {
  std::string id;
};
BOOST_DESCRIBE_STRUCT(operation_arguments, (), (id))

struct logs_arguments {
  std::int64_t lines = 20;
  std::string level = "trace";
  bool follow = false;
};
BOOST_DESCRIBE_STRUCT(logs_arguments, (), (lines, level, follow))

struct trace_arguments {
  std::string actor;
  std::int64_t max = 100, for_ms = 10'000;
};
BOOST_DESCRIBE_STRUCT(trace_arguments, (), (actor, max, for_ms))

struct stop_arguments {
  std::int64_t question = -1; ///< the number of the question that started the stream
};
BOOST_DESCRIBE_STRUCT(stop_arguments, (), (question))

struct log_level_arguments {
  std::string level;
  std::string actor; ///< empty: all
};
BOOST_DESCRIBE_STRUCT(log_level_arguments, (), (level, actor))

struct fault_arguments {
  std::string action; ///< "cut" or "heal"
  std::string peer;
  std::int64_t for_ms = 10'000;
};
BOOST_DESCRIBE_STRUCT(fault_arguments, (), (action, peer, for_ms))

// --- the node and its actors

struct member_report {
  std::string name, role, address, link_key;
  bool operator==(const member_report&) const = default;
};
BOOST_DESCRIBE_STRUCT(member_report, (), (name, role, address, link_key))

struct hello_report {
  static constexpr topic subject = topic::hello;
  std::string node, mesh, chain, version;
  std::string operator_name, role; ///< of the connection
  std::int64_t index = 0, height = 0;
  std::vector<member_report> nodes;
  std::string recovery; ///< the fingerprint of the last plan; empty if there is none
};
BOOST_DESCRIBE_STRUCT(hello_report, (),
                      (node, mesh, chain, version, operator_name, role, index, height, nodes,
                       recovery))

struct actor_report {
  std::string name, family, last_exit;
  std::int64_t id = 0, since_ms = 0, restarts = 0;
  bool alive = false, paused = false, hung = false, switched_off = false;
  bool long_jobs = false; ///< a long time in one handler is normal for it
  std::int64_t handled = 0, busy_us = 0;
  std::int64_t waiting = 0, oldest_us = 0; ///< messages in the mailbox
  bool oldest_at_least = false;            ///< the real age may be higher
  std::string handler; ///< the kind of message that it handles; empty if it is idle
  std::int64_t in_handler_us = 0;
};
BOOST_DESCRIBE_STRUCT(actor_report, (),
                      (name, family, last_exit, id, since_ms, restarts, alive, paused, hung,
                       switched_off, long_jobs, handled, busy_us, waiting, oldest_us,
                       oldest_at_least, handler, in_handler_us))

struct kind_report {
  std::string kind;
  std::int64_t count = 0, busy_us = 0;
  std::array<std::int64_t, 24> buckets{}; ///< bucket b counts durations below 2^b µs
};
BOOST_DESCRIBE_STRUCT(kind_report, (), (kind, count, busy_us, buckets))

struct actor_details : actor_report {
  static constexpr topic subject = topic::actor;
  std::int64_t now_ms = 0;
  std::vector<kind_report> kinds;
};
BOOST_DESCRIBE_STRUCT(actor_details, (actor_report), (now_ms, kinds))

struct waiting_kind {
  std::string kind;
  std::int64_t count = 0;
};
BOOST_DESCRIBE_STRUCT(waiting_kind, (), (kind, count))

/// Also the answer about the state of an actor that does not respond.
struct mailbox_report : actor_report {
  static constexpr topic subject = topic::mailbox;
  bool answers = true;
  std::vector<waiting_kind> waiting_kinds;
};
BOOST_DESCRIBE_STRUCT(mailbox_report, (actor_report), (answers, waiting_kinds))

struct process_report {
  std::int64_t pid = 0, resident_bytes = 0, cpu_ms = 0, descriptors = 0;
};
BOOST_DESCRIBE_STRUCT(process_report, (), (pid, resident_bytes, cpu_ms, descriptors))

struct recovery_report {
  std::string plan, source;
  std::int64_t height = 0;
};
BOOST_DESCRIBE_STRUCT(recovery_report, (), (plan, source, height))

struct expiry_report {
  std::string account; ///< of a token; empty for the TLS certificate
  std::string day;
  bool expired = false;
};
BOOST_DESCRIBE_STRUCT(expiry_report, (), (account, day, expired))

struct stale_token_report {
  std::string account;
  std::string day; ///< since which it was not used
};
BOOST_DESCRIBE_STRUCT(stale_token_report, (), (account, day))

/// A copy that is not in sync, of any party that the node's administrator may know of.
struct copy_report {
  std::string node, name, account;
  std::string state, cause; ///< as in api::copy_condition
  bool is_comparison = false, needs_person = false;
  std::int64_t age_ms = 0; ///< of the cause
};
BOOST_DESCRIBE_STRUCT(copy_report, (),
                      (node, name, account, state, cause, is_comparison, needs_person, age_ms))

/// Counts data keys of one encrypted field.
struct key_holder_report {
  std::string node;
  std::int64_t held = 0;
  std::int64_t alone = 0;   ///< no other node has them
  std::int64_t missing = 0; ///< it is a reader, and another node has them
};
BOOST_DESCRIBE_STRUCT(key_holder_report, (), (node, held, alone, missing))

struct encrypted_field_report {
  std::string field; ///< "contract.table.field"
  std::int64_t keys = 0;
  std::int64_t lost = 0; ///< no node has them
  std::vector<key_holder_report> nodes;
};
BOOST_DESCRIBE_STRUCT(encrypted_field_report, (), (field, keys, lost, nodes))

/// What a node still has to do before it confirms erasures.
struct erasure_report {
  std::int64_t rows = 0;  ///< whose history is still stored
  std::int64_t files = 0; ///< that contain erased data in their free pages
  bool is_rewriting = false, awaits_backup = false;
  bool awaits_archive = false;     ///< segments must be written anew
  std::int64_t copied_percent = 0; ///< of the file that is being rewritten
  std::string lack_of_space;       ///< why it cannot be rewritten; empty if it can
};
BOOST_DESCRIBE_STRUCT(erasure_report, (),
                      (rows, files, is_rewriting, awaits_backup, awaits_archive, copied_percent,
                       lack_of_space))

/// An erasure whose certificate waits. The places are named as the certificate does.
struct open_erasure_report {
  std::string operation, waiting, excepted;
  std::int64_t age_ms = 0;
};
BOOST_DESCRIBE_STRUCT(open_erasure_report, (), (operation, waiting, excepted, age_ms))

/// What a change of the mesh version needs from a node.
struct upgrade_report {
  struct peer {
    std::string node, release;
    bool is_newer = false;
  };

  std::string release;
  std::int64_t unsupported_version = 0; ///< that the mesh has selected; 0 if there is none
  std::vector<peer> incompatible;       ///< they have no link protocol in common with this node
  std::int64_t files = 0;               ///< that are still to be converted
  bool is_converting = false;
  std::int64_t converted_percent = 0; ///< of the present file
  std::string lack_of_space;          ///< why it cannot be converted; empty if it can
};
BOOST_DESCRIBE_STRUCT(upgrade_report::peer, (), (node, release, is_newer))
BOOST_DESCRIBE_STRUCT(upgrade_report, (),
                      (release, unsupported_version, incompatible, files, is_converting,
                       converted_percent, lack_of_space))

struct account_usage_report {
  std::string account;
  std::int64_t gas_per_second = 0, bytes_per_second = 0, deferred = 0;
};
BOOST_DESCRIBE_STRUCT(account_usage_report, (),
                      (account, gas_per_second, bytes_per_second, deferred))

struct usage_report {
  std::string node;
  std::int64_t bytes_per_day = 0, budget_left_bytes = 0, deferred = 0;
  std::vector<account_usage_report> accounts;
};
BOOST_DESCRIBE_STRUCT(usage_report, (),
                      (node, bytes_per_day, budget_left_bytes, deferred, accounts))

struct tree_report {
  static constexpr topic subject = topic::tree;
  std::string node;
  std::int64_t now_ms = 0, started_ms = 0, last_block_ms = 0;
  std::int64_t height = 0, operations_executed = 0;
  std::string halted, clock; ///< what is wrong; empty if nothing
  bool bootstrapping = false, observing = false;
  std::string observing_why;
  std::optional<recovery_report> awaited_recovery;
  std::vector<expiry_report> expiring;
  std::vector<stale_token_report> stale_tokens;
  std::vector<copy_report> copies;                ///< the worst ones
  std::vector<encrypted_field_report> encryption; ///< only what needs attention
  erasure_report erasure;
  std::vector<open_erasure_report> open_erasures; ///< the oldest one for each list of places
  upgrade_report upgrade;
  std::string audit_problem; ///< why the audit log cannot be written; empty if it can
  std::vector<usage_report> usage;
  std::vector<std::string> contradicting; ///< names of nodes
  process_report process;
  std::vector<actor_report> actors;
};
BOOST_DESCRIBE_STRUCT(tree_report, (),
                      (node, now_ms, started_ms, last_block_ms, height, operations_executed,
                       halted, clock, bootstrapping, observing, observing_why, awaited_recovery,
                       expiring, stale_tokens, copies, encryption, erasure, open_erasures,
                       upgrade, audit_problem, usage, contradicting, process, actors))

// --- links

struct link_report {
  std::string peer, address, key;
  bool up = false;
  std::int64_t since_ms = 0, round_trip_us = -1;
  std::int64_t bytes_in = 0, bytes_out = 0, frames_in = 0, frames_out = 0;
  std::int64_t queue_bytes = 0, dropped_frames = 0, handshake_failures = 0, times_up = 0;
  bool old_copy = false;    ///< a process with the peer's key has just lacked our last recovery
  std::string unknown_plan; ///< the fingerprint of a recovery that the peer has just named
};
BOOST_DESCRIBE_STRUCT(link_report, (),
                      (peer, address, key, up, since_ms, round_trip_us, bytes_in, bytes_out,
                       frames_in, frames_out, queue_bytes, dropped_frames, handshake_failures,
                       times_up, old_copy, unknown_plan))

/// `witness` has seen that `node` runs twice.
struct twin_report {
  std::string node, witness;
};
BOOST_DESCRIBE_STRUCT(twin_report, (), (node, witness))

struct operator_report {
  std::string name, role, address;
  std::int64_t since_ms = 0;
};
BOOST_DESCRIBE_STRUCT(operator_report, (), (name, role, address, since_ms))

struct links_report {
  static constexpr topic subject = topic::links;
  std::int64_t now_ms = 0;
  std::vector<link_report> peers;
  std::vector<twin_report> twins;
  std::vector<operator_report> operators;
};
BOOST_DESCRIBE_STRUCT(links_report, (), (now_ms, peers, twins, operators))

struct introspector_report {
  std::vector<operator_report> sessions;
  std::int64_t streams = 0;
};
BOOST_DESCRIBE_STRUCT(introspector_report, (), (sessions, streams))

// --- consensus and mempool; nodes are given by their numbers

struct view_report {
  std::int64_t view = 0, leader = 0;
  std::string proposal; ///< empty if there is none
  std::optional<std::int64_t> height;
  std::vector<std::int64_t> notarize, nullify, finalize; ///< signers
  bool notarized = false, nullified = false, finalized = false;
};
BOOST_DESCRIBE_STRUCT(view_report, (),
                      (view, leader, proposal, height, notarize, nullify, finalize, notarized,
                       nullified, finalized))

/// `voter`: the peer belongs to the voter set. `votes`: it says that it takes part, and does
/// not only observe. `pending`: it says that it has work for consensus.
struct consensus_peer_report {
  std::int64_t node = 0, epoch = 0;
  bool up = false, voter = false, votes = false, pending = false;
  std::optional<std::int64_t> heard_ms; ///< how long ago
  std::int64_t view = 0, finalized_view = 0, finalized_height = 0, attested_height = 0;
  std::int64_t bad_signatures = 0;
  std::optional<std::int64_t> differs_at; ///< the first height with another execution
};
BOOST_DESCRIBE_STRUCT(consensus_peer_report, (),
                      (node, epoch, up, voter, votes, pending, heard_ms, view, finalized_view,
                       finalized_height, attested_height, bad_signatures, differs_at))

struct consensus_report {
  static constexpr topic subject = topic::consensus;
  std::int64_t self = 0, epoch = 0, nodes = 0, quorum = 0;
  /// `closing`: the next voter set is sealed, so the epoch is about to end. `pending`: there is
  /// work for consensus.
  bool voter = false, closing = false, pending = false, observing = false, halted = false,
       catching_up = false;
  std::string halted_why, waiting_for, execution;
  std::int64_t view = 0, leader = 0, in_view_ms = 0, views_given_up = 0, finalized_view = 0;
  std::int64_t finalized_height = 0, executed_height = 0, attested_height = 0;
  std::optional<std::int64_t> work_for_ms, nullify_in_ms; ///< none without work
  std::int64_t blocks_held = 0, effects_waiting = 0, evidence = 0;
  std::vector<view_report> views;
  std::vector<consensus_peer_report> peers;
  std::optional<std::int64_t> source;    ///< the voter that a node without a vote follows
  std::vector<std::int64_t> subscribers; ///< the nodes that follow this voter
};
BOOST_DESCRIBE_STRUCT(consensus_report, (),
                      (self, epoch, nodes, quorum, voter, closing, pending, observing, halted,
                       catching_up, halted_why, waiting_for, execution, view, leader,
                       in_view_ms, views_given_up, finalized_view, finalized_height,
                       executed_height, attested_height, work_for_ms, nullify_in_ms,
                       blocks_held, effects_waiting, evidence, views, peers, source,
                       subscribers))

/// `stored`, `available` and `final` are the numbers of the newest batches in these states.
struct lane_report {
  std::int64_t node = 0, stored = 0, available = 0, final = 0;
  bool forked = false, throttled = false;
  std::vector<std::int64_t> stored_by;
};
BOOST_DESCRIBE_STRUCT(lane_report, (),
                      (node, stored, available, final, forked, throttled, stored_by))

struct mempool_report {
  static constexpr topic subject = topic::mempool;
  std::int64_t self = 0;
  std::int64_t queued_operations = 0, queued_bytes = 0, oldest_queued_ms = 0;
  std::int64_t max_queued_operations = 0, max_queued_bytes = 0;
  std::int64_t own_unfinal_batches = 0, lane_window = 0;
  bool own_lane_in_doubt = false, has_lane = false;
  /// `missing`: open requests for batches. `wants`: cuts that consensus waits for.
  /// `held_bytes`: batches that wait for earlier ones. `dropped`: refused messages, or parts of
  /// them.
  std::int64_t missing = 0, fetches = 0, wants = 0, held_bytes = 0, dropped = 0, evidence = 0;
  std::int64_t carried_operations = 0, clients_waiting = 0;
  std::vector<lane_report> lanes;
};
BOOST_DESCRIBE_STRUCT(mempool_report, (),
                      (self, queued_operations, queued_bytes, oldest_queued_ms,
                       max_queued_operations, max_queued_bytes, own_unfinal_batches,
                       lane_window, own_lane_in_doubt, has_lane, missing, fetches, wants,
                       held_bytes, dropped, evidence, carried_operations, clients_waiting,
                       lanes))

// --- what is stored

struct disk_report {
  std::string directory;
  std::optional<std::int64_t> free_bytes, total_bytes; ///< without what is reserved for root
  std::int64_t ledger_bytes = 0, batches_bytes = 0, votes_bytes = 0, archive_bytes = 0,
               audit_bytes = 0;              ///< in the directory
  std::optional<std::int64_t> bytes_per_day; ///< see health::disk_trend
  std::optional<std::int64_t> last_backup_ms;

  static constexpr std::int64_t max_days = 3650;
  /// Until only so much is free. `max_days` if that is later or unknown.
  std::int64_t days_until(std::int64_t left_bytes) const {
    if (!free_bytes) return max_days;
    if (*free_bytes <= left_bytes) return 0;
    return bytes_per_day > 0 ? std::min((*free_bytes - left_bytes) / *bytes_per_day, max_days)
                             : max_days;
  }
  /// The free space that an erasure needs at most: it writes a copy of the larger store.
  std::int64_t rewrite_bytes() const { return std::max(ledger_bytes, batches_bytes); }
  /// Days until the disk has no room for that copy. If all growth is in the larger store, each
  /// new byte takes one from the free space and adds one to the copy. So we halve the days.
  std::int64_t days_until_no_rewrite() const {
    const auto days = days_until(rewrite_bytes());
    return days == max_days ? days : days / 2;
  }
};
BOOST_DESCRIBE_STRUCT(disk_report, (),
                      (directory, free_bytes, total_bytes, ledger_bytes, batches_bytes,
                       votes_bytes, archive_bytes, audit_bytes, bytes_per_day, last_backup_ms))

/// See storage::archive_status.
struct archive_report {
  std::int64_t height = 0, segments = 0, size_bytes = 0, damaged = 0;
  std::string first_damaged, problem;
  std::int64_t missing_blocks = 0;
};
BOOST_DESCRIBE_STRUCT(archive_report, (),
                      (height, segments, size_bytes, damaged, first_damaged, problem,
                       missing_blocks))

/// Heights of checkpoints; 0: there is none.
struct checkpoint_report {
  std::int64_t served = 0;  ///< the newest one that this node serves
  std::int64_t differs = 0; ///< a quorum has certified another state than this node's
  std::int64_t joining = 0, joined_percent = 0;
};
BOOST_DESCRIBE_STRUCT(checkpoint_report, (), (served, differs, joining, joined_percent))

/// Heights of old blocks; 0: there is none.
struct history_report {
  /// No other voter is known to hold these blocks.
  struct last_copy {
    std::string node;
    std::int64_t first = 0, last = 0;
  };

  std::int64_t stuck_at = 0; ///< this node lacks it, and no voter sends it
  /// So few voters hold these blocks that a fault which consensus tolerates could lose them.
  std::int64_t scarce_first = 0, scarce_last = 0, copies = 0;
  std::vector<last_copy> last_copies;
};
BOOST_DESCRIBE_STRUCT(history_report::last_copy, (), (node, first, last))
BOOST_DESCRIBE_STRUCT(history_report, (),
                      (stuck_at, scarce_first, scarce_last, copies, last_copies))

struct lane_tip_report {
  std::int64_t node = 0, batch = 0;
  std::string digest;
};
BOOST_DESCRIBE_STRUCT(lane_tip_report, (), (node, batch, digest))

struct table_report {
  std::string table;
  std::int64_t records = 0;
};
BOOST_DESCRIBE_STRUCT(table_report, (), (table, records))

struct ledger_report {
  static constexpr topic subject = topic::ledger;
  std::int64_t height = 0, view = 0, time_ms = 0, now_ms = 0;
  std::string block, execution;
  disk_report disk;
  archive_report archive;
  checkpoint_report checkpoint;
  history_report history;
  std::vector<lane_tip_report> cut;
  std::vector<table_report> tables;
};
BOOST_DESCRIBE_STRUCT(ledger_report, (),
                      (height, view, time_ms, now_ms, block, execution, disk, archive,
                       checkpoint, history, cut, tables))

struct row_report {
  bytes key, digest;
  std::int64_t height = 0; ///< of its last change
};
BOOST_DESCRIBE_STRUCT(row_report, (), (key, digest, height))

struct rows_report {
  static constexpr topic subject = topic::rows;
  std::int64_t height = 0,
               height_after = 0; ///< of the ledger, before and after the page was read
  std::int64_t count = 0;
  bool hidden = false; ///< no keys are shown, and `last` only stands for one
  bytes last, digest, salt_digest;
  std::vector<row_report> rows;
};
BOOST_DESCRIBE_STRUCT(rows_report, (),
                      (height, height_after, count, hidden, last, digest, salt_digest, rows))

struct contract_report {
  std::string contract;
  std::int64_t version = 0;
  std::string digest; ///< empty if it is built in
  std::vector<std::string> tables;
};
BOOST_DESCRIBE_STRUCT(contract_report, (), (contract, version, digest, tables))

struct contracts_report {
  static constexpr topic subject = topic::contracts;
  std::vector<contract_report> contracts;
};
BOOST_DESCRIBE_STRUCT(contracts_report, (), (contracts))

struct contradiction_report {
  std::string node, first, first_digest, second, second_digest;
  std::int64_t position = 0;
};
BOOST_DESCRIBE_STRUCT(contradiction_report, (),
                      (node, first, first_digest, second, second_digest, position))

struct evidence_report {
  static constexpr topic subject = topic::evidence;
  std::int64_t seen = 0;
  std::string file;
  std::vector<contradiction_report> evidence;
};
BOOST_DESCRIBE_STRUCT(evidence_report, (), (seen, file, evidence))

struct setting_report {
  std::string key, value, origin;
};
BOOST_DESCRIBE_STRUCT(setting_report, (), (key, value, origin))

struct config_report {
  static constexpr topic subject = topic::config;
  std::string file;
  std::vector<setting_report> values;
};
BOOST_DESCRIBE_STRUCT(config_report, (), (file, values))

struct operation_report {
  static constexpr topic subject = topic::operation;
  std::string where;                ///< "executed", "deferred", "batch", "queue" or "unknown"
  std::string unsure;               ///< why the search was incomplete; empty if it was not
  std::int64_t lane = 0, batch = 0; ///< if it is executed or in a batch
  std::int64_t height = 0, head = 0, position = 0; ///< if it is executed
  std::string outcome, detail;
  bool available = false; ///< if it is in a batch: a quorum has stored that
  std::int64_t final = 0; ///< and the last final batch of its lane
};
BOOST_DESCRIBE_STRUCT(operation_report, (),
                      (where, unsure, lane, batch, height, head, position, outcome, detail,
                       available, final))

// --- streams and actions

struct log_line_report {
  std::int64_t number = 0, time_ms = 0;
  std::string level, text;
};
BOOST_DESCRIBE_STRUCT(log_line_report, (), (number, time_ms, level, text))

struct logs_report {
  static constexpr topic subject = topic::logs;
  std::vector<log_line_report> lines;
};
BOOST_DESCRIBE_STRUCT(logs_report, (), (lines))

struct traced_message_report {
  std::int64_t time_us = 0;
  std::string way; ///< "in" or "out"
  std::string other, kind;
  std::int64_t bytes = 0, took_us = 0;
};
BOOST_DESCRIBE_STRUCT(traced_message_report, (), (time_us, way, other, kind, bytes, took_us))

struct trace_report {
  static constexpr topic subject = topic::trace;
  std::vector<traced_message_report> messages;
};
BOOST_DESCRIBE_STRUCT(trace_report, (), (messages))

/// For kill, restart, pause and resume.
struct action_report {
  std::string actor, family;
  std::optional<std::int64_t> for_ms;
};
BOOST_DESCRIBE_STRUCT(action_report, (), (actor, family, for_ms))

struct fault_report {
  static constexpr topic subject = topic::fault;
  std::string peer;
  std::int64_t for_ms = 0;
};
BOOST_DESCRIBE_STRUCT(fault_report, (), (peer, for_ms))

/// What the diagnosis needs of one node. A part that did not arrive has its defaults.
struct node_report {
  tree_report tree;
  std::optional<consensus_report> consensus;
  mempool_report mempool;
  ledger_report ledger;
  std::vector<twin_report> twins;
};

} // namespace tallymesh::introspection
