// Finds the line of a declaration such as "tables.orders.read" in a contract file. Lua does not
// record the lines of table fields, so this scans the text. For messages only. Pure; any
// thread.
#pragma once

#include "contracts/model/contract.hpp"
#include <cstddef>
#include <cstdint>

#include <map>
#include <string>
#include <string_view>

namespace tallymesh::contracts {

class source_map {
public:
  /// Accepts invalid files. Limited to 256 levels and 65,536 paths.
  explicit source_map(std::string_view source);

  /// The line of the path or of its nearest known parent, from 1; 0 if there is none. List
  /// entries are written "tables.orders.index[2]".
  std::size_t line_of(std::string_view path) const;

private:
  std::map<std::string, std::size_t, std::less<>> lines_; ///< by path
};

/// The order in which a file writes the names of a table, which Lua does not keep. Refers to
/// the source. Its time and memory are linear in the length of the file.
///
/// It lists the names in each pair of braces. The sum of their hashes does not depend on their
/// order, so the sorted fields of a parsed table find the braces in which they were written.
class written_order {
public:
  explicit written_order(std::string_view source);

  /// Sets `place` from a table that has exactly these names, preferably one within `owner`.
  /// Does nothing if the file computes the names.
  void apply(std::vector<field>& fields, std::string_view owner) const;

private:
  struct constructor {
    std::string_view owner; ///< the name of the table around it
    std::vector<std::string_view> names;
  };

  std::multimap<std::size_t, constructor> by_names_; ///< by the sum of their hashes
};

} // namespace tallymesh::contracts
