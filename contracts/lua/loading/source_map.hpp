// Finds the line of a declaration such as "tables.orders.read" in a contract file. Lua does not
// record the lines of table fields, so this scans the text. For messages only. Pure; any
// thread.
#pragma once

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
  /// The number of paths before this one in the file; SIZE_MAX if it is unknown.
  std::size_t place_of(std::string_view path) const;

private:
  struct spot {
    std::size_t line, place;
  };
  std::map<std::string, spot, std::less<>> spots_;
};

} // namespace tallymesh::contracts
