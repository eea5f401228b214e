#include "actors/machines/mempool/lane.hpp"

#include "actors/machines/quotas/budget.hpp"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

namespace tallymesh::mempool {

namespace {

/// Announced tips above our own that are remembered for each peer.
constexpr std::size_t claims_ahead = 8;

} // namespace

lane_tip parent_of(const batch_header& header) {
  return {header.tip.lane, header.tip.seq - 1, header.parent};
}

signed_item item_of(const batch_header& header) {
  return {item_kind::batch, header.tip.lane, header.tip.seq, header.tip.batch,
          header.signed_by};
}

lane::lane(const lane_tip& final_cut, std::size_t nodes, std::uint64_t window)
    : final_tip(final_cut), available(final_cut), peers(nodes), highest_stored(final_cut.seq),
      window_(window) {}

const batch_header* lane::at(std::uint64_t seq) const {
  if (seq <= final_tip.seq || seq - final_tip.seq > chain.size()) return nullptr;
  return &chain[seq - final_tip.seq - 1];
}

bool lane::links(const lane_tip& target) const {
  if (target == final_tip) return true;
  const auto here = at(target.seq);
  return here && here->tip == target;
}

const batch_header* lane::stored(const lane_tip& target) const {
  if (const auto here = at(target.seq); here && here->tip == target) return here;
  const auto there = off_chain.find(target.seq);
  if (there == off_chain.end()) return nullptr;
  for (const auto& each : there->second)
    if (each.tip == target) return &each;
  return nullptr;
}

const batch_header* lane::rival(const lane_tip& target) const {
  if (const auto here = at(target.seq); here && here->tip != target) return here;
  if (const auto there = off_chain.find(target.seq); there != off_chain.end())
    for (const auto& each : there->second)
      if (each.tip != target) return &each;
  const auto waiting = buffered.find(target.seq);
  return waiting != buffered.end() && waiting->second.header.tip != target
             ? &waiting->second.header
             : nullptr;
}

std::uint64_t lane::first_fork() const {
  return forks.empty() ? std::numeric_limits<std::uint64_t>::max() : forks.begin()->first;
}

bool lane::in_window(std::uint64_t seq) const {
  return seq > final_tip.seq && seq <= final_tip.seq + window_;
}

lane_tip lane::announced_tip() const {
  if (first_fork() > tip().seq) return tip();
  const auto below = at(first_fork() - 1);
  return below ? below->tip : final_tip;
}

bool lane::has_work() const {
  return available.seq > final_tip.seq || (!chain.empty() && first_fork() > final_tip.seq + 1);
}

bool lane::worth_verifying(const sealed_batch& batch) const {
  const auto here = batch.tip();
  if (rival(here) && !forks.contains(here.seq)) return true;
  // This number has its one buffered batch. We want only that same batch again, and only if its
  // body was dropped.
  if (const auto waiting = buffered.find(here.seq); waiting != buffered.end()) {
    const auto& [header, body] = waiting->second;
    return !body && header.tip == here && header.signed_by == batch.signed_by;
  }
  if (here.seq <= tip().seq || !in_window(here.seq)) return false;
  // With another parent than the tip it is on another branch, but alone it proves no fork.
  return here.seq > tip().seq + 1 || batch.content.parent == tip().batch;
}

bool lane::has_room_for(const batch_header& header) const {
  auto weight = weight_of(header), size = header.size_bytes;
  for (const auto& each : chain) {
    weight += weight_of(each);
    size += each.size_bytes;
  }
  if (weight > limits.max_weight || size > limits.max_bytes) return false; // S32.3
  const bool fits_window =
      weight <= limits.window_weight && size <= limits.window_bytes; // S32.1
  const auto count = chain.size() + 1;
  if (fits_window && count <= limits.batches // S32.2
      && size + count * quotas::batch_overhead_bytes <= limits.budget_bytes)
    return true;
  const auto has_it = [&](const claims& peer) { return peer.latest.seq >= header.tip.seq; };
  return std::cmp_greater_equal(std::ranges::count_if(peers, has_it),
                                limits.witnesses); // S32.3
}

bool lane::is_throttled() const {
  const auto next = buffered.find(tip().seq + 1);
  return next != buffered.end() && !has_room_for(next->second.header);
}

// --- storing

void lane::note_stored(const batch_ptr& batch, batches& to_persist) {
  to_persist.push_back(batch);
  highest_stored = std::max(highest_stored, batch->content.seq);
  availability_changed = batches_changed = true;
}

void lane::append(const batch_ptr& batch, batches& to_persist) {
  note_stored(batch, to_persist);
  chain.push_back(batch->header());
  announce = true;
}

void lane::store_certified(const batch_ptr& batch, batches& to_persist) {
  note_stored(batch, to_persist);
  off_chain[batch->content.seq].push_back(batch->header());
}

void lane::recover(const batch_header& header) {
  if (header.tip.seq <= final_tip.seq || stored(header.tip)) return;
  off_chain[header.tip.seq].push_back(header);
  highest_stored = std::max(highest_stored, header.tip.seq);
}

void lane::recover_forks() {
  // A number has forked if it has a batch off the chain and one in it, or two off the chain.
  for (const auto& [seq, rivals] : off_chain) {
    const auto here = at(seq);
    if (!here && rivals.size() < 2) continue;
    forks.emplace(seq,
                  evidence{item_of(rivals.front()), item_of(here ? *here : rivals.back())});
  }
}

void lane::buffer(const batch_ptr& batch) {
  const auto here = batch->tip();
  if (here.seq <= tip().seq || !in_window(here.seq)) return;
  auto& slot =
      buffered.try_emplace(here.seq, buffered_batch{batch->header(), nullptr}).first->second;
  if (slot.body || slot.header.tip != here) return;
  slot.body = batch;
  buffered_bytes += slot.header.size_bytes;
}

/// Frees memory. It drops the body with the highest number, because that one is needed last.
/// The header stays, so that the batch can be fetched again. Some batch must have a body.
void lane::drop_last_body() {
  const auto last = std::find_if(buffered.rbegin(), buffered.rend(),
                                 [](const auto& each) { return each.second.body != nullptr; });
  last->second.body.reset();
  buffered_bytes -= last->second.header.size_bytes;
}

void lane::drop_buffered(std::uint64_t through_seq) {
  while (!buffered.empty() && buffered.begin()->first <= through_seq) {
    const auto& first = buffered.begin()->second;
    if (first.body) buffered_bytes -= first.header.size_bytes;
    buffered.erase(buffered.begin());
  }
}

// --- the chain and its branches

/// The batch in `off_chain` whose parent is the tip. If a fork has left several, the one with
/// the longest stored branch.
std::optional<batch_header> lane::next_off_chain() const {
  const auto last = tip();
  const auto candidates = off_chain.find(last.seq + 1);
  if (candidates == off_chain.end()) return std::nullopt;
  std::vector<batch_header> followers;
  for (const auto& each : candidates->second)
    if (each.parent == last.batch) followers.push_back(each);
  if (followers.empty()) return std::nullopt;
  if (followers.size() == 1) return followers.front();
  std::sort(followers.begin(), followers.end(),
            [](const auto& a, const auto& b) { return a.tip < b.tip; });
  // Measures each branch by walking up one number at a time. `level` has the digests of the
  // follower's descendants with that number. Among branches of equal length, the lowest digest
  // wins.
  std::size_t best = 0, max_length = 0;
  for (std::size_t i = 0; i < followers.size(); ++i) {
    std::set<digest> level{followers[i].tip.batch};
    std::size_t length = 0;
    for (auto seq = last.seq + 2; !level.empty(); ++seq, ++length) {
      std::set<digest> next;
      if (const auto above = off_chain.find(seq); above != off_chain.end())
        for (const auto& each : above->second)
          if (level.contains(each.parent)) next.insert(each.tip.batch);
      level = std::move(next);
    }
    if (length > max_length) {
      max_length = length;
      best = i;
    }
  }
  return followers[best];
}

void lane::take_off_chain(const lane_tip& target) {
  const auto same_seq = off_chain.find(target.seq);
  std::erase_if(same_seq->second, [&](const auto& each) { return each.tip == target; });
  if (same_seq->second.empty()) off_chain.erase(same_seq);
}

/// Removes batches that do not descend from the final tip. They can never become final, so they
/// must not count as rivals.
void lane::prune_off_chain() {
  std::set<digest> dead;
  auto seq = final_tip.seq;
  // The loop ends at the first gap, because above it we do not know what a batch descends from.
  for (auto same_seq = off_chain.begin();
       same_seq != off_chain.end() && same_seq->first == seq + 1; ++same_seq) {
    const bool first = seq == final_tip.seq;
    ++seq;
    std::set<digest> removed;
    std::erase_if(same_seq->second, [&](const batch_header& header) {
      const bool dies = first ? header.parent != final_tip.batch : dead.contains(header.parent);
      if (dies) removed.insert(header.tip.batch);
      return dies;
    });
    dead = std::move(removed);
  }
  std::erase_if(off_chain, [](const auto& same_seq) { return same_seq.second.empty(); });
}

/// Adds the next batch to `chain`, if it is here. A stored one comes before a buffered one.
bool lane::extend_once(batches& to_persist) {
  if (const auto next = next_off_chain()) {
    take_off_chain(next->tip);
    chain.push_back(*next);
    availability_changed = announce = batches_changed = true;
    return true;
  }
  const auto last = tip();
  const auto waiting = buffered.find(last.seq + 1);
  if (waiting == buffered.end()) return false;
  if (waiting->second.header.parent != last.batch) {
    drop_buffered(last.seq + 1); // on another branch; the batches after it follow one by one
    ++dropped;
    return false;
  }
  if (!waiting->second.body || !has_room_for(waiting->second.header)) return false;
  append(waiting->second.body, to_persist);
  drop_buffered(last.seq + 1);
  return true;
}

void lane::extend(batches& to_persist) {
  while (extend_once(to_persist)) {
  }
  if (const auto target = std::exchange(certified_tip_, std::nullopt))
    follow(*target, to_persist);
  drop_buffered(tip().seq);
}

/// Moves the batches above `to_seq` from `chain` to `off_chain`. Peers have announced them and
/// not the batches that will replace them, so their support ends at `to_seq`, too.
void lane::cut_back(std::uint64_t to_seq) {
  while (!chain.empty() && chain.back().tip.seq > to_seq) {
    off_chain[chain.back().tip.seq].push_back(chain.back());
    chain.pop_back();
  }
  for (auto& each : peers)
    each.supports = std::min(each.supports, to_seq);
}

void lane::follow(const lane_tip& target, batches& to_persist) {
  if (target.seq <= final_tip.seq || links(target)) return;
  std::vector<batch_header> path;
  auto ancestor = target;
  while (!links(ancestor)) {
    if (ancestor.seq <= final_tip.seq) return; // does not descend from the final tip
    const auto here = stored(ancestor);
    if (!here) {
      certified_tip_ = target;
      return;
    }
    path.push_back(*here);
    ancestor = parent_of(*here);
  }
  cut_back(ancestor.seq);
  for (auto each = path.rbegin(); each != path.rend(); ++each) {
    take_off_chain(each->tip);
    chain.push_back(*each);
  }
  availability_changed = announce = batches_changed = true;
  while (extend_once(to_persist)) {
  }
}

void lane::finalize(const lane_tip& to, batches& to_persist) {
  if (to.seq <= final_tip.seq) return;
  if (links(to)) {
    while (!chain.empty() && chain.front().tip.seq <= to.seq)
      chain.pop_front();
  } else {
    // Another branch became final, or this node lacks batches.
    cut_back(final_tip.seq);
    announce = true;
  }
  final_tip = to;
  highest_stored = std::max(highest_stored, to.seq);
  off_chain.erase(off_chain.begin(), off_chain.upper_bound(to.seq));
  prune_off_chain();
  if (first_fork() <= to.seq) announce = true; // what lies above the fork was not announced
  forks.erase(forks.begin(), forks.upper_bound(to.seq));
  if (certified_tip_ && certified_tip_->seq <= to.seq) certified_tip_.reset();
  drop_buffered(to.seq);
  extend(to_persist);
  availability_changed = batches_changed = true;
}

bool lane::add_fork(const evidence& evidence) {
  if (!forks.emplace(evidence.first.position, evidence).second) return false;
  availability_changed = announce = true;
  return true;
}

// --- announcements

void lane::add_claim(node_index peer, const lane_tip& claimed) {
  peers[peer].latest = claimed;
  if (in_window(claimed.seq)) highest_claim = std::max(highest_claim, claimed.seq);
}

/// A peer that is always a little ahead would never count if we kept only its latest tip. So we
/// keep several. The lowest ones stay when the list is full, because we reach those first.
void lane::add_ahead(node_index peer, const lane_tip& claimed) {
  auto& ahead = peers[peer].ahead;
  if (!ahead.empty() && ahead.back() == claimed) return;
  // The peer's tip has moved back, or to another branch. So its earlier announcements no longer
  // hold, and the list must stay ascending.
  if (!ahead.empty() && ahead.back().seq >= claimed.seq) ahead.clear();
  if (ahead.size() < claims_ahead)
    ahead.push_back(claimed);
  else
    ahead.back() = claimed;
}

void lane::add_support(node_index peer, const lane_tip& claimed) {
  auto& supports = peers[peer].supports;
  if (claimed.seq <= supports) return;
  supports = claimed.seq;
  availability_changed = true;
}

/// First counts the announcements in `ahead` that our chain has reached since. Then each voter
/// supports the chain up to some number, and the highest number with a quorum is available.
void lane::update_available(node_index self, const validator_set& nodes) {
  const auto last = tip();
  std::vector<std::uint64_t> supports;
  for (const auto i : nodes.voters) {
    auto& peer = peers[i];
    const auto beyond = std::find_if(peer.ahead.begin(), peer.ahead.end(),
                                     [&](const lane_tip& x) { return x.seq > last.seq; });
    for (auto each = peer.ahead.begin(); each != beyond; ++each)
      if (links(*each)) peer.supports = std::max(peer.supports, each->seq);
    peer.ahead.erase(peer.ahead.begin(), beyond);
    if (links(peer.latest)) peer.supports = std::max(peer.supports, peer.latest.seq);
    supports.push_back(i == self ? last.seq : peer.supports);
  }
  const auto last_of_quorum = supports.begin() + (nodes.quorum() - 1);
  std::nth_element(supports.begin(), last_of_quorum, supports.end(), std::greater<>());
  auto top = *last_of_quorum;
  // S1: no branch of a fork may ever reach a quorum, so batches from the fork on are no work.
  // If a block names one anyway, it is stored once the block is certified.
  top = std::min(top, first_fork() - 1);
  const auto here = at(top);
  available = here ? here->tip : final_tip;
}

} // namespace tallymesh::mempool
