// Executes the latest operations of a contract again, under its present version and under a
// proposed one, and reports where the results differ. Changes nothing on disk. Runs inside one
// view of the ledger; one thread.
#pragma once

#include "actors/maintenance/proposals/past_tables.hpp"
#include "actors/maintenance/proposals/verification.hpp"

#include <set>

namespace tallymesh::maintenance {

constexpr std::size_t max_replayed_operations = 2'000;
/// How many bytes of blocks and batches may be read to find these operations.
constexpr std::size_t max_replayed_bytes = 32 << 20;
/// An operation that has changed no table of the contract is found only in the newest blocks,
/// because no index leads to it.
constexpr std::size_t max_searched_blocks = 64, max_searched_bytes = 16 << 20;

/// The contracts that would be in force, or why the proposed one cannot be activated.
struct dry_run_activation {
  std::optional<std::string> why_not;
  contracts::contract_set_ptr rules;
  bool can_wait = false; ///< for rows that other accounts can correct
};

struct replay_request {
  const contracts::contract_entry& present; ///< the version in force
  /// Activates the proposed version. It writes to the overlay.
  std::function<dry_run_activation(contracts::overlay&, const contracts::table_source&,
                                   contracts::engine&)>
      activate;
  /// How many differences are described. Further ones are only counted.
  std::size_t described = 0;
};

/// Returns the actions of which it has replayed a successful call.
std::set<std::string, std::less<>> replay(findings& into, const replay_request& request,
                                          const contract_history& history,
                                          const verification_environment& env,
                                          std::uint64_t& gas_left);

} // namespace tallymesh::maintenance
