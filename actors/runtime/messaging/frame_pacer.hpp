// Limits the processor time that an actor spends on the frames of one peer. A frame can be much
// more expensive to decode than to send. Frames beyond the limit wait here, in order; the link
// stops reading from a peer whose frames are not released. Owned by one actor.
#pragma once

#include "messages/base/token_bucket.hpp"
#include "messages/protocol/caf_types.hpp"

#include <deque>

namespace tallymesh::node {

class frame_pacer {
public:
  /// `share_percent`: of one core.
  explicit frame_pacer(std::int64_t share_percent)
      : time_us_(burst_us, share_percent * 10'000) {}

  void add(shared_frame frame) { waiting_.push_back(std::move(frame)); }
  /// Null if there is none, or if it must wait.
  shared_frame take(std::int64_t now_us) {
    if (waiting_.empty() || time_us_.wait_us(now_us) > 0) return nullptr;
    auto next = std::move(waiting_.front());
    waiting_.pop_front();
    return next;
  }
  void charge(std::int64_t used_us, std::int64_t now_us) { time_us_.charge(used_us, now_us); }
  /// Until `take` returns a frame; none if no frame waits.
  std::optional<std::int64_t> wait_us(std::int64_t now_us) {
    return waiting_.empty() ? std::nullopt : std::optional(time_us_.wait_us(now_us));
  }
  /// For a link that has ended. The time that the peer has used still counts, so that it cannot
  /// get more by connecting again.
  void drop_waiting() { waiting_.clear(); }

  bool has_timer = false; ///< for the owner

private:
  static constexpr std::int64_t burst_us = 100'000;
  token_bucket time_us_;
  std::deque<shared_frame> waiting_;
};

} // namespace tallymesh::node
