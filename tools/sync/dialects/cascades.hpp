// The rows that foreign keys change when a row is deleted or updated, for databases in which
// these actions fire no trigger (R7.6). Pure; any thread.
//
// In MariaDB and MySQL, deleting a customer can delete its orders without any trigger of
// `orders`. The chain would keep these. So a trigger of `customers` must find them before they
// go. We follow the foreign keys as InnoDB will, and give mysql.cpp one join for each way.
#pragma once

#include "tools/sync/dialects/dialect.hpp"

#include <map>

namespace tallymesh::tally::sync {

/// One way along foreign keys from the row "old", to the rows named `alias`.
struct cascade_path {
  const capture* reached = nullptr;
  sql_fragment alias;
  sql_fragment source;         ///< the rest of a SELECT
  sql_fragment indexed_source; ///< the same, with the index to be used for each table
  bool deletes = false;
  /// By column, "null" or a column of the row "new".
  std::map<std::string, sql_fragment> assigned{};
  /// Its effect is not known, or cannot be captured, or there are too many ways. None goes on
  /// from it.
  bool is_incomplete = false;
};

/// " force index (…)" for a search by these columns; empty if no index serves it. A locking
/// read locks all that it scans, and in a small table the server would rather scan all rows.
sql_fragment index_hint(const local_table& table, const std::vector<std::string>& columns);

/// The shorter ones first.
std::vector<cascade_path> cascade_paths(const capture& root, bool is_delete);

} // namespace tallymesh::tally::sync
