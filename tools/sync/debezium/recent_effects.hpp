// K2: what the recent changes of a partition have done, and in which second. Without GTIDs,
// that is all that a change of MySQL has in common with its repeat from another server.
//
// The times of a log are not ascending, because MySQL gives a change the time at which its
// statement began. So the absence of a digest proves something only for the seconds that are
// *covered*: no change of these has been forgotten, or precedes the first one that was added.
//
// Pure; one thread.
#pragma once

#include "tools/sync/debezium/progress.hpp"

#include <unordered_set>

namespace tallymesh::tally::sync::debezium {

class recent_effects {
public:
  /// It remembers at least `capacity` digests, and at most twice as many.
  explicit recent_effects(std::size_t capacity) : capacity_(capacity) {}

  /// For each change of the partition from this offset on. `read`: how far the partition has
  /// been read, which is beyond the offset if the change is recalled.
  void add(const partition_progress& read, std::int64_t offset, std::uint64_t digest);
  /// Before any `add`, this says that no earlier record has a change.
  void cover_all() { first_covered_second_ = 0; }
  /// Whether the partition has certainly had no change with this digest and second.
  bool lacks(std::uint64_t digest, std::uint64_t second) const;

private:
  std::size_t capacity_;
  std::unordered_set<std::uint64_t> newer_, older_;
  std::optional<std::uint64_t> first_covered_second_;
  std::uint64_t second_after_older_ = 0;
};

} // namespace tallymesh::tally::sync::debezium
