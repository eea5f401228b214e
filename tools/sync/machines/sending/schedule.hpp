// Which entries of the outbox form one operation, and which operations can be sent together.
// RULES.md of the folder above gives the reasons. Pure; any thread.
#pragma once

#include "tools/sync/machines/entry.hpp"

#include <span>

namespace tallymesh::tally::sync {

/// SQLite has no transaction ids. This gives captured entries, which must come in ascending
/// order, the name of their group as their transaction.
class transaction_namer {
public:
  void name(entry& change);
  /// The next entry is of another transaction.
  void end_group() { group_.clear(); }

private:
  std::string group_;
  std::uint64_t counter_ = 0;
};

/// Groups entries, which must ascend, by transaction, and names those of SQLite. `boundary`: a
/// transaction that is not among them ends at this number.
std::vector<unit> transactions_of(std::span<entry> entries,
                                  std::uint64_t boundary = UINT64_MAX);
/// In the order of their commits, as far as they share rows.
void sort_by_commit(std::vector<unit>& units);

std::size_t bytes_of(const unit& entries);

/// An entry of a transaction that waits for a person, or behind one that does.
struct held_change {
  std::uint64_t number = 0;
  footprint changes;
};

struct obstacles {
  std::vector<held_change> held{};
  /// These entries have failed in a merged operation.
  std::set<std::uint64_t> unmerged{};
};

enum class turn {
  now,
  merged,  ///< now, and it has several transactions
  later,   ///< an earlier unit that it depends on has no outcome yet
  blocked, ///< such a unit waits for a person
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
