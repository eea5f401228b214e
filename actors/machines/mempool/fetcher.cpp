#include "actors/machines/mempool/fetcher.hpp"

#include <algorithm>

namespace tallymesh::mempool {

namespace {

/// Requests to one peer that are not answered yet, and requests in one rate window. A peer
/// serves twice as many (machine.cpp), because its windows start at other times than ours.
constexpr std::size_t unanswered_requests = 8;
constexpr std::size_t requests_per_window = 32;
/// A peer that announces batches but does not deliver them is asked this often. Then its
/// announcements are ignored: for `announce_ms` at first, in the end for 16 times as long.
constexpr std::size_t requests_per_claim = 4;
constexpr std::int64_t max_pause_factor = 16;

} // namespace

bool fetcher::request::unanswered(std::int64_t now_ms) const {
  return to && due_ms > now_ms && due_ms != never;
}

void fetcher::request::resume(std::int64_t now_ms) {
  if (due_ms == never)
    *this = {.after_seq = after_seq, .certified = certified, .due_ms = now_ms};
}

fetcher::fetcher(const options& configuration)
    : options_(configuration), lanes_(configuration.nodes.lanes) {
  for (const auto voter : configuration.nodes.voters)
    lanes_[voter].peers.resize(configuration.nodes.lanes);
}

void fetcher::peer_up(node_index peer, std::int64_t now_ms) {
  for (auto& each : lanes_)
    if (peer < each.peers.size()) each.peers[peer] = {};
  resume_all(now_ms);
}

void fetcher::peer_down(node_index peer, std::int64_t now_ms) {
  for (auto& [newest, each] : requests_)
    if (each.to == peer && each.due_ms != never) each.due_ms = now_ms;
}

/// Revives the requests that this peer can probably answer: for `claimed` and for lower
/// numbers. Not those for another batch with the number of `claimed`, because the peer is on
/// the other branch.
void fetcher::announced(node_index peer, const lane_tip& claimed, std::int64_t now_ms) {
  if (!should_retry(lanes_[claimed.lane].peers[peer], now_ms)) return;
  const auto end = requests_.lower_bound({claimed.lane, claimed.seq, {}});
  for (auto each = requests_.lower_bound({claimed.lane, 0, {}}); each != end; ++each)
    each->second.resume(now_ms);
  if (const auto same = requests_.find(claimed); same != requests_.end())
    same->second.resume(now_ms);
}

/// Only in the first round. If too few peers have the batch, we would otherwise fetch it from
/// them again and again without a pause.
void fetcher::ask_another(node_index peer, const lane_tip& newest, std::int64_t now_ms) {
  const auto open = requests_.find(newest);
  if (open != requests_.end() && open->second.to == peer
      && open->second.attempts <= options_.nodes.size)
    open->second.due_ms = now_ms;
}

void fetcher::resume_all(std::int64_t now_ms) {
  for (auto& [newest, each] : requests_)
    each.resume(now_ms);
}

/// Gives the peer another chance, unless it has had one lately. A faulty peer can repeat a
/// false announcement for free, so the pause between two chances grows. It has a limit, because
/// the peer may be honest and only slow.
bool fetcher::should_retry(reliability& peer, std::int64_t now_ms) const {
  if (now_ms < peer.ignored_until_ms) return false;
  peer.failures = 0;
  peer.pause_ms = std::clamp(2 * peer.pause_ms, options_.announce_ms,
                             max_pause_factor * options_.announce_ms);
  peer.ignored_until_ms = now_ms + peer.pause_ms;
  return true;
}

void fetcher::forgive(node_index lane, node_index peer, std::int64_t now_ms) {
  auto& peer_record = lanes_[lane].peers[peer];
  if (peer_record.failures >= requests_per_claim) should_retry(peer_record, now_ms);
}

std::int64_t fetcher::ignored_until_ms(node_index lane, node_index peer) const {
  return lanes_[lane].peers[peer].ignored_until_ms;
}

const fetcher::request* fetcher::find(const lane_tip& newest) const {
  const auto at = requests_.find(newest);
  return at == requests_.end() ? nullptr : &at->second;
}

// --- what is missing

/// Adds the gaps of the cuts that consensus waits for. For a proposal, batches that are
/// buffered with their bodies are not requested again, so the request begins below them.
void fetcher::add_for_cuts(const view& now, needs& out) {
  for (const auto& gap : now.gaps) {
    auto newest = gap.newest;
    const auto& buffered = now.lanes[newest.lane].buffered;
    for (auto here = buffered.find(newest.seq); !gap.certified && here != buffered.end();
         here = buffered.find(newest.seq)) {
      if (here->second.header.tip != newest || !here->second.body) break;
      newest = parent_of(here->second.header);
    }
    if (newest.seq <= gap.after_seq) continue; // all of them are in memory
    auto& entry = out.try_emplace(newest, need{.after_seq = gap.after_seq}).first->second;
    if (!gap.certified) entry.first = gap.leader;
    entry.certified = entry.certified || gap.certified;
    entry.after_seq = std::min(entry.after_seq, gap.after_seq);
  }
}

/// Adds what keeps the first buffered batch from being stored: the batches before it, or its
/// own body. Nothing while the lane has no room, because what arrives could not be stored.
void fetcher::add_for_buffered(const lane& lane, needs& out) {
  if (lane.buffered.empty() || lane.is_throttled()) return;
  const auto tip = lane.tip();
  const auto& [seq, first] = *lane.buffered.begin();
  if (seq > tip.seq + 1) {
    out.try_emplace(parent_of(first.header), need{.after_seq = tip.seq, .for_buffered = true});
    return;
  }
  // The first batch is the next one, but its body was dropped. Peers answer from the newest
  // batch down, so ask for as many as fit into one answer.
  auto newest = first.header;
  auto size = newest.size_bytes;
  for (auto each = std::next(lane.buffered.begin()); each != lane.buffered.end(); ++each) {
    const auto& next = each->second;
    size += next.header.size_bytes;
    if (next.body || parent_of(next.header) != newest.tip || size > limits::max_frame_bytes / 2)
      break;
    newest = next.header;
  }
  out.try_emplace(newest.tip, need{.after_seq = tip.seq, .for_buffered = true});
}

fetcher::needs fetcher::missing_batches(const view& now) const {
  needs out;
  add_for_cuts(now, out);
  for (const auto& lane : now.lanes)
    add_for_buffered(lane, out);
  if (!options_.nodes.votes(options_.self)) return out;
  // Our own lane has a stored batch above a gap, and this node creates no batch until the gap
  // is closed. So these batches are requested like certified ones, without giving up.
  const auto& local_lane = now.lanes[options_.self];
  if (local_lane.tip().seq < local_lane.highest_stored && !local_lane.off_chain.empty())
    out.try_emplace(parent_of(local_lane.off_chain.begin()->second.front()),
                    need{.after_seq = local_lane.tip().seq, .certified = true});
  return out;
}

/// Peers have announced batches that do not arrive. Requests them from one peer after the
/// other, from each what it has announced.
void fetcher::choose_announced(const view& now, node_index index, needs& out) {
  const auto& lane = now.lanes[index];
  auto& lane_state = lanes_[index];
  const auto tip = lane.tip();
  const auto requested = std::exchange(lane_state.requested, std::nullopt);
  std::vector<std::pair<node_index, lane_tip>> offers;
  bool behind = false;
  if (lane.highest_claim > tip.seq && !lane.is_throttled()) {
    // When the lane has grown, peers that failed to deliver may have the next batches.
    if (lane_state.counted_at != tip.seq) {
      lane_state.counted_at = tip.seq;
      std::fill(lane_state.peers.begin(), lane_state.peers.end(), reliability{});
    }
    for (std::size_t i = 0; i < lane.peers.size(); ++i) {
      const auto& ahead = lane.peers[i].ahead;
      const auto best = std::find_if(ahead.rbegin(), ahead.rend(), [&](const lane_tip& x) {
        return x.seq > tip.seq && lane.in_window(x.seq);
      });
      if (!now.up[i] || best == ahead.rend()) continue;
      behind = true;
      // If a cut needs the same batch, it is requested for the cut, and may be given up. This
      // must not stop requests for what other peers have announced.
      if (lane_state.peers[i].failures < requests_per_claim && !out.contains(*best))
        offers.emplace_back(static_cast<node_index>(i), *best);
    }
  }
  if (!behind) {
    lane_state.behind_at.reset();
  } else if (lane_state.behind_at != tip.seq) {
    lane_state.behind_at = tip.seq;
    lane_state.behind_since_ms = now.now_ms;
  }
  // S1.8: without a link to the owner, it is useless to wait for its own message.
  const bool may_arrive = now.up[index] || index == options_.self;
  const auto earliest_ms = lane_state.behind_since_ms + (may_arrive ? options_.retry_ms : 0);
  const auto choose = [&](const lane_tip& newest, node_index peer) {
    const need announced_by_peer{
        .after_seq = tip.seq, .only = peer, .earliest_ms = earliest_ms};
    if (out.try_emplace(newest, announced_by_peer).second) lane_state.requested = newest;
  };
  // An unanswered request stays, even if the peer has announced something else since.
  if (const auto* open = requested && requested->seq > tip.seq ? find(*requested) : nullptr;
      open && open->unanswered(now.now_ms))
    return choose(*requested, *open->to);
  if (offers.empty()) return;
  // The peers take turns. `offers` is in the order of their numbers, so we take the first one
  // after the peer that has failed last, or the very first if there is none after it.
  const auto next = std::find_if(offers.begin(), offers.end(),
                                 [&](const auto& x) { return x.first > lane_state.last_peer; });
  const auto& [peer, offered] = next == offers.end() ? offers.front() : *next;
  choose(offered, peer);
}

// --- whom to ask, and when

/// Peers that probably have the batch come first. Nodes start at different peers.
std::optional<node_index> fetcher::choose_peer(const view& now, const lane_tip& newest,
                                               const request& pending, const need& why) const {
  const auto free = [&](node_index i) {
    return now.up[i] && unanswered_[i] < unanswered_requests
           && (sent_[i].over(now.now_ms) || sent_[i].requests < requests_per_window);
  };
  if (why.only) return free(*why.only) ? why.only : std::nullopt;
  // S1.8: otherwise faulty peers could make an honest leader seem slow (S13.3).
  if (why.first && pending.attempts == 0 && free(*why.first)) return why.first;
  // S31.6: if all subscribers asked the owner, it would upload a copy for each of them.
  if (now.source && pending.attempts == 0 && free(*now.source)) return now.source;
  const auto& lane = now.lanes[newest.lane];
  const std::size_t n = now.up.size(), first = (options_.self + newest.seq) % n;
  std::vector<node_index> order;
  for (const bool must_have : {true, false})
    for (std::size_t k = 0; k < n; ++k) {
      const auto i = static_cast<node_index>((first + k) % n);
      if (!now.up[i] || i == options_.self) continue;
      const bool has =
          (i == newest.lane && !now.source)
          || (i < lane.peers.size()
              && std::max(lane.peers[i].supports, lane.peers[i].latest.seq) >= newest.seq);
      if (has == must_have) order.push_back(i);
    }
  // Each attempt begins one place further in this order, so that all peers are asked in the
  // end.
  for (std::size_t k = 0; k < order.size(); ++k)
    if (const auto i = order[(pending.attempts + k) % order.size()]; free(i)) return i;
  return std::nullopt;
}

/// When to send a new request. If the owner is connected, its own message is probably on its
/// way, and a request would transfer the batch twice. So we wait a little, unless the next
/// batch is stored already, or the wait for an announced batch is in `earliest_ms`.
std::int64_t fetcher::first_due(const view& now, const lane_tip& newest,
                                const need& why) const {
  const auto& off_chain = now.lanes[newest.lane].off_chain;
  const auto after = off_chain.find(newest.seq + 1);
  const bool has_child =
      after != off_chain.end()
      && std::any_of(after->second.begin(), after->second.end(),
                     [&](const auto& x) { return x.parent == newest.batch; });
  const bool may_arrive = !has_child && !why.only && now.up[newest.lane];
  return std::max(why.earliest_ms, now.now_ms + (may_arrive ? options_.retry_ms / 10 : 0));
}

/// Ends the requests for announced batches that have timed out, and counts them against their
/// peers. `choose_announced` then goes on with the next peer.
void fetcher::count_failures(std::int64_t now_ms) {
  for (auto& each : lanes_) {
    if (!each.requested) continue;
    const auto open = requests_.find(*each.requested);
    if (open == requests_.end() || !open->second.to || open->second.due_ms > now_ms) continue;
    each.last_peer = *open->second.to;
    // The request may have been made for a cut, to a voter of a later epoch.
    if (each.last_peer < each.peers.size()) ++each.peers[each.last_peer].failures;
    requests_.erase(open);
  }
}

fetcher::result fetcher::run(const view& now) {
  count_failures(now.now_ms);
  auto missing = missing_batches(now);
  std::vector<bool> catching_up(lanes_.size());
  for (const auto& each : now.gaps)
    if (each.certified) catching_up[each.newest.lane] = true;
  for (const auto i : options_.nodes.voters)
    if (catching_up[i])
      lanes_[i].requested.reset(); // the requests for the cut are enough
    else
      choose_announced(now, i, missing);
  std::erase_if(requests_, [&](const auto& each) { return !missing.contains(each.first); });

  sent_.resize(now.up.size());
  unanswered_.assign(now.up.size(), 0);
  for (const auto& [newest, each] : requests_)
    if (each.unanswered(now.now_ms)) ++unanswered_[*each.to];
  peers_busy_ = false;
  result out;
  for (const auto& [newest, why] : missing) {
    auto& tracked =
        requests_.try_emplace(newest, request{.due_ms = first_due(now, newest, why)})
            .first->second;
    if (why.only) tracked.resume(now.now_ms); // given up for a cut that needs it no longer
    if (why.first && tracked.attempts == 0)   // it may have been planned for an announcement
      tracked.due_ms = std::min(tracked.due_ms, first_due(now, newest, why));
    tracked.after_seq = why.after_seq;
    tracked.certified = why.certified;
    // A request for a certified block must never rest. So this revives one that was given up
    // (`due_ms` is `never`) before its block was certified.
    if (why.certified)
      tracked.due_ms = std::min(tracked.due_ms, now.now_ms + options_.retry_ms);
    if (tracked.due_ms <= now.now_ms) send(now, newest, tracked, why, out);
  }
  return out;
}

void fetcher::send(const view& now, const lane_tip& newest, request& pending, const need& why,
                   result& out) {
  // Probably nobody has it: without a certificate, it may not even exist.
  if (!why.certified && pending.attempts > 2u * options_.nodes.size) {
    pending.due_ms = never;
    if (why.for_buffered) out.given_up.push_back(newest.lane);
    return;
  }
  const auto to = choose_peer(now, newest, pending, why);
  if (!to) {
    // The request stays due. If peers are connected, `next_ms` makes us try again after one
    // rate window. Otherwise we try again when a peer comes up.
    peers_busy_ = peers_busy_ || std::find(now.up.begin(), now.up.end(), true) != now.up.end();
    return;
  }
  ++unanswered_[*to];
  sent_[*to].restart_if_over(now.now_ms);
  ++sent_[*to].requests;
  pending.to = to;
  pending.due_ms = now.now_ms + options_.retry_ms;
  ++pending.attempts;
  out.requests.emplace_back(*to, fetch_batches{newest, why.after_seq});
}

std::int64_t fetcher::next_ms(std::int64_t now_ms) const {
  auto next = peers_busy_ ? now_ms + rate_window::length_ms : never;
  for (const auto& [newest, each] : requests_)
    if (each.due_ms > now_ms) next = std::min(next, each.due_ms);
  return next;
}

} // namespace tallymesh::mempool
