#include "contracts/rows/index_change.hpp"

#include "contracts/rows/row.hpp"

namespace tallymesh::contracts {

void append_index_changes(const table& table, const change& change,
                          std::vector<index_change>& to) {
  if (table.indexes.empty()) return;
  for (std::size_t i = 0; i < table.indexes.size(); ++i) {
    std::optional<bytes> gone, fresh;
    if (change.before) gone = index_key(table, table.indexes[i], row_view(*change.before));
    if (change.after) fresh = index_key(table, table.indexes[i], row_view(*change.after));
    if (gone == fresh) continue;
    const auto number = table.slot(i);
    if (gone) to.push_back({change.table, number, std::move(*gone), change.key, false});
    if (fresh) to.push_back({change.table, number, std::move(*fresh), change.key, true});
  }
}

std::vector<index_change> index_changes(const table& table, const change& change) {
  std::vector<index_change> changes;
  append_index_changes(table, change, changes);
  return changes;
}

} // namespace tallymesh::contracts
