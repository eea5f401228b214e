// The table mesh.invalid_rows: the rows that do not fit an approved version. Its change waits
// until they are corrected, so that no single account can defeat a vote by storing a row.
// CONTRACTS.md explains it. Pure; one thread.
#pragma once

#include "contracts/execution/activation.hpp"

namespace tallymesh::contracts::lifecycle {

/// In mesh.progress: all rows are visited and indexed, and some do not fit. For the tables, the
/// phase is still building.
constexpr std::string_view waiting_phase = "waiting";

/// Returns how many of these rows were not recorded yet.
result<std::int64_t, refusal> record_invalid_rows(transaction& tx, const std::string& proposal,
                                                  const std::vector<activation_refusal>& rows);

struct remaining_invalid_rows {
  std::int64_t count = 0;
  bytes first;              ///< the key of `mesh.invalid_rows` at which the next step begins
  bool has_changed = false; ///< false: the step would be useless
};
/// Checks the first recorded rows again, for about step_gas, and removes the records of those
/// that fit now or were deleted. If the voters have decided so, it deletes the invalid rows
/// that one party has created, with its rows that refer to them. `progress`: a row of
/// mesh.progress in waiting_phase. Refusals: block_full; wrong_state if `tx` has the contracts
/// of another height.
result<remaining_invalid_rows, refusal> recheck_invalid_rows(transaction& tx,
                                                             const value_map& progress);

} // namespace tallymesh::contracts::lifecycle
