// The part of the ledger that knows which blocks are in the archive and which are missing, and
// takes those that are fetched (S41): ../../archive/README.md.
#pragma once

#include "messages/protocol/block.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

#include <mutex>

namespace tallymesh::storage {

struct ledger_commit;

/// Blocks that the archive lacks, because it is damaged or the node has joined (S41).
struct missing_blocks {
  block_height first = 0, last = 0;
  std::vector<lane_tip> cut_before;
  digest log_root; ///< at `last`
};

class catalogue_store : ledger_part {
public:
  using ledger_part::ledger_part;

  /// The last block that is in the archive; 0 if there is none.
  result<block_height> archived_through() const;
  /// For the shutdown: requests to a bucket fail from now on.
  void close_archive();

  /// Whether the node has joined from a checkpoint, and its archive still lacks blocks.
  result<bool> has_gap() const;
  /// The first blocks from this height on that its segment lacks; none if it has them all.
  result<std::optional<missing_blocks>> missing_from(block_height height) const;
  /// Whether the block is in the gap and not fetched yet, or was given up.
  result<bool> lacks(block_height height) const;
  /// The full cut of a block. For one that the node lacks, that of the last such block.
  result<std::vector<lane_tip>> cut_after(block_height height) const;

  /// The caller removes from fetched blocks what was ordered to be erased, and then restores
  /// them. An erasure that ran in between would not find these blocks, and its rows would come
  /// back. So hold this lock from reading the orders until `restore` has returned; erasures
  /// wait for it.
  std::unique_lock<std::mutex> lock_for_restoring();
  /// Stores the first missing blocks, which are verified, after their batches. Errors: storage.
  result<void> restore(std::span<const ledger_commit> commits);
};

} // namespace tallymesh::storage
