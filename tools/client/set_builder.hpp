// Turns rows, given as JSON objects, into the store of a set that is not atomic. It copies the
// text of each value, so the node reads exactly what it would read in a single row.
// Internal to this library; one thread.
#pragma once

#include "tools/client/types.hpp"

namespace tallymesh::client {

class set_builder {
public:
  /// `expect`: JSON, or empty. False if the set is full, or the row has other fields than the
  /// first one, nested values, or whitespace next to a string. Then nothing changes.
  bool add(std::string_view object, std::string_view expect);
  std::string operation_text(const std::string& id, const table_name& table) const;

private:
  std::string fields_, rows_, conditions_; ///< each element follows a comma
  std::string names_, values_;             ///< the same for the last row
  std::size_t count_ = 0, encoded_bytes_ = 0;
  bool has_conditions_ = false;
};

} // namespace tallymesh::client
