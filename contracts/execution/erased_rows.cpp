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

} // namespace tallymesh::contracts
