// Answers the requests of peers for checkpoints and old blocks, in turns. Owned by the actor
// `history`.
//
// A request has a few bytes, but its answer can take long to read and encode. Served as they
// come, the requests of one peer could use up the thread, and keep all others from joining. So
// each peer has a bounded queue, the queues take turns, and all answers together get a third of
// a core.
#pragma once

#include "actors/runtime/context.hpp"
#include "messages/base/token_bucket.hpp"
#include "messages/history/history.hpp"
#include "storage/checkpoints/checkpoint_store.hpp"

namespace tallymesh::history {

/// Chunks that a node requests at once.
constexpr std::size_t chunk_window = 32;

class server {
public:
  explicit server(const node::context& context)
      : context_(context), checkpoints_(*context.ledger, *context.batches) {}

  /// If the peer's queue is full, the request at its end is dropped to make room for `asked`.
  void add(node_index peer, const fetch_history& asked);
  void forget(node_index peer);
  /// Time until `answer_next` may be called; none if no request waits.
  std::optional<std::chrono::microseconds> wait_time();
  std::pair<node_index, fetched_history> answer_next();

private:
  result<bytes> read(const history_item& item) const;
  result<proven_blocks> read_blocks(const history_item& item) const;

  const node::context& context_;
  const storage::checkpoint_store checkpoints_;
  std::map<node_index, std::deque<fetch_history>> queues_; ///< none is empty
  node_index last_peer_ = 0;
  /// The item that each peer is fetching in several parts, so that it is not read again for
  /// each. If they get too large together, the largest is dropped.
  std::map<node_index, std::pair<history_item, bytes>> long_items_;
  token_bucket time_us_{1'000'000, 333'000}; ///< S40.3
};

} // namespace tallymesh::history
