// Which unfinished transactions of the outbox build on which others. Errors are those of the
// database and the gateway. One thread.
//
// Suppose that one transaction inserts an order and is refused, and a later one updates that
// order. If a person discarded only the first, the second would be sent for a row that the
// chain lacks. A later change has the values of the earlier ones in its rows, so a discard must
// take it too (R1.4).
//
// A transaction whose sent parts cannot be taken back can only be completed. So each of its
// failed entries counts as a transaction of its own, which a person can give up by name (R2.8).
#pragma once

#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

/// What is needed to read entries that the sender has not seen yet.
struct entry_decoder {
  const plan& planned;
  chain_view& chain;

  result<entry> decode(const outbox_row& row) const;
};

/// Its memory grows with the number of transactions, but not with their size.
class unfinished_transactions {
public:
  using ids = std::set<holds::transaction_id>;

  struct totals {
    std::uint64_t entries = 0;
    std::uint64_t added_rows = 0; ///< a discard removes at most so many local rows
    std::uint64_t sent_parts = 0; ///< it takes back so many changes on the chain
    std::uint64_t omitted = 0;    ///< entries whose transactions go on without them
  };

  /// `selection`: a condition for entries, each of which stands for its transaction.
  static result<unfinished_transactions>
  read(local_database& local, const entry_decoder& decoder, const sql_fragment& selection);

  const ids& selected() const { return selected_; }
  /// By the number of a selected entry that is refused or in conflict.
  const std::map<std::uint64_t, holds::transaction_id>& failed() const { return failed_; }
  ids with_dependents(const ids& first) const;
  totals totals_of(const ids& transactions) const;
  /// The selected ones that on_conflict = "chain" gives up, with their dependents. No person is
  /// asked, so all of them must have that rule, and none may remove a local row.
  ids yielding() const;

  /// Marks the entries of these transactions with the decision, which the sender then carries
  /// out. Call it within a transaction of the database.
  result<void> discard(local_database& local, const ids& transactions, decision choice) const;
  /// Within a transaction. Joins these transactions into one. They must include all their
  /// dependents. Errors: also refused, if one is paused, partly sent, not captured, or of an
  /// initial load.
  result<void> join(local_database& local, const ids& transactions) const;

private:
  /// What its entries have in common in the outbox.
  enum class grouping { number, operation, captured, written };
  struct transaction {
    grouping by = grouping::number;
    std::string name{};
    std::uint64_t last = 0;
    bool is_counted = false; ///< the outbox does not have its name yet; see transaction_namer
    bool yields = true;
    const char* why_not_joinable = nullptr;
    totals sum{};
    std::size_t first_pass = 0;
  };
  class reader;

  /// Runs the section with `arguments`, and with conditions for their entries as `members`.
  result<void> update(local_database& local, const ids& transactions, std::string_view section,
                      const sql_arguments& arguments) const;

  holds order_;
  std::map<holds::transaction_id, transaction> all_; ///< by the number of the first entry
  ids selected_;
  std::map<std::uint64_t, holds::transaction_id> failed_;
};

} // namespace tallymesh::tally::sync
