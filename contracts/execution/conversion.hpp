// Rows while their table changes in steps: their form in the new version, and their index
// entries in both versions. Pure functions; the thread that owns the code runner.
#pragma once

#include "contracts/execution/transaction.hpp"
#include "contracts/model/table_change.hpp"

namespace tallymesh::contracts {

/// The refusal of a row whose key would change.
refusal changed_key();

/// The row as `to`, a table of `version`, stores it. With `migrates`, the table's function runs
/// first; it needs `runner`, and uses up `gas_left`. Refusals: those of `merge` and of a
/// running function, and changed_key().
result<shared_bytes, refusal> convert_row(code_runner* runner, const contract_entry& version,
                                          const table& to, bool migrates, bytes_view key,
                                          bytes_view row, std::uint64_t& gas_left);

/// The row as readers see it after the block at `height`: converted, if it was not rewritten
/// yet. `table` is in `rules`. `last`: the row's last change. Adds to `gas_used`. Refusals:
/// none for a row of an intact ledger, since all were converted once before the switch.
result<shared_bytes, refusal> present_row(code_runner& runner, const contract_set& rules,
                                          const table& table, bytes_view key, shared_bytes row,
                                          change_place last, block_height height,
                                          std::uint64_t& gas_used);

/// Appends the entries of the row in these indexes of `table`.
void append_entries(const table& table, std::span<const std::uint8_t> indexes, bytes_view key,
                    bytes_view row, bool add, std::vector<index_change>& to);

/// The index changes of a block that another node has executed. `tables` and `before` are as
/// they were before it. A row of which only the digest is known has no entries.
///
/// A node that takes the result of a block from others gets its changes, but no index entries.
/// It must arrive at the same indexes, also in the middle of a change in steps. So it derives
/// them from the rows that the block has written, and from those that its steps have visited.
std::vector<index_change> index_changes_of(const execution& block, const table_source& tables,
                                           const contract_set& before,
                                           const contract_set& after, code_runner& runner);

/// All index entries of a stored row, unless its contract is_taking_steps.
void append_all_entries(code_runner& runner, const table& table, const bytes& key,
                        const shared_bytes& row, std::vector<index_change>& to);

} // namespace tallymesh::contracts
