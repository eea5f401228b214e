// Converts text from other encodings to UTF-8 with the iconv of the C library. One thread.
#pragma once

#include "messages/base/result.hpp"

#include <cstdint>
#include <memory>

namespace tallymesh::text {

/// Converts a text to UTF-8 piece by piece. Writes the byte 0xFF, which UTF-8 never contains,
/// for each code unit that is invalid.
class converter {
public:
  /// `encoding`: a name that iconv knows, never one from outside. Errors: bad_config if iconv
  /// does not know it.
  static result<converter> from(const std::string& encoding);

  /// Appends to `out` and returns how many bytes of `input` it used. An incomplete character at
  /// the end is left for the next call, unless `at_end`.
  std::size_t convert(std::string_view input, bool at_end, std::string& out);
  std::uint64_t invalid_bytes() const { return invalid_bytes_; }

private:
  struct closer {
    void operator()(void* descriptor) const;
  };
  explicit converter(void* descriptor) : descriptor_(descriptor) {}
  static result<converter> open(const std::string& encoding);

  std::unique_ptr<void, closer> descriptor_;
  std::size_t unit_bytes_ = 1; ///< 2 in UTF-16, 4 in UTF-32
  std::uint64_t invalid_bytes_ = 0;
};

} // namespace tallymesh::text
