// Which entries of the outbox form one operation, and which operations can be sent together.
// RULES.md of the folder above gives the reasons. Pure; any thread.
#pragma once

#include "tools/sync/machines/entry.hpp"

#include <span>

namespace tallymesh::tally::sync {

/// Groups entries, which must ascend, by transaction. Entries with a change counter get the
/// name of their group as their transaction.
std::vector<unit> transactions_of(std::span<entry> entries);
/// In the order of their commits, as far as they share rows.
void sort_by_commit(std::vector<unit>& units);

std::size_t bytes_of(const unit& entries);

/// Earlier entries that new ones must not pass.
struct obstacles {
  /// For each key, the first entry that is paused, refused, in conflict or waiting.
  std::map<row_key, std::uint64_t> keys{};
  /// The same for each link that such an entry provides.
  std::map<link_id, std::uint64_t> links{};
  /// For each row whose insert was discarded, the last entry that can refer to it.
  std::map<link_id, std::uint64_t> discarded{};
  /// These entries have failed in a merged operation.
  std::set<std::uint64_t> unmerged{};
};

enum class turn {
  now,
  merged,   ///< now, and it has several transactions
  later,    ///< an earlier unit that it depends on has no outcome yet
  blocked,  ///< such a unit waits for a person
  orphaned, ///< it refers to a row whose insert was discarded
};

struct scheduled_unit {
  unit entries;
  turn when = turn::now;
};

/// R7.3: units are merged if they would take so many rounds one after the other.
constexpr std::size_t min_merged_rounds = 4;

/// `units`: in the order of `sort_by_commit`. The result has all their entries.
std::vector<scheduled_unit> schedule(const std::vector<unit>& units, obstacles earlier);

} // namespace tallymesh::tally::sync
