// Which transactions wait behind which others (promise "Whole" in RULES.md). A transaction is
// the only unit that waits. Whatever shares a row with it, or refers to one of its rows, waits
// behind it, and the rest goes on. Every source and target decides that here. The owner stores
// the held transactions, and enters those that concern its present work. Pure; one thread.
//
// Say that A inserts an order and is refused, B changes that order, and C inserts a line that
// refers to it. If B or C went on, the other side would get a change of a row that it lacks. So
// each transaction follows the last held one that has changed each of its rows, and all held
// ones that provide a link that it needs. This gives a graph. A discard follows its edges
// forward (`with_dependents`), and a group is one of its connected components (`group_of`).
#pragma once

#include "tools/sync/machines/rows.hpp"

namespace tallymesh::tally::sync {

/// What a transaction changes, and what it depends on.
struct footprint {
  std::set<row_key> rows{};
  /// It comes after the transactions that provide what it needs. That is a row that it refers
  /// to, or the end of a reference to a row that it removes.
  link_ids needs{}, provides{};
};

class holds {
public:
  /// Chosen by the owner, such as the number of a first entry or a position in a log.
  using transaction_id = std::uint64_t;

  /// The held transactions that a later one must directly follow. Empty if it may go on.
  std::set<transaction_id> blockers_of(const footprint& later) const;

  /// Holds a transaction behind its blockers. Call it in the order of the commits. A large
  /// transaction can come in several calls.
  void hold(transaction_id id, const footprint& changes);

  /// It and all that build on it, also indirectly. A discard takes these.
  std::set<transaction_id> with_dependents(transaction_id id) const;

  /// The lowest id among the transactions that are connected with this one, in either
  /// direction. Where only the newest values of rows can be read, these are released together.
  transaction_id group_of(transaction_id id) const;

  /// Keeps only who follows whom. So an owner with many rows can enter them in several passes,
  /// each with a share of the keys and links.
  void forget_rows() {
    last_writers_.clear();
    providers_.clear();
  }

  bool empty() const { return held_.empty(); }

private:
  struct held_transaction {
    std::set<transaction_id> followers;
    mutable transaction_id parent = 0; ///< of a disjoint-set forest; `group_of` shortens paths
  };

  std::map<transaction_id, held_transaction> held_;
  std::map<row_key, transaction_id> last_writers_;
  std::map<link_id, std::set<transaction_id>> providers_;
};

} // namespace tallymesh::tally::sync
