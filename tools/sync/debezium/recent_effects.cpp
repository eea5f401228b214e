#include "tools/sync/debezium/recent_effects.hpp"

namespace tallymesh::tally::sync::debezium {

void recent_effects::add(const partition_progress& read, std::int64_t offset,
                         std::uint64_t digest) {
  const auto last_second = read.last_change.second();
  // This is the first digest. A second is covered only if no record before `offset` has a
  // change of it. The progress tells this for the second of the last change and for the one
  // before it. If neither is covered, the coverage begins with the next second.
  if (!first_covered_second_)
    first_covered_second_ = offset <= read.previous_second_offset && last_second > 0
                                ? last_second - 1
                            : offset <= read.last_second_offset ? last_second
                                                                : last_second + 1;
  newer_.insert(digest);
  if (newer_.size() < capacity_) return;
  // The older generation is forgotten, so its seconds are no longer covered. The newer one
  // takes its place, and we note the first second after it for the next time.
  older_ = std::exchange(newer_, {});
  first_covered_second_ =
      std::max(*first_covered_second_, std::exchange(second_after_older_, last_second + 1));
}

bool recent_effects::lacks(std::uint64_t digest, std::uint64_t second) const {
  return first_covered_second_ && second >= *first_covered_second_ && !newer_.contains(digest)
         && !older_.contains(digest);
}

} // namespace tallymesh::tally::sync::debezium
