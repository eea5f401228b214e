#include "actors/machines/mempool/courier.hpp"

#include <utility>

namespace tallymesh::mempool {

void courier::begin(std::vector<operation> forwarded, const digest& signed_digest,
                    std::vector<admitted> answers, std::int64_t now_ms) {
  forwarded_ = std::move(forwarded);
  signed_digest_ = signed_digest;
  found_in_.clear();
  answers_ = std::move(answers);
  begun_ms_ = due_ms_ = now_ms;
  attempts_ = 0;
}

void courier::stored(const sealed_batch& batch, const digest& chain) {
  if (!is_busy()) return;
  const auto& operations = batch.content.operations;
  for (std::size_t i = 0; i < operations.size(); ++i) // S31.4: a voter may have changed it
    if (operations[i].carried == forwarded_.front().carried
        && batch.origin_digest_at(chain, i) == signed_digest_)
      found_in_.emplace(batch.content.lane, batch.tip());
}

void courier::finalized(const lane& lane, const lane_tip& to) {
  const auto at = found_in_.find(to.lane);
  // Comparing the numbers is not enough, because the voter may have forked its lane. If both
  // batches are in our chain, the noted one is `to` or an ancestor of it.
  if (at != found_in_.end() && at->second.seq <= to.seq && lane.links(to)
      && lane.links(at->second))
    forwarded_.clear();
}

void courier::epoch_began() {
  found_in_.clear();
  due_ms_ = attempts_ = 0;
}

std::optional<std::pair<node_index, carry_request>>
courier::run(std::int64_t now_ms, const validator_set& nodes, const std::vector<bool>& up) {
  if (!is_busy() || now_ms < due_ms_) return std::nullopt;
  // The first attempt goes to the voter that was asked last, and each further one to the next
  // voter. The waits are 1, 1.5, 2, ... times `first_retry_ms`.
  if (attempts_++ > 0) ++turn_;
  due_ms_ = now_ms + first_retry_ms * (attempts_ + 1) / 2;
  for (std::size_t tried = 0; tried < nodes.size; ++tried, ++turn_) {
    const auto voter = nodes.voters[turn_ % nodes.size];
    if (up[voter]) return std::pair(voter, carry_request{forwarded_});
  }
  return std::nullopt;
}

void courier::give_up() {
  forwarded_.clear();
  for (auto& each : answers_)
    each.refuse(admission::overloaded);
}

std::vector<admitted> courier::take_answers() {
  return is_busy() ? std::vector<admitted>() : std::exchange(answers_, {});
}

} // namespace tallymesh::mempool
