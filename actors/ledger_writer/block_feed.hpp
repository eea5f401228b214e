// Sends stored blocks to one follower, with back pressure. Every few blocks, one is a request,
// which CAF answers when the follower's handler returns. While too many are unanswered, blocks
// are skipped: the follower sees the gap in the heights, and reads the ledger if it needs them.
// It always gets the newest block in the end. Owned by the ledger writer, on whose thread it
// runs.
//
// CAF's mailboxes have no limit. With plain sends, a follower that hangs would keep every block
// in memory until the node ran out of it. If the writer waited for the follower instead, that
// one actor would stop the node's ledger.
#pragma once

#include "actors/runtime/wiring.hpp"

namespace tallymesh::ledger_writer {

class block_feed : public std::enable_shared_from_this<block_feed> {
public:
  /// The limits of what is in the follower's mailbox. The last block may exceed `max_bytes`.
  static constexpr std::size_t max_blocks = 2 * node::max_unstored_blocks;
  static constexpr std::size_t max_bytes = 32 * 1024 * 1024;

  block_feed(caf::event_based_actor* self, caf::actor follower)
      : self_(self), follower_(std::move(follower)) {}
  /// Sends the block that was held back, because a restarted ledger writer does not know it.
  ~block_feed();

  const caf::actor& follower() const { return follower_; }
  /// `size_bytes`: see estimated_bytes.
  void offer(node::execution_ptr block, std::size_t size_bytes);

private:
  void send_newest();

  caf::event_based_actor* self_;
  caf::actor follower_;
  node::execution_ptr newest_; ///< null if it was sent
  std::size_t newest_bytes_ = 0;
  std::size_t unanswered_blocks_ = 0, unanswered_bytes_ = 0;
  std::size_t unasked_blocks_ = 0,
              unasked_bytes_ = 0; ///< of these, sent after the last request
};

/// The memory that a block holds.
std::size_t estimated_bytes(const execution& block);

} // namespace tallymesh::ledger_writer
