#include "actors/machines/history/download.hpp"

#include <algorithm>

namespace tallymesh::history {

/// How long a peer is avoided if it lacks an item, and if it is silent or sends false data. Its
/// pause doubles each time, until it sends a valid copy.
static constexpr std::int64_t unable_pause_ms = 500, failed_pause_ms = 30'000,
                              max_pause_ms = 120'000;

static std::uint64_t part_bytes(std::uint64_t total_bytes, std::uint64_t offset) {
  return std::min<std::uint64_t>(total_bytes - offset, limits::max_execution_part_bytes);
}

void download::set_sources(const std::set<node_index>& peers, std::size_t witnesses) {
  sources_ = peers;
  witnesses_ = witnesses;
  std::erase_if(transfers_, [&](const auto& each) {
    return !each.second.is_complete() && !peers.contains(each.second.source);
  });
}

void download::begin(history_item first, std::uint64_t count, std::size_t window) {
  next_ = first;
  left_ = count;
  window_ = window;
  transfers_.clear();
  lacking_.clear();
  unable_.clear();
}

void download::avoid(node_index peer, std::int64_t min_pause_ms, std::int64_t now_ms) {
  auto& state = peers_[peer];
  state.pause_ms = std::clamp(2 * state.pause_ms, min_pause_ms, max_pause_ms);
  state.avoided_until_ms = now_ms + state.pause_ms;
  state.has_failed = min_pause_ms == failed_pause_ms;
  std::erase_if(transfers_, [&](const auto& each) {
    return each.second.source == peer && !each.second.is_complete();
  });
}

bool download::may_ask(node_index peer, bool is_next, std::int64_t now_ms) {
  const auto& state = peers_[peer];
  if (is_next && lacking_.contains(peer)) return false;
  // If the next item lacks content, we may need an answer from every voter (S41.5). So a peer
  // that pauses only because it has lacked earlier items is asked at once. Otherwise each item
  // with erased content would wait for the end of these pauses.
  const bool is_awaited = is_next && !lacking_.empty() && !unable_.contains(peer);
  return state.avoided_until_ms <= now_ms || (is_awaited && !state.has_failed);
}

/// Chooses the peer whose answers have taken the least time in total. Each peer thus gets the
/// same time, so a slow one gets few requests. A request is charged in advance with the time of
/// the peer's last answer, or the whole window would go to one peer; `take` corrects this.
std::optional<node_index> download::choose(bool is_next, std::int64_t now_ms) {
  std::optional<node_index> best;
  for (const auto peer : sources_)
    if (may_ask(peer, is_next, now_ms)
        && (!best || peers_[peer].busy_ms < peers_[*best].busy_ms))
      best = peer;
  if (!best) return best;
  auto& chosen = peers_[*best];
  // A peer that was paused or down has used less time. It must not get all requests on its
  // return.
  for (auto& [peer, state] : peers_)
    state.busy_ms = std::max(state.busy_ms, chosen.busy_ms);
  chosen.busy_ms += chosen.last_ms;
  return best;
}

std::vector<request> download::poll(std::int64_t now_ms) {
  std::set<node_index> silent;
  for (const auto& [number, each] : transfers_)
    // A request can wait at the peer behind our others, so each answer restarts its timeout.
    if (each.asked_ms
        && std::max(*each.asked_ms, peers_[each.source].heard_ms) + timeout_ms <= now_ms)
      silent.insert(each.source);
  for (const auto peer : silent)
    avoid(peer, failed_pause_ms, now_ms);
  std::vector<request> due;
  for (std::uint64_t i = 0; i < std::min<std::uint64_t>(left_, window_); ++i) {
    const history_item item{next_.type, next_.height, next_.number + i};
    auto at = transfers_.find(item.number);
    if (at == transfers_.end()) {
      const auto source = choose(/*is_next=*/i == 0, now_ms);
      if (!source) continue;
      at = transfers_.emplace(item.number, transfer{*source}).first;
    }
    auto& each = at->second;
    // Only the next item can grow beyond one part, which bounds the memory.
    if (each.asked_ms || each.is_complete() || (i > 0 && !each.content.empty())) continue;
    each.asked_ms = now_ms;
    due.push_back({each.source, {item, each.content.size()}});
  }
  return due;
}

void download::take(node_index sender, fetched_history answer, std::int64_t now_ms) {
  const auto at = transfers_.find(answer.item.number);
  if (at == transfers_.end() || answer.item.type != next_.type
      || answer.item.height != next_.height)
    return;
  auto& current = at->second;
  if (current.source != sender || !current.asked_ms) return;
  // A length of 0 means that the peer cannot send the item.
  if (at->first == next_.number && answer.total_bytes > 0) unable_.erase(sender);
  if (at->first == next_.number && answer.total_bytes == 0) {
    unable_.insert(sender);
    // If the peer was asked during its pause (see `may_ask`), the pause does not grow.
    if (peers_[sender].avoided_until_ms > now_ms) {
      transfers_.erase(at);
      return;
    }
  }
  if (answer.total_bytes == 0) return avoid(sender, unable_pause_ms, now_ms);
  if (answer.offset != current.content.size()) return;
  if (current.content.empty()) current.total_bytes = answer.total_bytes;
  // The length can change because an honest peer has erased something between two parts. So its
  // pause is short, and it is not reported as faulty. `has_failed` keeps `may_ask` from asking
  // it again during this pause.
  if (answer.total_bytes != current.total_bytes) {
    avoid(sender, unable_pause_ms, now_ms);
    peers_[sender].has_failed = true;
    return;
  }
  // We accept only full parts, because a faulty node could send one byte at a time.
  if (answer.part.size() != part_bytes(current.total_bytes, answer.offset)) {
    faulty_.insert(sender);
    return avoid(sender, failed_pause_ms, now_ms);
  }
  auto& peer = peers_[sender];
  peer.heard_ms = now_ms;
  // For blocks, the peer chooses how many it sends, and whether it adds their finalization. A
  // faulty one could answer quickly with little, and so get all requests. So each answer with
  // blocks counts as at least 500 ms.
  const std::int64_t min_ms = next_.type == history_item::kind::chunk ? 1 : 500;
  const auto taken_ms = std::max(now_ms - *current.asked_ms, min_ms);
  current.asked_ms.reset();
  // `choose` has charged `last_ms` in advance, but only for the first part of an item.
  peer.busy_ms += taken_ms - (current.content.empty() ? peer.last_ms : 0);
  peer.last_ms = taken_ms;
  current.content.insert(current.content.end(), answer.part.begin(), answer.part.end());
}

bool download::is_receiving() const {
  const auto at = transfers_.find(next_.number);
  return at != transfers_.end() && !at->second.content.empty();
}

bool download::have_all_answered() const {
  return !lacking_.empty() && !voters_.empty()
         && std::ranges::all_of(voters_, [&](node_index each) {
              return lacking_.contains(each) || unable_.contains(each);
            });
}

bool download::finish_item() {
  lacking_.clear();
  unable_.clear();
  ++next_.number;
  --left_;
  return true;
}

bool download::advance(const std::function<copy_state(bytes_view)>& verify, std::int64_t now_ms,
                       const std::function<bool()>& is_ordered) {
  // S41.5: after a mesh has grown, too few voters may have the item to provide the witnesses.
  // The copies so far are then enough if all voters have answered, and the chain explains what
  // is missing.
  const auto is_best_copy = [&] { return is_ordered && have_all_answered() && is_ordered(); };
  const auto at = transfers_.find(next_.number);
  if (at == transfers_.end() || !at->second.is_complete()) {
    if (!is_best_copy()) return false;
    transfers_.erase(next_.number);
    return finish_item();
  }
  const auto copy = std::move(transfers_.extract(at).mapped());
  const auto quality = verify(copy.content);
  if (quality == copy_state::invalid) {
    faulty_.insert(copy.source);
    avoid(copy.source, failed_pause_ms, now_ms);
    return false;
  }
  peers_[copy.source].pause_ms = 0;
  if (lacking_.empty()) unable_.clear(); // only answers from now on count
  lacking_.insert(copy.source);
  if (quality == copy_state::lacks_content && lacking_.size() < witnesses_) // S40.4
    return is_best_copy() && finish_item();
  return finish_item();
}

fetched_history part_of(const fetch_history& asked, bytes_view encoded) {
  const auto offset = std::min<std::uint64_t>(asked.offset, encoded.size());
  return {asked.item, encoded.size(), offset,
          to_bytes(encoded.subspan(offset, part_bytes(encoded.size(), offset)))};
}

} // namespace tallymesh::history
