// Many rows at once, for clients that compare a whole table with their own data. Value types;
// any thread.
#pragma once

#include "messages/encoding/encoding.hpp"
#include "messages/protocol/signed_item.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh {

/// When and by whom a row was last changed, if a client asks for it. No field can have such a
/// name.
inline constexpr char changed_at_field[] = "#changed_at", changed_by_field[] = "#changed_by";

struct keyed_row {
  bytes key; ///< ordered encoding of the key's values
  bytes row; ///< encoded value_map, without the fields that the reader may not see
  template <class Archive>
  void serialize(Archive& a) {
    a(key, row);
  }
  bool operator==(const keyed_row&) const = default;
};

struct snapshot_row : keyed_row {
  change_place identity = {};               ///< see change::created
  std::vector<std::string> anonymised = {}; ///< the fields that take no value any more
  template <class Archive>
  void serialize(Archive& a) {
    a(key, row, identity, anonymised);
  }
  bool operator==(const snapshot_row&) const = default;
};

/// Rows as they were after the block at `height`, in the order of their keys.
struct table_page {
  block_height height = 0;
  std::vector<snapshot_row> rows;
  std::string next; ///< the cursor of the next page; empty at the end
  template <class Archive>
  void serialize(Archive& a) {
    a(height, rows, next);
  }
  bool operator==(const table_page&) const = default;
};

} // namespace tallymesh
