// The links that this node and its peers have measured, the releases that the peers run, and
// which nodes vouch for their reports on copies. Peer links write it, except that the
// maintenance actor sets whether this node vouches. The gateway and the introspector read it.
// It is only shown: no decision of a node depends on it. Any thread.
#pragma once

#include "messages/protocol/release.hpp"
#include "messages/protocol/signed_item.hpp"

#include <chrono>
#include <map>
#include <mutex>

namespace tallymesh::peer_link {

/// One link, as the node at one end sees it.
struct measured_link {
  static constexpr std::int32_t down = -1, not_measured = 0;

  node_index to = 0;
  std::int32_t round_trip_us = down;

  bool operator==(const measured_link&) const = default;
};
/// The links of one node, in the order of `to`.
using link_row = std::vector<measured_link>;
inline constexpr std::size_t max_row_links = 128;

class link_registry {
public:
  using time_point = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::seconds report_interval{5}, lifetime = 3 * report_interval;

  void set(node_index from, link_row links, time_point now) {
    const std::lock_guard guard(lock_);
    rows_[from] = {std::move(links), now};
  }
  void remove(node_index from) {
    const std::lock_guard guard(lock_);
    rows_.erase(from);
    vouched_.erase(from);
  }
  /// Empty if the node has not reported lately.
  link_row row_of(node_index from, time_point now) const {
    const std::lock_guard guard(lock_);
    const auto found = rows_.find(from);
    if (found == rows_.end() || now - found->second.second > lifetime) return {};
    return found->second.first;
  }

  /// machines/health/copy_reporter.hpp explains this. A node must repeat it within `lifetime`.
  void set_vouching(node_index node, bool vouches, time_point now) {
    const std::lock_guard guard(lock_);
    if (vouches)
      vouched_[node] = now;
    else
      vouched_.erase(node);
  }
  bool vouches_for_copies(node_index node, time_point now) const {
    const std::lock_guard guard(lock_);
    const auto found = vouched_.find(node);
    return found != vouched_.end() && now - found->second <= lifetime;
  }

  void set_release(node_index peer, release runs) {
    const std::lock_guard guard(lock_);
    releases_[peer] = std::move(runs);
  }
  /// As their last hellos have named them, also if these were refused.
  std::map<node_index, release> releases() const {
    const std::lock_guard guard(lock_);
    return releases_;
  }

private:
  mutable std::mutex lock_;
  std::map<node_index, std::pair<link_row, time_point>> rows_;
  std::map<node_index, time_point> vouched_;
  std::map<node_index, release> releases_;
};

} // namespace tallymesh::peer_link
