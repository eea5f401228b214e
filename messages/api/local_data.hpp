// How an organisation's local data relates to the chain: discrepancies, and what `tally
// reconcile` and `tally sync` report to their node. Value types; any thread. Comments with
// three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

/// The result of `tally reconcile --record`.
struct comparison_report {
  struct difference_cause {
    std::string cause;
    std::uint64_t rows = 0;
  };
  static constexpr std::size_t max_bytes = 16 * 1024, max_causes = 20, max_text_bytes = 400;

  std::string table;
  one_of<"equal", "different", "failed"> result;
  std::int64_t duration_ms = 0;
  std::uint64_t height = 0;
  std::uint64_t differences = 0;        ///< Rows
  std::vector<difference_cause> causes; ///< Up to 20, the most frequent first
  std::string failure;                  ///< Why it could not be compared
};
BOOST_DESCRIBE_STRUCT(comparison_report::difference_cause, (), (cause, rows))
BOOST_DESCRIBE_STRUCT(comparison_report, (),
                      (table, result, duration_ms, height, differences, causes, failure))

struct comparison : comparison_report {
  std::string name, account;
  std::int64_t started_ms = 0;
};
BOOST_DESCRIBE_STRUCT(comparison, (comparison_report), (name, account, started_ms))

struct discrepancy_page {
  /// Rows of reconciliation.discrepancies, without the keys that they name
  std::vector<row_fields> discrepancies;
  nullable<std::string> next; ///< For `after`; null on the last page
  /// Those of this account, and those of its party whose table it may read as a whole
  std::vector<comparison> comparisons;
};
BOOST_DESCRIBE_STRUCT(discrepancy_page, (), (discrepancies, next, comparisons))

struct discrepancy_details {
  struct disputed_row {
    std::string key;
    /// The fields that differ, as the chain had them at the height of the discrepancy; null if
    /// it had no such row
    row_or_null compared;
    row_or_null current;             ///< The same at the newest height
    std::vector<std::string> hidden; ///< Fields that the account may not read in this row
    row_fields attached;             ///< The values of the party that asks, if it has sent them
  };

  row_fields discrepancy; ///< A row of reconciliation.discrepancies
  std::vector<disputed_row> rows;
  nullable<std::uint64_t> next;     ///< For `after`; null on the last page
  std::optional<earlier_form> form; ///< Of `compared` and `attached`
};
BOOST_DESCRIBE_STRUCT(discrepancy_details::disputed_row, (),
                      (key, compared, current, hidden, attached))
BOOST_DESCRIBE_STRUCT(discrepancy_details, (), (discrepancy, rows, next, form))

/// An entry of the outbox that waits for a person.
struct sync_entry {
  std::int64_t number = 0;
  std::string status, reason, table;
  std::string version; ///< Changes with each decision
  row_or_null row;     ///< Null if the account may not read it
  /// What the local row had before, in the fields that the entry changes
  std::optional<row_or_null> before;
  std::optional<std::string> action;   ///< Such as store or delete
  std::optional<std::int64_t> time_ms; ///< When the application made the change
  std::optional<std::uint64_t> rows;   ///< If it stands for the paused deletes of its table
};
BOOST_DESCRIBE_STRUCT(sync_entry, (),
                      (number, status, reason, table, version, row, before, action, time_ms,
                       rows))

/// What should happen to one version of an entry.
struct sync_choice {
  std::int64_t number = 0;
  std::string version;
  one_of<"retry", "overwrite", "discard"> action;
};
BOOST_DESCRIBE_STRUCT(sync_choice, (), (number, version, action))

struct sync_decision_request : sync_choice {
  static constexpr std::size_t max_bytes = 1024;

  std::string account; ///< Of the synchronisation
};
BOOST_DESCRIBE_STRUCT(sync_decision_request, (sync_choice), (account))

struct sync_progress {
  std::uint64_t lag_blocks = 0, pending = 0, oldest_pending_ms = 0;
  std::uint64_t refused = 0, conflicts = 0, rejected = 0;
  std::uint64_t unverified = 0;                    ///< Tables that may differ from the chain
  std::optional<std::uint64_t> retained_log_bytes; ///< What the database keeps for its slot
  /// Which database sends, so that a copy of it can notice the original. Empty if the process
  /// cannot reach it
  std::string instance;
  std::string location;            ///< Of that database
  std::vector<sync_entry> entries; ///< Up to 20
};
BOOST_DESCRIBE_STRUCT(sync_progress, (),
                      (lag_blocks, pending, oldest_pending_ms, refused, conflicts, rejected,
                       unverified, retained_log_bytes, instance, location, entries))

struct sync_report : sync_progress {
  struct outcome : sync_choice {
    one_of<"done", "changed", "failed"> state;
  };
  /// What the process knows about a table. A table can have several entries.
  struct table_condition {
    std::string table;
    bool sends = false, receives = false;
    one_of<"none", "rows_differ", "conflict", "refused", "rejected", "paused_deletes",
           "schema_change", "erasure", "lost_rows", "expired_transaction", "unverified",
           "sending", "receiving">
        cause;
    std::optional<std::uint64_t> count;       ///< Rows that differ, or changes that wait
    std::optional<std::uint64_t> lag_ms;      ///< With the causes sending and receiving
    std::optional<std::uint64_t> compared_ms; ///< Since 1970; left out if it never was
  };
  /// What the node needs to tell the mesh whether the copy is in sync.
  struct copy_progress {
    std::string name; ///< In erasure.copies
    std::vector<table_condition> tables;
    std::optional<std::uint64_t> height; ///< It has the blocks up to this one
    std::uint64_t max_lag_ms = 0;        ///< It is behind if it lacks an older change
    bool is_once = false; ///< It ends when it has caught up, so the mesh counts it as stopped
  };
  static constexpr std::size_t max_bytes = 512 * 1024;

  one_of<"loading", "running", "paused", "failing", "stopped"> state;
  std::string problem;
  std::vector<outcome> decisions;    ///< Of those that earlier responses have asked for
  std::optional<copy_progress> copy; ///< Left out until the process has started
};
BOOST_DESCRIBE_STRUCT(sync_report::outcome, (sync_choice), (state))
BOOST_DESCRIBE_STRUCT(sync_report::table_condition, (),
                      (table, sends, receives, cause, count, lag_ms, compared_ms))
BOOST_DESCRIBE_STRUCT(sync_report::copy_progress, (),
                      (name, tables, height, max_lag_ms, is_once))
BOOST_DESCRIBE_STRUCT(sync_report, (sync_progress), (state, problem, decisions, copy))

struct sync_requests {
  struct decision : sync_choice {
    std::string author;
  };

  std::vector<decision> decisions; ///< Repeated until a report has their outcome
};
BOOST_DESCRIBE_STRUCT(sync_requests::decision, (sync_choice), (author))
BOOST_DESCRIBE_STRUCT(sync_requests, (), (decisions))

struct sync_status : sync_progress {
  struct decision : sync_choice {
    one_of<"pending", "done", "changed", "failed", "expired"> state;
    std::string author;
    std::int64_t age_ms = 0;
  };

  std::string name, account;
  one_of<"loading", "running", "paused", "failing", "stopped", "silent"> state;
  std::optional<std::string> problem; ///< Only for its own account, because it can quote values
  std::int64_t age_ms = 0;            ///< Of the last report
  std::vector<decision> decisions;
};
BOOST_DESCRIBE_STRUCT(sync_status::decision, (sync_choice), (state, author, age_ms))
BOOST_DESCRIBE_STRUCT(sync_status, (sync_progress),
                      (name, account, state, problem, age_ms, decisions))

using sync_list = std::vector<sync_status>;

} // namespace tallymesh::api
