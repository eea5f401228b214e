#include "contracts/execution/floors.hpp"

#include "contracts/execution/builtin_rows.hpp"

namespace tallymesh::contracts {

/// Empty if there is no such row.
static value_map row_named(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table,
                           const std::string& name) {
  const auto* declared = rules.find_table(table);
  if (declared == nullptr) return {};
  const auto found = over.row(table, *key_of(*declared, value_list{name}), below);
  return found.row ? stored_row(*found.row) : value_map();
}

std::string floor_of(const contract_set& rules, const overlay& over, const table_source& below,
                     const std::string& table) {
  return text_in(row_named(rules, over, below, floors_table, table), "floor");
}

bool is_below_floor(const table& table, bytes_view key, std::string_view floor) {
  if (!table.retire || floor.empty()) return false;
  const auto values = decode_key(table, table.key, key);
  // The field is a date or a time. A time begins with its date, so both can be compared with
  // the floor as texts.
  return values && values->size() == table.key.size()
         && *(*values)[table.retire->key_position].as<std::string>() < floor;
}

block_height id_horizon(const contract_set& rules, const overlay& over,
                        const table_source& below) {
  return static_cast<block_height>(
      number_in(row_named(rules, over, below, horizon_table, "ids"), "height"));
}

} // namespace tallymesh::contracts
