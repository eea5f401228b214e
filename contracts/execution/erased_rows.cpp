#include "contracts/execution/erased_rows.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"

#include <algorithm>

namespace tallymesh::contracts {

value erased_row_id(std::string_view table, bytes_view key) {
  return to_bytes(hash(digest_kind::erasure, {as_bytes(table), key}).raw);
}

/// Empty if there was no order for the key.
static value_map erased_row(const contract_set& rules, const overlay& over,
                            const table_source& below, std::string_view table, bytes_view key) {
  const auto* erased_rows = rules.find_table(erased_rows_table);
  if (erased_rows == nullptr) return {};
  const auto id = key_of(*erased_rows, value_list{erased_row_id(table, key)});
  TALLYMESH_INVARIANT(id.has_value());
  const auto found = over.row(erased_rows_table, *id, below);
  return found.row ? stored_row(*found.row) : value_map();
}

block_height erased_height(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key) {
  return static_cast<block_height>(
      number_in(erased_row(rules, over, below, table, key), "height"));
}

change_place erased_before(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key) {
  return place_in(erased_row(rules, over, below, table, key), "before");
}

std::vector<std::string> anonymised_fields(const contract_set& rules, const overlay& over,
                                           const table_source& below, const table& table,
                                           change_place created) {
  if (table.personal.empty() || rules.find_table(anonymised_rows_table) == nullptr) return {};
  const auto found = over.row(anonymised_rows_table, guard_key(rules, created), below);
  return found.row ? guarded_fields(table, *found.row) : std::vector<std::string>();
}

bool has_lost_values(const contract_set& rules, const overlay& over, const table_source& below,
                     std::string_view table, const bytes& key) {
  if (erased_height(rules, over, below, table, key) != 0) return true;
  const auto* declared = rules.find_table(table);
  if (declared == nullptr || declared->personal.empty()) return false;
  const auto stored = over.row(table, key, below);
  return stored.row
         && !anonymised_fields(rules, over, below, *declared, stored.created).empty();
}

bytes guard_key(const contract_set& rules, change_place created) {
  const auto& guards = *rules.find_table(anonymised_rows_table);
  const std::array<value, 2> place{static_cast<std::int64_t>(created.height),
                                   std::int64_t{created.index}};
  return encode_key(guards, guards.key, place);
}

std::vector<std::string> guarded_fields(const table& table, bytes_view guard) {
  std::vector<std::string> names;
  // The guard has the names from the time of the order. A later version can have renamed or
  // removed these fields.
  for (const auto& name : names_listed_in(text_in(stored_row(guard), "fields")))
    if (const auto* declared = table.find_renamed(name); declared && declared->is_personal)
      names.push_back(declared->name);
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

std::vector<std::string> names_listed_in(std::string_view text) {
  std::vector<std::string> names;
  while (!text.empty()) {
    const auto& name = names.emplace_back(text.substr(0, text.find(' ')));
    text.remove_prefix(std::min(name.size() + 1, text.size()));
  }
  return names;
}

} // namespace tallymesh::contracts
