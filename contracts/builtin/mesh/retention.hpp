// The action of the built-in contract `mesh` that retires old rows in steps (S42).
// lifecycle.lua declares it. Any thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::retiring {

constexpr std::string_view deliveries_table = "distribution.deliveries";

/// The floor that the table should have at this time. Empty if none of its rows may retire now.
std::string due_floor(const contract_set& rules, const table& table, std::int64_t time_ms);

/// `retire`. Refusals: forbidden, unknown_table, wrong_state (the step is not due), block_full.
result<void, refusal> step(transaction& tx, const value_map& arguments);

/// S42.6.
result<void> check_upgrade(const contract& now, const contract& candidate);

} // namespace tallymesh::contracts::retiring
