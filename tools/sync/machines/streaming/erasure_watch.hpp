// R4.8: keeps a log from bringing back the rows whose erasure is open at this copy. Pure; one
// thread.
//
// The chain has erased a customer, and the local table still has her. If the application
// updates that row, the chain refuses the change. But if it deletes the row and inserts it
// again, the chain sees a new row, and the erased values are back. We cannot tell it from a new
// row either, because a log has no old values. So while the order is open, such an insert waits
// for a person.
//
// For this, the watch follows each such row through its changes of key. It also notes when a
// change shows that the application has removed the values, which the order waits for.
#pragma once

#include "tools/sync/machines/streaming/logged_change.hpp"

#include <functional>

namespace tallymesh::tally::sync::streaming {

struct watched_row {
  std::uint64_t order = 0;
  row_key erased_key{}; ///< that the order names
  field_names fields{}; ///< none: the whole row is erased
  /// Whether a new row of a change has one of the erased values.
  std::function<bool(const value_map&)> is_shown_by{};
  bool has_values = true;
};

class erasure_watch {
public:
  void add(row_key key, watched_row row) { rows_.emplace(std::move(key), std::move(row)); }
  void merge(erasure_watch other);
  void keep_only(const std::set<std::uint64_t>& orders);
  /// After the changes that it has screened. Null if another row has taken its key.
  const watched_row* find(std::uint64_t order) const;

  /// Marks the changes of erased rows, and clears anonymised fields in the others. `changes`:
  /// of one transaction of the log. Transactions come in their order.
  void screen(std::span<logged_change> changes);
  /// By order, `has_values` of the rows that have had values since the last call.
  std::map<std::uint64_t, bool> take_news() { return std::exchange(news_, {}); }

private:
  std::map<std::uint64_t, bool> news_;
  std::multimap<row_key, watched_row> rows_;
};

/// Gives these fields of its new row no value. Returns those that it had.
value_map clear_fields(logged_change& change, const field_names& fields);

} // namespace tallymesh::tally::sync::streaming
