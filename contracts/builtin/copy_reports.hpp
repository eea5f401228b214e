// What each node has last found out about the copies of its parties: the table
// distribution.copy_reports. A copy is a file of `tally sync` with its database, files or
// topics, or data that somebody has compared with a table. The node reports, and not the
// process, because a process that has crashed cannot say so. Pure; one thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::copy_reports {

constexpr std::string_view table_name = "distribution.copy_reports";
constexpr std::size_t max_tables = 1000; ///< of a report, as in distribution.lua

enum class state { differing, waiting, unknown, behind, in_sync };

/// Why a table of a copy is not in sync. API.md, "Copies", explains each.
enum class cause {
  rows_differ,
  conflict,
  refused,
  rejected,
  paused_deletes,
  erasure,
  lost_rows,
  expired_transaction,
  failing,
  schema_change,
  node_silent,
  silent,
  flapping,
  comparison_failed,
  comparison_old,
  not_started,
  stopped,
  unverified,
  loading,
  sending,
  receiving,
  none,
};

std::string_view to_string(state condition);
std::string_view to_string(cause why);
std::optional<cause> cause_named(std::string_view name);
state state_of(cause why);
/// Whether somebody must act. False if the cause can end by itself, or was intended.
bool needs_person(cause why);
/// Of two causes of one copy, the worse one is shown.
bool is_worse(cause why, cause than);

/// A count or time from outside, within the range that distribution.lua allows.
constexpr std::int64_t bounded(std::uint64_t number) {
  return static_cast<std::int64_t>(std::min<std::uint64_t>(number, 1'000'000'000'000'000));
}

struct table_report {
  std::string table; ///< "contract.table"
  bool sends = false, receives = false;
  cause why = cause::none;
  /// Since 1970; 0 if unknown. In the state `behind`, the time of the oldest missing change.
  std::int64_t since_ms = 0;
  std::int64_t count = 0;       ///< rows that differ, or changes that wait; 0 if not counted
  std::int64_t compared_ms = 0; ///< since 1970; 0 if it has never been compared

  /// Takes this cause if it is worse than the present one.
  void worsen(cause other, std::int64_t other_since_ms = 0, std::int64_t other_count = 0);
  bool operator==(const table_report&) const = default;
};

/// A recorded comparison has a name and is meant to be repeated. An ad hoc one gets a
/// meaningless name on the chain.
enum class source { sync, recorded, ad_hoc };

struct copy_id {
  std::string party;
  copy_reports::source source = source::sync;
  std::string name;

  value_list key() const;
  auto operator<=>(const copy_id&) const = default;
};

struct report {
  copy_id id;
  std::string node;    ///< that has made it
  std::string account; ///< without its party
  /// Whether a process was reporting to the node. If so, the report expires with its silence.
  bool is_running = false;
  std::vector<table_report> tables{}; ///< in the order of their names; none: the copy is gone
  std::int64_t height = 0;            ///< of the block that has stored it; 0 if none has

  static report from_row(const value_map& row);
  /// For the action report_copy. It has no effect unless the stored report still has
  /// `previous_height`, so an operation that was delayed cannot replace a newer one.
  value_map to_arguments(std::int64_t previous_height) const;
};

/// The action report_copy. Refusals: forbidden; out_of_range; not_found, for a table or copy
/// that does not exist; refused_by_contract, if the party has too many.
result<void, refusal> store(transaction& tx, const value_map& arguments);

} // namespace tallymesh::contracts::copy_reports
