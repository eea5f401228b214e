// Fetches the blocks that the archive lacks, as the maintenance actor orders (S41). Owned by
// the actor `history`. Errors of the disk end the process.
//
// A node lacks blocks after it has joined from a checkpoint, or when a segment is damaged. If
// it never fetched them, old blocks would have fewer copies with each replaced disk. The
// restorer is in one of three states:
// - Idle: it has no order, nothing is missing, or it has stored a segment's worth of blocks,
//   which the archiver must take first.
// - Fetching (`verifier_`): it gets the lowest missing blocks, and stores them without
//   executing them.
// - Skipping (`start_`): a quorum has given up some blocks. It gets the cut and the edge of the
//   log after them, without which it could not go on above (S41.6).
#pragma once

#include "actors/machines/history/verifiers.hpp"
#include "actors/runtime/context.hpp"

namespace tallymesh::history {

class restorer {
public:
  restorer(const node::context& context, download& blocks)
      : context_(context), download_(blocks) {}

  /// Fetches the missing blocks from `first` on, up to about one segment. If `first` is 0, it
  /// stops fetching.
  void fetch_from(block_height first, std::int64_t now_ms);
  /// S41.6: fetches what the block after these needs, and tells the archiver.
  void give_up(height_range heights, std::int64_t now_ms);
  /// Stores what has arrived, and begins with the next blocks. `voters`: those that are up.
  void work(const std::set<node_index>& voters, std::int64_t now_ms);
  /// The block that no voter has sent for a minute; 0 if there is none.
  block_height stuck_at(std::int64_t now_ms) const;

private:
  void stop();
  void begin_next(std::int64_t now_ms);
  result<void> put(const std::vector<batch_ptr>& batches);
  void store(std::vector<verified_block> blocks);

  const node::context& context_;
  download& download_;
  // At most one of these two.
  std::optional<block_verifier> verifier_;
  std::optional<start_verifier> start_;
  history_item item_;
  height_range given_up_;
  block_height next_ = 0;
  std::size_t stored_bytes_ = 0; ///< since the last order
  std::int64_t begun_ms_ = 0;    ///< with `item_`
};

} // namespace tallymesh::history
