// The stored tables, which a transaction reads through its overlay. Implemented for the ledger
// (actors/runtime/tables/ledger_tables.hpp) and in memory (memory_source.hpp). The caller's
// thread.
#pragma once

#include "messages/results/receipt.hpp"

#include <compare>
#include <functional>

namespace tallymesh::contracts {

/// A stored row, or what remains of a deleted one: the place of its last change, which links
/// the history if the row is stored again. If the table has never had the key, or has retired
/// it, there is no row and `last_change.height` is 0.
struct held_row {
  std::optional<shared_bytes> row;
  change_place last_change;
  change_place created;    ///< see change::created
  bool is_retired = false; ///< only inside an overlay, whose reads leave such a key out
};

struct bytes_less {
  using is_transparent = void;
  bool operator()(bytes_view a, bytes_view b) const { return order_of(a, b) < 0; }
};

/// From `from` (inclusive) to `to` (exclusive; empty: no end).
struct key_range {
  bytes from, to;
  bool descending = false;
};
/// All keys that begin with `prefix`.
key_range keys_with(bytes prefix, bool descending = false);

/// Entries with a longer index key are ordered by its first bytes, then by row key.
inline bytes_view ordered_part(bytes_view index_key) {
  return index_key.first(std::min(index_key.size(), limits::max_ordered_index_key_bytes));
}

/// The position of an entry in its index.
struct entry_place {
  bytes ordered; ///< the ordered part of the index key
  bytes row_key;
  bool operator<(const entry_place& other) const {
    const auto order = order_of(ordered, other.ordered);
    return order != 0 ? order < 0 : order_of(row_key, other.row_key) < 0;
  }
};

/// The ledger can store a block between two calls, so they may read different snapshots. That
/// is harmless, because the overlay still has the rows of that block, and hides those of the
/// source. A visitor returns false to stop, and must not read from the source.
class table_source {
public:
  using row_visitor = std::function<bool(bytes_view key, const held_row& held)>;
  using entry_visitor = std::function<bool(bytes_view index_key, bytes_view row_key)>;

  virtual ~table_source() = default;
  virtual held_row row(std::string_view table, bytes_view key) const = 0;
  /// In key order, including deleted rows. A range pays gas for each deleted row in the
  /// overlay. If the source left them out, the gas would depend on what this node has stored
  /// already.
  virtual void rows(std::string_view table, const key_range& range,
                    const row_visitor& visit) const = 0;
  /// In the order of (index key, row key). The range applies to index keys.
  virtual void entries(std::string_view table, std::uint8_t index, const key_range& range,
                       const entry_visitor& visit) const = 0;
  /// Who has given a row the values that it has after this change.
  virtual authorship authorship_of(change_place place) const = 0;
};

} // namespace tallymesh::contracts
