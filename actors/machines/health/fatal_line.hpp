// The line that a node logs when an error ends it. Pure; any thread.
//
// A node whose disk has failed can leave nothing else behind, and `why` cannot learn its exit
// code. So the line has a field for programs, the code of the error: "WHERE: CODE: TEXT".
#pragma once

#include "messages/base/result.hpp"

#include <string>
#include <string_view>

namespace tallymesh::health {

/// `where` must not contain ": ".
inline std::string fatal_line(std::string_view where, const error& why) {
  return std::string(where) + ": " + std::string(to_string(why.code)) + ": " + why.context
         + "; the node stops";
}

/// Whether this is a `fatal_line` for an error with this code.
inline bool has_error_code(std::string_view line, errc code) {
  const auto end_of_where = line.find(": ");
  return end_of_where != line.npos
         && line.substr(end_of_where + 2).starts_with(std::string(to_string(code)) + ": ");
}

} // namespace tallymesh::health
