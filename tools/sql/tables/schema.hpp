// The columns that a table of the chain, or its history, has in SQL for one account.
// Main thread.
#pragma once

#include "tools/sql/language/translation.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <optional>

namespace tallymesh::tally::sql {

/// The columns that describe a change. They cannot collide with a field, because names of
/// fields begin with a letter.
inline constexpr char changed_at_column[] = "_changed_at", changed_by_column[] = "_changed_by",
                      change_column[] = "_change", version_column[] = "_version",
                      height_column[] = "_height", operation_column[] = "_operation";

/// Why a value in a history is hidden: it has another type or meaning than its column.
inline constexpr std::string_view earlier_version_cause = "earlier_version";

enum class visibility { all_rows, some_rows, no_rows };

struct table_column {
  std::string name; ///< in SQL
  contracts::field field;
  visibility readable_in = visibility::all_rows;
  bool is_in_star = true;                          ///< SELECT * includes it
  std::optional<std::size_t> currency_column = {}; ///< that of field.currency_in
};

/// Indexes into table_schema::columns.
using column_numbers = std::vector<std::size_t>;

struct table_schema {
  table_reference source;
  std::vector<table_column> columns;
  column_numbers key;      ///< of the table
  column_numbers identity; ///< the key, and in a history the version
  std::vector<column_numbers> indexes;
  std::uint64_t rows = 0; ///< that the table has now, visible or not
  bool has_all_rows = true;
  /// Empty unless the columns are those of an earlier version of the contract. It then
  /// describes that version for the user.
  std::string earlier_version = {};
};

/// Takes the columns from the contract that is in force now. With `height`, they are the fields
/// that the table had then.
/// Errors: those of table_at; not_found, forbidden.
result<table_schema> read_schema(client::connection& client, const api::table_list& tables,
                                 const table_reference& source,
                                 std::optional<block_height> height = {});

} // namespace tallymesh::tally::sql
