#include "actors/history/server.hpp"

#include "actors/machines/history/download.hpp"
#include "actors/runtime/log.hpp"

#include <algorithm>
#include <numeric>

namespace tallymesh::history {

void server::add(node_index peer, const fetch_history& asked) {
  auto& queue = queues_[peer];
  if (queue.size() == 2 * chunk_window) queue.pop_back();
  // A later part goes first: the peer asks for it only if it needs this item next.
  queue.insert(asked.offset > 0 ? queue.begin() : queue.end(), asked);
}

void server::forget(node_index peer) {
  queues_.erase(peer);
  long_items_.erase(peer);
}

std::optional<std::chrono::microseconds> server::wait_time() {
  if (queues_.empty()) return std::nullopt;
  return std::chrono::microseconds(time_us_.wait_us(node::now().monotonic_ms * 1000));
}

/// Reads blocks from `item.number` on, with the path that proves the last one to a peer that
/// knows the root of the log at `item.height`. For the kind `start`, it reads only one block
/// without batches, and the cut before it (S41.6).
result<proven_blocks> server::read_blocks(const history_item& item) const {
  constexpr std::size_t enough_bytes = limits::max_execution_part_bytes / 2;
  const auto& ledger = *context_.ledger;
  const bool has_batches = item.type == history_item::kind::blocks;
  TALLYMESH_TRY(const auto head, ledger.head());
  if (item.number == 0 || item.number > item.height || item.height > head.height)
    return make_error(errc::not_found, "these blocks are not stored");
  TALLYMESH_TRY(auto cut, ledger.catalogue.cut_after(item.number - 1));
  proven_blocks found;
  // Lanes without a batch (`seq` 0) are left out, because the peer refuses such a tip.
  if (!has_batches)
    std::ranges::copy_if(cut, std::back_inserter(found.cut_before), &lane_tip::seq);
  auto height = item.number;
  for (std::size_t size_bytes = 0;; ++height) {
    TALLYMESH_TRY(auto stored, ledger.blocks.at(height));
    TALLYMESH_TRY(const auto result, ledger.blocks.execution_of(height));
    auto& entry =
        found.blocks.emplace_back(proven_blocks::entry{stored.block, encode(result), {}});
    size_bytes += entry.block->body.size() + entry.execution.size();
    if (!has_batches) break;
    for (const auto& tip : stored.block->content.cut) {
      const auto after_seq = tip.lane < cut.size() ? cut[tip.lane].seq : 0;
      TALLYMESH_TRY(const auto lane,
                    context_.batches->descend(tip, after_seq, /*max_bytes=*/SIZE_MAX,
                                              /*max_count=*/SIZE_MAX,
                                              storage::batch_store::contents::sealed));
      for (const auto& each : lane) {
        entry.batches.emplace_back(each->body, each->signed_by);
        size_bytes += entry.batches.back().first.size();
      }
    }
    cut = std::move(stored.full_cut);
    if (stored.finalization && !stored.finalization->votes.empty()) // a recovery has none
      found.finalization = std::move(stored.finalization);
    if (height == item.height || found.blocks.size() == max_proven_blocks
        || size_bytes >= enough_bytes)
      break;
  }
  TALLYMESH_TRY(found.log_path, ledger.log.path(height, item.height));
  return found;
}

result<bytes> server::read(const history_item& item) const {
  if (item.type != history_item::kind::chunk) {
    TALLYMESH_TRY(const auto blocks, read_blocks(item));
    return encode(blocks);
  }
  TALLYMESH_TRY(const auto chunk, checkpoints_.chunk(item.height, item.number));
  return encode(chunk);
}

std::pair<node_index, fetched_history> server::answer_next() {
  auto at = queues_.upper_bound(last_peer_);
  if (at == queues_.end()) at = queues_.begin();
  const auto peer = at->first;
  last_peer_ = peer;
  const auto asked = at->second.front();
  at->second.pop_front();
  if (at->second.empty()) queues_.erase(at);

  const auto began_us = node::processor_us();
  // If the item cannot be read, `encoded` stays empty, which tells the peer that we lack it.
  bytes encoded;
  if (const auto cached = long_items_.find(peer);
      cached != long_items_.end() && cached->second.first == asked.item && asked.offset > 0) {
    encoded = std::move(long_items_.extract(cached).mapped().second);
  } else if (auto found = read(asked.item)) {
    encoded = std::move(*found);
  } else if (found.error().code == errc::not_found || storage::is_archived(found.error())) {
    spdlog::debug("history: nothing for node {}: {}", peer, found.error().context);
  } else {
    node::end_process(found.error(), "history");
  }
  auto answer = part_of(asked, encoded);
  if (answer.offset + answer.part.size() < encoded.size()) {
    long_items_[peer] = {asked.item, std::move(encoded)};
    const auto size_of = [](const auto& each) { return each.second.second.size(); };
    const auto cached_bytes = [&] {
      return std::transform_reduce(long_items_.begin(), long_items_.end(), std::size_t{0},
                                   std::plus(), size_of);
    };
    while (cached_bytes() > 2 * limits::max_history_bytes)
      long_items_.erase(std::ranges::max_element(long_items_, {}, size_of));
  }
  time_us_.charge(node::processor_us() - began_us, node::now().monotonic_ms * 1000);
  return {peer, std::move(answer)};
}

} // namespace tallymesh::history
