// Proposes a contract for the rows of a file, and the mapping that goes with it. Main thread.
#pragma once

#include "tools/tables/source/rows.hpp"

namespace tallymesh::tally {

struct contract_draft {
  std::string text;
  std::vector<std::string> unsure; ///< what a person must decide, one line each
  std::string mapping; ///< that makes the columns fit the fields; empty if none is needed
};

/// "phone numbers" or "identity numbers", if the name of a column suggests them; otherwise
/// empty.
std::string personal_data_named(std::string_view column);

/// A valid name of a field that resembles the column's, and is no keyword of Lua. Empty if
/// there is none.
std::string field_name_for(const std::string& column);

/// Reads all rows. Errors: bad_config (invalid name, no rows), and those of row_reader.
result<contract_draft> draft_contract(const std::string& name, const row_source& source);

} // namespace tallymesh::tally
