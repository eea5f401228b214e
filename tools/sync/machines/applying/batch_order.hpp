// The transactions of one batch of the applier, and which of them wait (promise "Whole" in
// RULES.md). A group of the inbox counts as one transaction, which comes before those of the
// chain. A transaction that has begun to wait does so for the rest of the batch. Pure; one
// thread.
//
// Say that A changes row 1, B rows 1 and 2, and C row 3. If row 1 is locked, A waits, and B
// with it. If row 2 is locked, only B waits, provided that we know the values that A has left
// in row 1. Otherwise A is tied to B, and waits too. C goes on in all cases. So holds spread to
// later transactions by machines/holds, and to earlier ones by ties.
#pragma once

#include "tools/sync/machines/holds.hpp"

namespace tallymesh::tally::sync::applying {

class batch_order {
public:
  using transaction_id = holds::transaction_id;

  /// In the order of their commits. `name`: empty for a single row that belongs to none.
  transaction_id add(std::string name, bool is_stored);
  footprint& changes_of(transaction_id id) { return transactions_[id].changes; }
  /// Makes the earlier transaction wait whenever the later one does. That is needed if the
  /// values that their common row had in between are not known.
  void tie(transaction_id earlier, transaction_id later);

  void hold(transaction_id id);
  /// Holds all that depend on a held one. Returns whether any has begun to wait since the last
  /// call.
  bool hold_dependents();
  bool waits(transaction_id id) const { return transactions_[id].waits; }

  /// For the inbox, the name that a waiting transaction shares with all that are connected
  /// with it. Empty if that is only one row.
  std::string group_of(transaction_id id) const;
  /// The groups of the inbox that have become a part of another one, with its name.
  std::map<std::string, std::string> merged_groups() const;

private:
  struct transaction {
    std::string name;
    bool is_stored = false, waits = false;
    footprint changes{};
    std::vector<transaction_id> tied{}; ///< earlier ones
  };

  void hold_later_ones();
  bool hold_tied_ones();
  void name_groups();

  std::vector<transaction> transactions_;
  bool has_new_holds_ = false;
  holds holds_;
  std::map<transaction_id, std::string> names_; ///< by holds::group_of
};

} // namespace tallymesh::tally::sync::applying
