// Reads fields of an encoded row without decoding all of it. Any thread.
#pragma once

#include "messages/encoding/encoded_map.hpp"

namespace tallymesh::contracts {

/// Refers to the bytes, which must come from `merge` (row.hpp). Others end the process.
class row_view : public map_view {
public:
  using map_view::map_view;

  // The empty value if the field is missing. A field of another type ends the process.
  std::int64_t number(std::string_view field) const;
  std::int64_t units(std::string_view field) const; ///< of a decimal
  std::string_view text(std::string_view field) const;
  bool flag(std::string_view field) const;
};

/// Reads several fields in one pass. They must be requested in the byte order of their names,
/// in which capital letters come first; otherwise they appear to be missing.
class row_reader {
public:
  explicit row_reader(const row_view& row) : at_(row) {}

  /// The encoded value; empty if the row has no such field.
  bytes_view find(std::string_view field);
  bool has(std::string_view field) { return !find(field).empty(); }

  // As in row_view.
  std::int64_t number(std::string_view field);
  std::int64_t units(std::string_view field);
  std::string_view text(std::string_view field);

private:
  row_view::cursor at_;
};

} // namespace tallymesh::contracts
