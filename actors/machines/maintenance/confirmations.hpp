// Selects the operations that confirm deliveries: as few as possible. Pure.
#pragma once

#include "actors/machines/maintenance/machine.hpp"

namespace tallymesh::maintenance {

/// Owned by the duty; one thread.
class confirmations {
public:
  /// `numbers`: unconfirmed deliveries in the inbox, ascending. Each operation confirms a range
  /// of them; at most `limit` operations. A range stays the same until all its deliveries are
  /// confirmed. New deliveries get a range of their own, so nothing is confirmed twice.
  std::vector<owed> owed_for(const std::vector<std::int64_t>& numbers, std::size_t limit);

private:
  struct interval {
    std::int64_t first = 0, last = 0;
  };
  std::vector<interval> confirmed_; ///< ascending, without overlaps
};

} // namespace tallymesh::maintenance
