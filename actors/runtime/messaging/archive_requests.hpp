// Requests of peers for blocks, batches and executions that are in the archive. The core actors
// must not wait for it, so they leave these here for `archive_server`. Any thread.
#pragma once

#include "messages/protocol/wire.hpp"

#include <deque>
#include <map>
#include <mutex>

namespace tallymesh::node {

/// Limits of one answer, whichever actor gives it.
constexpr std::size_t served_blocks = 256, served_block_bytes = 1024 * 1024,
                      served_batches = 64;

using archive_request = std::variant<fetch_range, fetch_batches, fetch_execution>;

/// From `archive_server` to the actor that sends it to the peer.
struct archive_answer {
  node_index peer = 0;
  wire_message content;
};

class archive_requests {
public:
  /// True if the server must be woken. A peer with many requests loses its oldest one, and
  /// repeats it.
  bool add(node_index peer, archive_request request) {
    constexpr std::size_t max_requests_of_peer = 128;
    const std::lock_guard lock(mutex_);
    auto& queue = queues_[peer];
    if (queue.size() == max_requests_of_peer) queue.pop_front();
    queue.push_back(request);
    return std::exchange(is_idle_, false);
  }

  /// Peers take turns.
  std::optional<std::pair<node_index, archive_request>> next() {
    const std::lock_guard lock(mutex_);
    is_idle_ = queues_.empty();
    if (is_idle_) return std::nullopt;
    auto at = queues_.upper_bound(last_peer_);
    if (at == queues_.end()) at = queues_.begin();
    last_peer_ = at->first;
    const auto request = at->second.front();
    at->second.pop_front();
    if (at->second.empty()) queues_.erase(at);
    return std::pair(last_peer_, request);
  }

private:
  std::mutex mutex_;
  std::map<node_index, std::deque<archive_request>> queues_;
  node_index last_peer_ = 0;
  bool is_idle_ = true;
};

} // namespace tallymesh::node
