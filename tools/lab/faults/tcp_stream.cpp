#include "tools/lab/faults/tcp_stream.hpp"

#include <algorithm>

namespace tallymesh::faults {

namespace {

constexpr std::size_t tcp_segment_bytes = 1448;
constexpr duration min_retransmission_timeout{200'000}; // as in Linux
constexpr int fast_retransmit_acks = 3;
/// How often one segment can be lost. That many timeouts take more than 12 s, and by default
/// nodes close a silent link much earlier.
constexpr int max_segment_losses = 6;

} // namespace

void tcp_stream::lost_segment::retransmit(duration at) {
  sent = at;
  --losses;
  duplicate_acks = 0;
}

/// A later segment has got through, so the receiver repeats its acknowledgement. This first
/// catches up on the timeouts that have passed, because each retransmission restarts the count.
void tcp_stream::lost_segment::note_later_segment(duration now, duration round_trip) {
  for (; losses > 0 && sent + timeout <= now; timeout *= 2)
    retransmit(sent + timeout);
  // The segment is no longer missing, or its next transmission is already planned for later.
  if (losses <= 0 || sent > now) return;
  ++duplicate_acks;
  if (duplicate_acks == fast_retransmit_acks)
    retransmit(std::min(now + round_trip, sent + timeout));
}

void tcp_stream::send(duration now, std::size_t bytes, duration delay, std::uint64_t lost_ppm,
                      simulation::random_source& chance) {
  writes_.push_back({now, delay});
  for (std::size_t offset = 0; offset < bytes; offset += tcp_segment_bytes) {
    int losses = 0;
    while (losses < max_segment_losses && chance.below(1'000'000) < lost_ppm)
      ++losses;
    if (losses > 0) {
      lost_.push_back({now, min_retransmission_timeout + 2 * delay, losses});
      ++writes_.back().lost_segments;
      continue;
    }
    for (auto& each : lost_)
      each.note_later_segment(now, 2 * delay);
  }
}

duration tcp_stream::next_arrival() const {
  const auto& oldest = writes_.front();
  auto sent = oldest.sent;
  // Each remaining loss costs a timeout, which doubles: 1 + 2 + 4 + ... = 2^losses - 1 in all.
  for (std::size_t i = 0; i < oldest.lost_segments; ++i)
    sent = std::max(sent, lost_[i].sent + lost_[i].timeout * ((1 << lost_[i].losses) - 1));
  // TCP delivers in order, so a write cannot arrive before the one that was sent before it.
  return std::max(last_arrival_, sent + oldest.delay);
}

void tcp_stream::pop() {
  last_arrival_ = next_arrival();
  lost_.erase(lost_.begin(), lost_.begin() + writes_.front().lost_segments);
  writes_.pop_front();
}

} // namespace tallymesh::faults
