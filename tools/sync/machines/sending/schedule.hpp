// Decides which entries of the outbox form one operation, and which operations can be sent in
// one request. Pure; any thread.
//
// Each operation of a request succeeds or fails by itself. Suppose that one transaction inserts
// an order, the next one updates it, and both go in one request. If the chain postpones the
// insert, it refuses the update, although nothing is wrong with that. So a transaction is sent
// only when those that it depends on have their outcome. It depends on the earlier ones that
// change one of its rows, or provide a row that it refers to (R7.2).
//
// A row that changes a thousand times would then need a thousand rounds. So long sequences of
// dependent transactions are merged into one operation, which succeeds or fails as a whole
// (R7.3).
#pragma once

#include "tools/sync/machines/entry.hpp"

#include <span>

namespace tallymesh::tally::sync {

/// SQLite has no transaction ids, so its triggers store a counter that grows within a
/// connection. Where the counter does not grow, another connection has written, so a
/// transaction has ended. This gives each run of captured entries a name, as their transaction.
/// A run can have several real transactions. The entries must come in ascending order.
class transaction_namer {
public:
  void name(entry& change);
  /// The next entry is of another transaction.
  void end_group() { group_.clear(); }

private:
  std::string group_;
  std::uint64_t counter_ = 0;
};

/// Groups entries, which must ascend, by transaction, and names those of SQLite. Entries that
/// may have been sent are grouped by their operation instead, and each unsent part of a split
/// transaction is a unit of its own. `boundary`: a transaction that is not among them ends at
/// this number.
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

/// What earlier rounds have left for this one to respect.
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
