// machine::describe: the state of the mempool as `tally shell` shows it.
#include "actors/machines/mempool/machine.hpp"
#include "messages/introspection/reports.hpp"

namespace tallymesh::mempool {

introspection::mempool_report machine::describe(std::int64_t now_ms) const {
  introspection::mempool_report out;
  const auto seen = take_snapshot();
  out.queued_operations = seen.queued_operations;
  out.queued_bytes = seen.queued_bytes;
  out.max_queued_operations = settings_.queue_operations;
  out.max_queued_bytes = settings_.queue_bytes;
  out.oldest_queued_ms = !submitted_.has_ready() ? 0 : now_ms - submitted_.oldest_since_ms();
  // Until a quorum stores a batch, consensus has no work, so only this shows that clients wait.
  if (last_batch_ms_ && has_lane()) {
    const auto& own = seen.lanes[settings_.keys.self];
    if (own.stored.seq > std::max(own.available.seq, own.final_tip.seq))
      out.oldest_queued_ms = std::max(out.oldest_queued_ms, now_ms - *last_batch_ms_);
  }
  out.own_unfinal_batches = seen.own_unfinal_batches;
  out.lane_window = settings_.lane_window;
  out.missing = seen.missing;
  out.fetches = fetcher_.size();
  out.wants = seen.wants;
  out.held_bytes = seen.held_bytes;
  out.dropped = seen.dropped;
  out.evidence = seen.evidence;
  out.own_lane_in_doubt = seen.own_lane_in_doubt;
  out.has_lane = has_lane();
  out.carried_operations = courier_.size();
  out.self = settings_.keys.self;
  for (const auto i : settings_.nodes.voters) {
    auto& lane = out.lanes.emplace_back();
    lane.node = i;
    lane.stored = seen.lanes[i].stored.seq;
    lane.available = seen.lanes[i].available.seq;
    lane.final = seen.lanes[i].final_tip.seq;
    lane.forked = seen.lanes[i].forked;
    lane.throttled = seen.lanes[i].throttled;
    for (const auto& claim : lanes_[i].peers)
      lane.stored_by.push_back(claim.supports);
  }
  return out;
}

} // namespace tallymesh::mempool
