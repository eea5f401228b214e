// The part of the ledger that erases rows from the history, and knows how far that has come:
// ../../README.md, "Erasing".
//
// An erasure has three stages on each node:
//
// 1. Ordered: the append of its block enters the row in `unreadable`. Reads hide it from now
//    on.
// 2. Erased: `erase_histories` has replaced the content of its changes by digests.
//    `set_erased_through` notes that, and removes the order from `unreadable`.
// 3. Gone: the archiver has written the affected segments anew, and a rewrite has removed the
//    old content from the free pages. Only then does the node confirm the erasure.
//
// The second stage can take long, and may have to wait for the archive. Without the first,
// clients could read the row in its history all that time.
#pragma once

#include "messages/results/erasure.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

namespace tallymesh::storage {

/// What an order erases.
struct erase_bound {
  /// Of the operation that gave the order. Results of the operations up to this one are erased,
  /// if they have read the row.
  block_height height = 0;
  std::uint32_t position = 0;
  erasure_reach reach{.before = {UINT64_MAX, 0}};

  /// `changed`: of the erased key, at this place.
  bool covers(change_place place, const change& changed) const {
    return std::pair(place.height, changed.position) <= std::pair(height, position)
           && reach.covers(place, changed.created);
  }
  /// Whether it erases all that earlier orders for its key do.
  bool covers_earlier_orders() const { return !reach.is_earlier_key && reach.spared.empty(); }
};
/// A row whose history is being erased.
struct history_cursor {
  std::string table;
  bytes key;
  erase_bound through;
  change_place next{}; ///< height 0: the row's last change
};
/// An index entry: this batch has an operation that concerns `subject`. Erasures find most
/// arguments through the changes of a row, but no change leads to a refused or deferred
/// operation.
struct erasure_index_entry {
  bytes subject; ///< at most 300 bytes
  node_index lane = 0;
  std::uint64_t seq = 0;

  bool operator<(const erasure_index_entry& other) const {
    if (lane != other.lane || seq != other.seq)
      return std::pair(lane, seq) < std::pair(other.lane, other.seq);
    return order_of(subject, other.subject) < 0;
  }
};

/// An operation that made an erased change. Its arguments must be erased, too.
struct erased_origin {
  block_height height = 0;
  std::uint32_t position = 0;
  node_index lane = 0;
  std::uint64_t seq = 0; ///< its batch
  account_id author;
  operation_id id;
};
struct erased_page {
  std::vector<erased_origin> origins; ///< including those of changes that were erased before
  bool changed = false;               ///< false if nothing was left to erase
  std::vector<history_cursor> rest;   ///< pass it on to continue; empty at the end
};

class erasure_store : ledger_part {
public:
  using ledger_part::ledger_part;

  /// Erases the content of rows in their changes, newest first, so that each block is rewritten
  /// once for all rows. Ends after the block that exceeds `max_bytes`. Digests stay. Can be
  /// interrupted and repeated. Begins with the results of the operations that have read the
  /// rows. Skips the blocks that the node lacks, and searches those before them (S41.4). One
  /// thread at a time. Errors: damaged, storage, and see is_archived.
  result<erased_page> erase_histories(std::span<const history_cursor> histories,
                                      std::size_t max_bytes);
  /// Everything that blocks up to this height ordered to erase is erased on this node. A local
  /// note, not on the chain.
  result<block_height> erased_through() const;
  /// `erased`: the rows that were ordered since the last call.
  result<void> set_erased_through(block_height height,
                                  std::span<const history_cursor> erased = {});
  /// Reads return nothing that blocks up to this height ordered to erase, although it can still
  /// be stored. It changes with each order, so what was read before is then out of date.
  result<block_height> unreadable_through() const;
  /// The number of rows that were ordered after `erased_through`.
  result<std::uint64_t> rows_to_erase() const;
  /// Up to `limit` index entries for the subject of `after`, in later lanes or batches.
  result<std::vector<erasure_index_entry>> index_entries_after(const erasure_index_entry& after,
                                                               std::size_t limit) const;
  /// Those that do not exist are skipped.
  result<void> remove_index_entries(std::span<const erasure_index_entry> unwanted);
  /// True if the content of some rows was erased before this node received their blocks. It
  /// cannot execute anything until it has the blocks that ordered to erase them.
  result<bool> hides_rows() const;
  /// Whether fetched blocks were stored since the last `repeat_erasures`.
  result<bool> has_fetched_blocks() const;
  /// Lowers `erased_through` to below these blocks, so that all orders since then are carried
  /// out again. A peer can have sent content that this node had erased (S41.4).
  result<void> repeat_erasures();
};

} // namespace tallymesh::storage
