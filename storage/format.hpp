// The formats of the stores, and how their records are converted (README.md, "Formats"). The
// code of the stores knows only the newest format. Any thread.
//
// Nodes install a new release one after the other, and an operator may have to go back. If the
// new release wrote its own format at once, the previous one could no longer open the stores.
// So a file keeps its format until the mesh version of the next one is in force. Until then,
// each record is converted when it is read or written.
#pragma once

#include "messages/base/bytes.hpp"
#include "messages/protocol/release.hpp"

#include <optional>
#include <span>
#include <string_view>

namespace tallymesh::storage {

struct stored_record {
  std::string_view store, database;
  bytes_view key, value;
};

/// Leads from one format to the next. A function gets the record in the format that it leaves.
struct format_change {
  mesh_version since = 0; ///< the first version that has the next format
  /// They return the value in the next and in the previous format; none if it stays as it is.
  std::optional<bytes> (*up)(const stored_record&), (*down)(const stored_record&);
  /// The same for the key; they get no value. If the database is read in ranges, they must keep
  /// the order, and `key_down` must also convert any bound of a range.
  std::optional<bytes> (*key_up)(const stored_record&) = nullptr;
  std::optional<bytes> (*key_down)(const stored_record&) = nullptr;
};

struct store_formats {
  static constexpr std::uint32_t first = 24; ///< of release 0.9.0
  std::span<const format_change> changes;    ///< the oldest first

  std::uint32_t newest() const { return first + static_cast<std::uint32_t>(changes.size()); }
  std::uint32_t of(mesh_version version) const;
  /// None if the value stays as it is.
  std::optional<bytes> convert(stored_record record, std::uint32_t from,
                               std::uint32_t to) const;
  std::optional<bytes> convert_key(stored_record record, std::uint32_t from,
                                   std::uint32_t to) const;
};

/// Those of all releases up to this one.
store_formats released_formats();

/// For stores that no earlier release has to read.
constexpr mesh_version any_version = UINT16_MAX;

} // namespace tallymesh::storage
