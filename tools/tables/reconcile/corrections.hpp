// Writes the chain's values in the form of the user's own data: the same columns, notations and
// encoding. Main thread.
//
// People load this file into their own system, so a value that is written wrongly would damage
// their data. A mapping only says how to read. So each row of a CSV file is read back with the
// mapping, and if that does not give the chain's values, there is no file at all.
#pragma once

#include "tools/tables/reconcile/reconciliation.hpp"

namespace tallymesh::tally {

struct corrections {
  std::string text; ///< CSV, or NDJSON if the own data is JSON
  std::size_t changed = 0, added = 0;
  std::string formula; ///< the first cell that a spreadsheet would run; empty if none
};

/// The rows that differ or that are only on the chain, with the values of the chain. Columns
/// that are not compared keep their values, and are empty in added rows. Errors: those of the
/// file; bad_config (names the column and the value if the mapping cannot be reversed).
result<corrections> corrections_of(const reconcile_result& outcome, const row_source& original,
                                   const contracts::table& table);

} // namespace tallymesh::tally
