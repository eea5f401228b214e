#include "actors/machines/contract_executor/execution_fetch.hpp"

#include "contracts/builtin/settlement/zero_sum.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>

namespace tallymesh::contract_executor {

/// Requests to one node without an answer. An honest node can be slow.
constexpr unsigned max_unanswered_requests = 3;

std::vector<question> execution_fetch::begin(block_height height) {
  auto before = std::move(distrusted_);
  *this = execution_fetch(witnesses_);
  distrusted_ = std::move(before);
  height_ = height;
  return {{std::nullopt, {height_, digest_only}}};
}

std::size_t execution_fetch::claimants_of(const digest& claimed) const {
  return static_cast<std::size_t>(
      std::count_if(claims_.begin(), claims_.end(),
                    [&](const auto& each) { return each.second.execution_digest == claimed; }));
}

int execution_fetch::suspicion_of(trust level) {
  if (level == trust::fine) return 0;
  return level == trust::silent ? 1 : 2;
}

execution_fetch::trust execution_fetch::trust_in(node_index node) const {
  const auto at = distrusted_.find(node);
  return at == distrusted_.end() ? trust::fine : at->second;
}

std::vector<question> execution_fetch::next_part() {
  return {{*source_, {height_, parts_.size()}}};
}

/// Selects the most reliable node with the agreed digest, and among these the one that erased
/// least.
std::vector<question> execution_fetch::next_source(bool may_wait) {
  source_.reset();
  parts_.clear();
  total_bytes_ = 0;
  unanswered_requests_ = 0;
  if (!agreed_) return {};
  const auto rank = [&](node_index node) {
    return std::pair(suspicion_of(trust_in(node)), claims_.at(node).erased);
  };
  for (const auto& [node, claimed] : claims_)
    if (claimed.execution_digest == *agreed_ && !failed_sources_.contains(node)
        && !merged_sources_.contains(node) && (!source_ || rank(node) < rank(*source_)))
      source_ = node;
  // The best peer so far has failed before, so we wait for more answers. But not beyond 2f+1 of
  // them: then f+1 are honest, which is enough. `retry` also ends the wait.
  if (source_ && may_wait && trust_in(*source_) != trust::fine
      && claimants_of(*agreed_) < 2 * witnesses_ - 1) {
    source_.reset();
    return {};
  }
  if (source_) {
    source_erased_ = claims_.at(*source_).erased;
    return next_part();
  }
  failed_sources_.clear(); // all have failed: start again with the next retry
  return {};
}

std::vector<question> execution_fetch::give_up(trust because) {
  auto& level = distrusted_[*source_];
  if (suspicion_of(because) > suspicion_of(level)) level = because;
  failed_sources_.insert(*source_);
  return next_source(/*may_wait=*/false);
}

std::vector<question> execution_fetch::retry() {
  if (!under_way() || found_) return {};
  if (source_) {
    ++unanswered_requests_;
    if (unanswered_requests_ < max_unanswered_requests) return next_part();
  }
  auto out = source_ ? give_up(trust::silent) : next_source(/*may_wait=*/false);
  if (out.empty()) out.push_back({std::nullopt, {height_, digest_only}});
  return out;
}

std::vector<question> execution_fetch::take(node_index sender, const fetched_execution& reply) {
  // A length of 0 means that the peer does not have this result.
  if (reply.height != height_ || found_ || reply.total_bytes == 0) return {};
  claims_[sender] = {reply.execution, reply.erased};
  if (!agreed_ && claimants_of(reply.execution) >= witnesses_) agreed_ = reply.execution;
  if (!source_) return next_source(/*may_wait=*/true);
  if (sender != *source_ || reply.part.empty() || reply.offset != parts_.size()) return {};
  if (parts_.empty()) total_bytes_ = reply.total_bytes;
  // An honest node may have erased something between two parts, so we trust it no less. But its
  // parts no longer fit together. We try the other sources first, and then this one again from
  // the start.
  if (reply.execution != agreed_ || reply.total_bytes != total_bytes_
      || reply.erased != source_erased_)
    return give_up(trust::fine);
  // We accept only full parts, because a faulty node could send one byte at a time.
  const auto due =
      std::min<std::uint64_t>(total_bytes_ - parts_.size(), limits::max_execution_part_bytes);
  if (reply.part.size() != due) return give_up(trust::faulty);
  unanswered_requests_ = 0;
  parts_.insert(parts_.end(), reply.part.begin(), reply.part.end());
  if (parts_.size() < total_bytes_) return next_part();
  // The source was chosen by how much it claimed to have erased, so it must not have erased
  // more.
  auto whole = decode<execution>(parts_);
  if (!whole || whole->height != height_ || execution_digest(*whole) != reply.execution
      || erased_parts(*whole) > source_erased_)
    return give_up(trust::faulty);
  distrusted_.erase(sender);
  if (merged_sources_.empty())
    gathered_ = std::move(*whole);
  else
    merge_erased(gathered_, std::move(*whole));
  merged_sources_.insert(sender);
  // Erasures find the result of an action by its sources, the rows that it has read. A result
  // that came without them could never be erased, so it is concealed now.
  for (auto& each : gathered_.receipts)
    if (has_partial_result(each.events)) conceal_result(each.events);
  if (erased_parts(gathered_) > 0 && merged_sources_.size() < witnesses_)
    return next_source(/*may_wait=*/true);
  found_ = std::move(gathered_);
  return {};
}

std::optional<execution> execution_fetch::found() {
  if (!found_) return std::nullopt;
  height_ = 0;
  return std::exchange(found_, std::nullopt);
}

result<void> may_follow(const execution& fetched, const digest& block, const digest& previous) {
  if (fetched.block != block || fetched.previous != previous)
    return make_error(errc::conflict, "the results of this node up to height "
                                          + std::to_string(fetched.height - 1)
                                          + " differ from those of the others");
  if (const auto currency = contracts::unbalanced_currency(fetched.changes))
    return make_error(errc::conflict,
                      "the result that others sent for height " + std::to_string(fetched.height)
                          + " is wrong: the changes of accounts in " + *currency
                          + " do not add up to zero. More than f nodes are faulty");
  return {};
}

fetched_execution answer_of(const fetch_execution& question, const digest& execution,
                            std::uint32_t erased, bytes_view encoded) {
  fetched_execution answer{question.height, execution, erased, encoded.size(), 0, {}};
  answer.offset = std::min<std::uint64_t>(question.offset, encoded.size());
  const auto size =
      std::min<std::uint64_t>(encoded.size() - answer.offset, limits::max_execution_part_bytes);
  const auto part = encoded.subspan(answer.offset, size);
  answer.part.assign(part.begin(), part.end());
  return answer;
}

// --- serving_queue

void serving_queue::ask(node_index peer, const fetch_execution& request) {
  auto& requests = asked_[peer];
  requests[request.height] = request;
  // We drop the lowest height. The peer has got that result from others, or will ask again.
  if (requests.size() > max_fetched_heights) requests.erase(requests.begin());
}

std::optional<std::pair<node_index, fetch_execution>> serving_queue::next(std::int64_t now_us) {
  if (asked_.empty() || time_.wait_us(now_us) > 0) return std::nullopt;
  auto at = asked_.upper_bound(served_);
  if (at == asked_.end()) at = asked_.begin();
  served_ = at->first;
  auto& requests = at->second;
  const std::pair turn(served_, requests.begin()->second);
  requests.erase(requests.begin());
  if (requests.empty()) asked_.erase(at);
  return turn;
}

std::optional<std::int64_t> serving_queue::wait_us(std::int64_t now_us) {
  if (asked_.empty()) return std::nullopt;
  return time_.wait_us(now_us);
}

} // namespace tallymesh::contract_executor
