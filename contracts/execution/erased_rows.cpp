#include "contracts/execution/erased_rows.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"

namespace tallymesh::contracts {

value erased_row_id(std::string_view table, bytes_view key) {
  return to_bytes(hash(digest_kind::erasure, {as_bytes(table), key}).raw);
}

block_height erased_height(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key,
                           bool only_whole) {
  const auto* erased_rows = rules.find_table(erased_rows_table);
  if (erased_rows == nullptr) return 0;
  const auto id = key_of(*erased_rows, value_list{erased_row_id(table, key)});
  TALLYMESH_INVARIANT(id.has_value());
  const auto found = over.row(erased_rows_table, *id, below);
  if (!found.row) return 0;
  return static_cast<block_height>(
      number_in(stored_row(*found.row), only_whole ? "whole_height" : "height"));
}

std::vector<std::string> anonymised_fields(const contract_set& rules, const overlay& over,
                                           const table_source& below, const table& table,
                                           change_place created) {
  std::vector<std::string> names;
  const auto* anonymised = rules.find_table(anonymised_rows_table);
  if (anonymised == nullptr) return names;
  const std::array<value, 2> place{static_cast<std::int64_t>(created.height),
                                   std::int64_t{created.index}};
  const auto found =
      over.row(anonymised_rows_table, encode_key(*anonymised, anonymised->key, place), below);
  if (!found.row) return names;
  for (const auto& name : names_listed_in(text_in(stored_row(*found.row), "fields")))
    if (const auto* declared = table.find_renamed(name)) names.push_back(declared->name);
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
