// Operations, their results and proofs, and errors. Value types; any thread. Comments with
// three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

/// An error, as in RFC 9457.
struct problem {
  std::string type, title;
  unsigned status = 0;
  std::string detail; ///< For people
  std::string code;   ///< For programs, such as wrong_type
};
BOOST_DESCRIBE_STRUCT(problem, (), (type, title, status, detail, code))

struct step {
  std::string contract, action;
  row_fields arguments;
};
BOOST_DESCRIBE_STRUCT(step, (), (contract, action, arguments))

/// Has either contract, action and arguments, or steps.
struct operation {
  /// Chosen by the client. An operation that is sent again with the same id is executed once,
  /// for at least 35 days. 32 hexadecimal characters or a UUID; ids that begin with the time
  /// (UUID version 7) are fastest
  std::optional<std::string> id;
  std::optional<std::string> contract, action;
  /// store: table, row and perhaps expect. delete: table, key and perhaps expect. erase: table,
  /// key and reason. distribute: table, key and to. Other actions: their parameters. A set of
  /// up to 1,000 rows has fields and rows instead of row, or keys instead of key, and perhaps
  /// atomic and independent
  std::optional<row_fields> arguments;
  /// A transaction: up to 1,000 steps take effect in their order, all of them or none
  std::optional<dynamic<std::vector<step>>> steps;
  /// Last valid time, in milliseconds since 1970. At most 24 hours ahead; by default one hour
  std::optional<std::int64_t> valid_until;
  std::optional<hex<64>> signature; ///< Of the author, if the contract requires it
};
BOOST_DESCRIBE_STRUCT(operation, (),
                      (id, contract, action, arguments, steps, valid_until, signature))

/// The result of an operation that is final.
struct receipt {
  struct effect_counts {
    std::uint64_t stored = 0, deleted = 0, erased = 0, settled = 0, distributed = 0;
  };
  struct event {
    std::string name;
    row_fields what;
  };

  std::string id;
  one_of<"finalized"> status;
  std::uint64_t height = 0;
  std::uint64_t position = 0; ///< In the block
  std::string lane;           ///< The node whose batch has the operation
  std::uint64_t seq = 0;      ///< Of that batch
  std::string result;         ///< done, no_change, refused_by_contract, ...
  bool ok = false;            ///< False if it was refused when it was executed
  std::string detail;         ///< The contract's own code, or the field concerned
  /// The step of a transaction, or the row of a set, that was refused, from 1. For a set that
  /// is not atomic it is the first such row; the result is then rows_refused
  std::optional<std::uint64_t> step;
  std::string description; ///< Of the result, for people
  std::uint64_t changes = 0, gas = 0;
  effect_counts effects;
  std::vector<event> events;         ///< That the contract has emitted
  std::optional<bool> events_erased; ///< True if they were erased together with a row
  /// Events that would make the response exceed 4 MiB; `returned` counts as one.
  /// /v1/operations/{id} returns them
  std::optional<std::uint64_t> events_left_out;
  /// What the action has returned; for a transaction, a list with an entry for each step. Only
  /// the author gets it. It is erased with the events
  std::optional<any_value> returned;
  /// True if `returned` was erased together with a row that the action has read
  std::optional<bool> returned_erased;

  // "refused_by_contract (not_open): the contract refused it"
  std::string explanation() const;
  // A field of the first event that has it, such as "proposal"; empty if none has.
  std::string event_text(std::string_view field) const;
};
BOOST_DESCRIBE_STRUCT(receipt::effect_counts, (),
                      (stored, deleted, erased, settled, distributed))
BOOST_DESCRIBE_STRUCT(receipt::event, (), (name, what))
BOOST_DESCRIBE_STRUCT(receipt, (),
                      (id, status, height, position, lane, seq, result, ok, detail, step,
                       description, changes, gas, effects, events, events_erased,
                       events_left_out, returned, returned_erased))

/// An operation that is not final yet.
struct operation_state {
  std::string id;
  /// accepted: stored on this node's disk; pending: not known yet, ask again later
  one_of<"accepted", "pending"> status;
};
BOOST_DESCRIBE_STRUCT(operation_state, (), (id, status))

using operation_status = std::variant<receipt, operation_state>;

struct refused_line {
  nullable<std::string> id; ///< Null if the line was refused before its id was read
  one_of<"refused"> status;
  std::string code, detail;
  std::uint64_t line = 0; ///< From 1
  /// The step of a transaction that was refused, from 1
  std::optional<std::uint64_t> step;
};
BOOST_DESCRIBE_STRUCT(refused_line, (), (id, status, code, detail, line, step))

struct skipped_line {
  std::string id;
  one_of<"skipped"> status;
  std::uint64_t height = 0; ///< After this block, the row had these values
};
BOOST_DESCRIBE_STRUCT(skipped_line, (), (id, status, height))

struct tried_line {
  std::string id;
  one_of<"tried"> status;
  /// returned: the row was deleted or erased before; unknown: the row was not tried, because
  /// the account may not read all that the result depends on, or because the store has `add`
  one_of<"new", "changed", "unchanged", "returned", "unknown"> effect;
};
BOOST_DESCRIBE_STRUCT(tried_line, (), (id, status, effect))

struct prepared_line {
  struct encrypted_value {
    std::string pointer;    ///< Where it is in the operation (RFC 6901)
    std::string ciphertext; ///< Hexadecimal
    std::string value_key;  ///< Hexadecimal; opens only this ciphertext
  };

  std::string id;
  one_of<"prepared"> status;
  std::vector<encrypted_value> values;
};
BOOST_DESCRIBE_STRUCT(prepared_line::encrypted_value, (), (pointer, ciphertext, value_key))
BOOST_DESCRIBE_STRUCT(prepared_line, (), (id, status, values))

// The answer to one line of NDJSON.
using result_line = std::variant<receipt, operation_state, refused_line, skipped_line,
                                 tried_line, prepared_line>;

struct import_report {
  struct refused_operation {
    std::uint64_t line = 0;
    std::string code, detail;
  };

  std::uint64_t lines = 0; ///< So many lines, from the first one on, have their result
  std::uint64_t ok = 0, refused = 0;
  std::vector<refused_operation> refusals; ///< The first 1,000
};
BOOST_DESCRIBE_STRUCT(import_report::refused_operation, (), (line, code, detail))
BOOST_DESCRIBE_STRUCT(import_report, (), (lines, ok, refused, refusals))

/// An import that has ended early.
struct import_problem : problem, import_report {};
BOOST_DESCRIBE_STRUCT(import_problem, (problem, import_report), ())

struct trace {
  struct block_summary {
    std::uint64_t height = 0, view = 0;
    std::string digest;
    std::int64_t time_ms = 0;
    std::string leader;
  };
  struct batch_summary {
    std::string lane;
    std::uint64_t seq = 0;
  };
  struct change {
    std::string table;
    key_or_null key;
    row_or_null before, after;
    std::optional<bool> erased; ///< True if the rows before and after were erased
    std::optional<api::migration> migration;
    std::optional<earlier_form> before_form, after_form;
    std::optional<bool> retired;    ///< True if the row was not deleted, but has retired
    std::optional<bool> anonymises; ///< As in row_change
  };

  api::receipt receipt;
  block_summary block;
  batch_summary batch;
  std::string author;
  /// contract.action, with calls=true. Left out if the account is not the author and cannot
  /// read all of that contract
  std::optional<std::string> call;
  /// With calls=true, for a vote that is stored in mesh.node_votes: its arguments, by the
  /// digest in the field arguments_digest
  std::optional<named<row_fields>> vote_arguments;
  std::vector<change> changes;
  /// Changes that would make the response exceed 4 MiB. The histories of the rows have them
  std::uint64_t changes_left_out = 0;
};
BOOST_DESCRIBE_STRUCT(trace::block_summary, (), (height, view, digest, time_ms, leader))
BOOST_DESCRIBE_STRUCT(trace::batch_summary, (), (lane, seq))
BOOST_DESCRIBE_STRUCT(trace::change, (),
                      (table, key, before, after, erased, migration, before_form, after_form,
                       retired, anonymises))
BOOST_DESCRIBE_STRUCT(trace, (),
                      (receipt, block, batch, author, call, vote_arguments, changes,
                       changes_left_out))

struct proof_request {
  static constexpr std::size_t max_bytes = 64'000;

  std::vector<hex<16>> ids; ///< Of 1 to 1,000 operations in one block
};
BOOST_DESCRIBE_STRUCT(proof_request, (), (ids))

struct proof_text {
  /// The content of a file for `tally verify`, in the format C2SP tlog-proof
  std::string proof;
};
BOOST_DESCRIBE_STRUCT(proof_text, (), (proof))

} // namespace tallymesh::api
