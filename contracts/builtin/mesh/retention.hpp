// The action of the built-in contract `mesh` that retires old rows in steps (S42).
// lifecycle.lua declares it. Any thread.
//
// A pass over a table begins when its floor is due to rise, at most once a day. The first step
// raises the floor. Each step then removes some of the rows below it, and leaves a cursor in
// mesh.floors, until the end of the table is reached.
//
// If each node removed old rows by its own clock, an operation could find a row at one node and
// miss it at another. So the steps are operations, and only the time of their block decides.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::retiring {

constexpr std::string_view deliveries_table = "distribution.deliveries";

/// The floor that the table should have at this time. Empty if none of its rows may retire now.
std::string due_floor(const contract_set& rules, const table& table, std::int64_t time_ms);

/// `retire`. Refusals: forbidden, unknown_table, wrong_state (the step is not due), block_full.
result<void, refusal> step(transaction& tx, const value_map& arguments);

/// S42.6: a new version must keep a table that retires rows, its key and its date. Otherwise
/// the floor would no longer keep retired rows from being stored again. Errors: bad_config.
result<void> check_upgrade(const contract& now, const contract& candidate);

} // namespace tallymesh::contracts::retiring
