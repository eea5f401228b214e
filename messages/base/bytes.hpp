// Byte strings, hexadecimal, Base64 and UTF-8. Value types; any thread.
#pragma once

#include <cstdint>
#include <cstring>
#include <endian.h>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tallymesh {

using bytes = std::vector<std::uint8_t>;
using bytes_view = std::span<const std::uint8_t>;

inline bytes_view as_bytes(std::string_view text) {
  return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}

inline std::string_view as_text(bytes_view raw) {
  return {reinterpret_cast<const char*>(raw.data()), raw.size()};
}

inline bytes to_bytes(bytes_view raw) { return {raw.begin(), raw.end()}; }

/// Compares byte by byte, and then by length. For short keys this is faster than memcmp.
inline std::strong_ordering order_of(bytes_view a, bytes_view b) {
  const auto both = std::min(a.size(), b.size());
  std::size_t at = 0;
  for (std::uint64_t word_a, word_b; at + 8 <= both; at += 8) {
    std::memcpy(&word_a, a.data() + at, 8);
    std::memcpy(&word_b, b.data() + at, 8);
    // As big-endian numbers, two words compare as their bytes do.
    if (word_a != word_b) return be64toh(word_a) <=> be64toh(word_b);
  }
  for (; at < both; ++at)
    if (a[at] != b[at]) return a[at] <=> b[at];
  return a.size() <=> b.size();
}

/// Lower case.
std::string to_hex(bytes_view raw);

/// Nothing if `text` has an odd length or any character outside 0-9 a-f A-F.
std::optional<bytes> from_hex(std::string_view text);

/// RFC 4648, section 4, with padding. Each byte string has exactly one valid encoding.
std::string to_base64(bytes_view raw);
std::optional<bytes> from_base64(std::string_view text);

/// True if `text` is well-formed UTF-8: no overlong forms, no surrogates, nothing above
/// U+10FFFF.
bool is_utf8(std::string_view text);
/// With "?" instead of invalid bytes, such as half a character at the end of a shortened text.
std::string valid_utf8(std::string_view text);

/// Whether a node or an account can have this name: [a-z][a-z0-9-]* (and _ where
/// `underscores`), at most limits::max_name_bytes.
bool is_name(std::string_view text, bool underscores = false);

} // namespace tallymesh
