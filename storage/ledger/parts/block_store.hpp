// The part of the ledger that has the blocks, their results and the ends of epochs.
#pragma once

#include "messages/protocol/epoch.hpp"
#include "messages/results/receipt.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

namespace tallymesh::storage {

struct stored_block {
  block_ptr block;
  std::vector<lane_tip> full_cut;
  digest execution;
  std::optional<certificate> finalization;
};

struct change_page {
  std::vector<tallymesh::change> changes;
  std::uint32_t next = 0; ///< pass it as `from` to continue; 0 at the end
};

class block_store : ledger_part {
public:
  using ledger_part::ledger_part;

  result<stored_block> at(block_height height) const;
  result<tallymesh::execution> execution_of(block_height height) const;
  /// The time of a block, in milliseconds since 1970. Never reads the archive.
  result<std::int64_t> time_of(block_height height) const;

  /// Number of executed operations in a block.
  result<std::uint32_t> operations_of(block_height height) const;
  /// Changes by the operation at `position` of a block, starting with the block's change
  /// `from`. Ends after the change that exceeds `max_bytes`.
  result<change_page> changes_of(block_height height, std::uint32_t position,
                                 std::uint32_t from, std::size_t max_bytes) const;

  /// Blocks from `from` up to the highest finalization within the limits. If there is none, up
  /// to the next finalization above them. A range ends with its epoch (S26). If the closing
  /// block has no finalization of its own, the later block that proves it is added (S23).
  result<fetched_range> range(block_height from, std::size_t max_blocks,
                              std::size_t max_bytes) const;

  /// The newest record of each node that has one, by node.
  result<std::vector<node_usage>> usage() const;
  /// Of all epochs that have ended, oldest first.
  result<std::vector<handover>> handovers() const;
};

} // namespace tallymesh::storage
