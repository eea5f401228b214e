// R2.8: a transaction that is too large for one operation goes in parts, and an end mark
// follows them. Errors are those of the database. The sender's thread.
//
// Partners keep the parts back until the mark arrives, so that their readers never see half of
// the transaction. If the mark were only in memory, a crash after the last part would lose it,
// and partners would wait until the deadline. So the mark is an entry of the outbox, and is
// sent exactly once like any other.
//
// The mark has the status `ending` while parts lack their outcome, and meanwhile records the
// `split_stage` of its transaction. Then it is *released*: it becomes pending, or is discarded
// if the transaction has never started.
#pragma once

#include "tools/sync/local_database.hpp"
#include "tools/sync/machines/sending/sender.hpp"

namespace tallymesh::tally::sync {

struct end_mark {
  std::uint64_t number = 0, last_part = 0;
  std::string transaction;
  sending::split_stage stage = sending::split_stage::queued;
  bool is_released = false; ///< all parts have their outcome
};

class split_transactions {
public:
  /// The references must outlive it. `instance`: of the database.
  split_transactions(local_database& local, const plan& planned, std::string instance)
      : local_(local), plan_(planned), instance_(std::move(instance)) {}

  /// Those that are not sent yet, in the order of the commits of their transactions.
  result<std::vector<end_mark>> marks();
  /// The one whose parts are next, among those that have pending parts.
  result<std::optional<end_mark>> next();
  /// The transactions that have begun to reach the chain, and cannot be taken back exactly.
  result<std::set<std::string>> irreversible();
  /// Whether any part still lacks its outcome. Rows without a key do not count.
  result<bool> has_unfinished_keyed_parts(const end_mark& mark);
  /// A condition for the parts of its transaction.
  sql_fragment is_part_of(const end_mark& mark) const;
  /// A condition for the postponed parts that other parts must wait for. It leaves out the rows
  /// without a key. These wait for all other parts, so waiting for them would never end.
  sql_fragment is_awaited_part_of(const end_mark& mark) const;

  /// Within a transaction. All entries of the transaction that begins with this one become
  /// parts, also those that the sender has not read.
  result<void> split(const entry& first);
  result<void> set_stage(const end_mark& mark, sending::split_stage stage);
  /// Advances each transaction whose parts all have their outcome or are postponed. If there
  /// are postponed parts, they go again. Otherwise, if some parts were discarded, it takes the
  /// others back. Otherwise it releases the mark. Returns whether there was such a transaction.
  result<bool> finish();
  /// Drops the cached marks. Call it when one may have got its outcome.
  void forget() { marks_.reset(); }

private:
  sql_fragment keyless_tables() const;
  result<void> name_counted_entries(const entry& first);
  result<void> finish(const end_mark& mark);

  local_database& local_;
  const plan& plan_;
  const std::string instance_;
  std::optional<std::vector<end_mark>> marks_;
  std::uint64_t mark_without_keyed_parts_ = 0; ///< spares each round a scan of all its parts
};

} // namespace tallymesh::tally::sync
