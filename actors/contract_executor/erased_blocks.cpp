#include "actors/contract_executor/erased_blocks.hpp"

#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/rows/memory_source.hpp"

#include <algorithm>

namespace tallymesh::contract_executor {

/// The contracts in force after a fetched block. The block is not stored yet, so this copies
/// the tables that define them into memory, and applies the block there.
static contracts::contract_set_ptr rules_after(const execution& execution,
                                               const node::context& context) {
  contracts::memory_source tables;
  std::vector<change> rows;
  for (const auto name : contracts::rules_tables) {
    const auto walked = context.ledger->tables.walk_rows(
        name, {}, [&](bytes_view key, const storage::stored_row& stored) {
          change row;
          row.table = name;
          row.key.assign(key.begin(), key.end());
          row.after = stored.row;
          rows.push_back(std::move(row));
          return true;
        });
    if (!walked) node::end_process(walked.error(), "ledger");
  }
  tables.apply(0, rows, {});
  tables.apply(execution.height, execution.changes, {});
  return node::value_or_end(contracts::rules_in_force(context.executor.base(), tables),
                            "contracts");
}

block_consequences consequences_of(const execution& fetched, const node::context& context,
                                   const contracts::contract_set_ptr& rules,
                                   contracts::code_runner& runner) {
  const bool changes_contracts =
      std::any_of(fetched.changes.begin(), fetched.changes.end(), [](const change& each) {
        return std::ranges::count(contracts::rules_tables, each.table) > 0;
      });
  auto after = changes_contracts ? rules_after(fetched, context) : rules;
  const ledger_tables tables(*context.ledger,
                             [](const error& why) { node::end_process(why, "ledger"); });
  auto indexes = contracts::index_changes_of(fetched, tables, *rules, *after, runner);
  return {std::move(after), std::move(indexes)};
}

} // namespace tallymesh::contract_executor
