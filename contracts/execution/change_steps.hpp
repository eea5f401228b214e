// The steps in which a large table follows a new version of its contract. Each does a bounded
// part of one phase in one table. CONTRACTS.md has the phases. Pure; one thread.
//
// Converting millions of rows in one operation would stop the chain for that time. So each step
// is an operation of its own, and others run between the steps. The phases:
//
//   building -> finishing    all rows fit, and the new version comes into force
//   building -> undoing      the change is cancelled, or cannot come into force
//
// Invariants:
// - A read gets each row in the form of the version in force, whether it is rewritten or not.
// - Building rewrites no row, so undoing has only index entries to remove.
// - While building, a write must fit both versions. So a row that a step has accepted stays
//   valid.
// - A step ends by its gas, never by a clock, so that it ends at the same row on all nodes.
//
// builtin/mesh/lifecycle.cpp runs the steps and changes the phase. transaction_changes.cpp
// handles the reads and writes between them.
#pragma once

#include "contracts/execution/activation.hpp"
#include "contracts/model/table_change.hpp"

namespace tallymesh::contracts {

constexpr std::string_view progress_table = "mesh.progress";

/// How often each voter asks for one step (S33.7): when it has stored the previous step, and
/// again if the next block has none.
constexpr int max_requests_for_step = 2;

/// A step ends when it has found so many rows that do not fit, since each is recorded.
constexpr std::size_t max_step_invalid_rows = 256;

struct step_result {
  std::optional<bytes> cursor; ///< the last key that was visited
  std::uint64_t rows = 0;      ///< visited, without deleted ones
  bool is_last = false;        ///< of this table
  /// Rows that do not fit the new version, see `invalid_rows_of`.
  std::vector<activation_refusal> invalid_rows = {};
};

/// Visits the rows after `cursor` (none: from the first one), for about step_gas from a budget
/// of its own. `table` has a change. Refusal: block_full.
result<step_result, refusal> run_step(transaction& tx, const table& table,
                                      const std::optional<bytes>& cursor);

/// The row that does not fit for this cause, and the row whose unique values it repeats, if
/// any. `table` has a change in the phase building.
result<std::vector<activation_refusal>, refusal>
invalid_rows_of(transaction& tx, const table& table, const bytes& key, const shared_bytes& row,
                const refusal& cause);

/// The first table of the contract after `previous` (a full name; empty: the first of all) that
/// the present phase must visit. Null if there is none.
const table* next_table_to_visit(const contract& changing, std::string_view previous);

/// The rows that a step has visited.
struct visited_range {
  std::string table;
  key_range keys;
  bool is_building = false;
};
/// The keys that a step has visited, from its change of mesh.progress. A step that only builds
/// indexes changes no row, so the block has no other trace of these keys. Nothing if the change
/// does not record a step with rows.
std::optional<visited_range> recorded_step(const change& progress);

constexpr std::string_view changes_table = "mesh.changes";
/// For a row of that table. False if the change only waits for rows that do not fit. Then its
/// index entries follow from the rows alone, so it holds up no checkpoint (S39.1).
inline bool is_taking_steps(const value_map& change) {
  return find(change, "waits") == nullptr;
}

} // namespace tallymesh::contracts
