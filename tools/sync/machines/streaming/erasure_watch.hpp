// R4.8: keeps a log from bringing back the rows whose erasure is open at this copy. The chain
// refuses to update an erased row, but it cannot tell one that is deleted and inserted again
// from a new one. Neither can we, because a log has no old values. So such an insert waits for
// a person. Pure; one thread.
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

  /// The changes of one transaction of the log. Transactions come in their order.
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
