// Encodings of text files: recognises them over the whole file and converts to UTF-8 with the
// iconv of the C library. Names are those of iconv. One thread.
//
// A file rarely names its encoding, and the same bytes are often valid in several. A wrong
// guess would store other characters without any error. So unless it has a byte order mark, the
// whole file is examined, and in doubt the user must choose.
#pragma once

#include "messages/text/converter.hpp"

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace tallymesh::text {

/// Reads up to out.size() bytes at `offset`. Returns 0 only at the end. Errors: storage.
using byte_source =
    std::function<result<std::size_t>(std::uint64_t offset, std::span<char> out)>;

constexpr std::string_view utf8 = "UTF-8";

struct recognised_encoding {
  std::string name;
  std::size_t mark_bytes = 0; ///< length of the byte order mark
};

/// Tells UTF-8, UTF-16, GB18030 (with GBK and GB2312) and Big5 apart. Errors: malformed if the
/// file is in none of them as a whole, or if two are equally likely.
result<recognised_encoding> recognise_encoding(const byte_source& file);
/// For an encoding that the user has named. Errors: bad_config if iconv does not know it.
result<recognised_encoding> named_encoding(std::string_view name, std::string_view first_bytes);

/// Converts a text from UTF-8. Errors: bad_config, malformed (the encoding lacks a character).
result<std::string> encoded(std::string_view text, const std::string& encoding);

} // namespace tallymesh::text
