#include "actors/machines/contract_executor/fetch_window.hpp"

#include <algorithm>

namespace tallymesh::contract_executor {

/// The largest result that is fetched in advance. A whole window must fit into the queue of a
/// link.
constexpr std::size_t max_early_bytes = 256 * 1024;
/// After a result with more receipts and changes than this, nothing is fetched in advance. The
/// next ones are probably large too, and peers would read them in vain.
constexpr std::size_t max_early_parts = 1000;

std::vector<question> fetch_window::begin(block_height height, block_height last) {
  height_ = height;
  std::vector<question> questions;
  last = was_large_ ? height : std::clamp(last, height, height + max_fetched_heights - 1);
  for (auto next = height; next <= last; ++next) {
    if (fetches_.contains(next)) continue;
    std::ranges::copy(last_fetch_.begin(next), std::back_inserter(questions));
    fetches_.emplace(next, open_fetch{last_fetch_});
  }
  // `take` has dropped the offers of a large result while this height was not needed. We ask
  // these peers to repeat them.
  for (const auto peer : std::exchange(fetches_.at(height).postponed, {}))
    questions.push_back({peer, {height, digest_only}});
  return questions;
}

std::vector<question> fetch_window::retry() {
  std::vector<question> questions;
  for (auto& [height, open] : fetches_)
    // A result that is known to be large waits until `begin` is called for its height.
    if (open.postponed.empty())
      std::ranges::copy(open.fetch.retry(), std::back_inserter(questions));
  return questions;
}

std::vector<question> fetch_window::take(node_index sender, const fetched_execution& reply) {
  const auto at = fetches_.find(reply.height);
  if (at == fetches_.end()) return {};
  if (reply.height == height_ || reply.total_bytes <= max_early_bytes)
    return at->second.fetch.take(sender, reply);
  at->second.postponed.insert(sender);
  return {};
}

std::optional<execution> fetch_window::found() {
  if (!under_way()) return std::nullopt;
  auto& fetch = fetches_.at(height_).fetch;
  auto whole = fetch.found();
  if (!whole) return whole;
  was_large_ = whole->receipts.size() + whole->changes.size() > max_early_parts;
  last_fetch_ = std::move(fetch);
  fetches_.erase(height_);
  height_ = 0;
  return whole;
}

} // namespace tallymesh::contract_executor
