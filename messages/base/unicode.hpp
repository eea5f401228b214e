// Characters that make a text look different from what it is: control characters, and marks
// that reorder or hide text. Contract files cannot have them, so the set decides results on the
// chain. Pure functions; any thread.
#pragma once

#include <cstdint>
#include <string_view>

namespace tallymesh {

struct code_point {
  std::uint32_t code = 0;
  std::size_t size = 0; ///< in bytes; 0: not UTF-8
};
/// `text` must not be empty.
code_point first_code_point(std::string_view text);

bool is_unsafe(std::uint32_t code);
/// The offset of the first unsafe character or invalid byte; npos if there is none. Allows
/// tabs, LF, CR LF, and a byte order mark at the start.
std::size_t find_unsafe(std::string_view text);

} // namespace tallymesh
