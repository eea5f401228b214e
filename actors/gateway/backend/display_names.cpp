#include "actors/gateway/backend/display_names.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway {

std::optional<std::string> display_name_of(const backend& local, const std::string& node,
                                           std::string_view account) {
  const auto rules = local.rules();
  const auto* table = rules->find_table("mesh.display_names");
  if (table == nullptr) return std::nullopt;
  const auto key = contracts::key_of(*table, value_list{node, std::string(account)});
  if (!key) return std::nullopt;
  const auto stored = local.ledger.tables.row(table->full_name, *key);
  if (!stored || !stored->row) return std::nullopt;
  return contracts::text_in(contracts::stored_row(*stored->row), "display_name");
}

} // namespace tallymesh::gateway
