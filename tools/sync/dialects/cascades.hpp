// The rows that foreign keys change when a row is deleted or updated, for databases in which
// these actions fire no trigger (R7.6). Pure; any thread.
#pragma once

#include "tools/sync/dialects/dialect.hpp"

#include <map>

namespace tallymesh::tally::sync {

/// One way along foreign keys from the row "old", to the rows named `alias`.
struct cascade_path {
  const capture* reached = nullptr;
  std::string alias;
  std::string source; ///< the rest of a SELECT
  bool deletes = false;
  /// By column, "null" or a column of the row "new".
  std::map<std::string, std::string> assigned{};
  /// Its effect is not known, or cannot be captured, or there are too many ways. None goes on
  /// from it.
  bool is_incomplete = false;
};

/// The shorter ones first.
std::vector<cascade_path> cascade_paths(const capture& root, bool is_delete);

} // namespace tallymesh::tally::sync
