// R6.5 for events. With a deferred key, a transaction can put a row under a key before another
// one leaves it. The old row of the second event then tells which of the two is meant, and the
// streamer sends the net effect. That fails in two cases, for which the chain is asked here:
//
// - An old row that has only default values looks like one that the producer has made up. It is
//   real if the key had this row before the transaction.
// - Without transaction metadata, the first event is on the chain before the second is read.
//   That one takes the wrong row. So the table becomes unverified.
//
// Errors are those of the state and the gateway. One thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"
#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/number_set.hpp"

namespace tallymesh::tally::sync {

class deferred_keys {
public:
  /// The references must outlive it. `resumed_ms`: the commit time of the last change that the
  /// chain has. The keys that its transaction has taken are not known.
  deferred_keys(held_store held, chain_view& chain, std::uint64_t resumed_ms)
      : held_(std::move(held)), chain_(chain), resumed_ms_(resumed_ms) {}

  /// Whether the chain must have passed all earlier transactions before `follow`.
  bool needs_chain(const table_binding& binding, const debezium::event& event) const;
  /// For each change and TRUNCATE of a table with a key. Sets the `old_image` of a change.
  /// Returns false if it may remove another row than the event means. `is_replayed`: L6, so the
  /// chain is ahead of it.
  result<bool> follow(const table_binding& binding, const debezium::event& event,
                      streaming::logged_change& change, bool is_replayed);

private:
  /// What a key had before another row has taken it.
  enum class occupant { old_row, other_row, unknown };
  result<occupant> occupant_before_commit(const table_binding& binding, const row_key& key,
                                          const row_image& old_row);
  result<occupant> occupant_in_history(const table_binding& binding, const row_key& key,
                                       const row_image& old_row);

  held_store held_;
  chain_view& chain_;
  const std::uint64_t resumed_ms_;
  std::uint64_t commit_ms_ = 0;
  /// Short hashes of keys in the events of this time. Those in `rewritten_` have had a further
  /// version of a row, which the chain cannot show.
  number_set taken_, rewritten_;
};

} // namespace tallymesh::tally::sync
