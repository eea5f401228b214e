// The part of `machine` by which nodes without a vote follow the chain: each subscribes to one
// voter, its source, which passes on what is final. The rules are S31.5 to S31.7 in
// actors/consensus/MEMBERSHIP.md.
//
// If each voter sent its batches to each observer, its upload would grow with their number. The
// price of a single source is that it can be faulty. It cannot forge anything, but it can
// withhold blocks while its status looks healthy. So the observer compares what the source has
// passed on with the heights that the other voters report, and changes to another if it is
// late.
#include "actors/machines/consensus/machine.hpp"

#include <algorithm>

namespace tallymesh::consensus {

namespace {

constexpr std::size_t max_passed_blocks = 256; // in one range, as in S17.2
constexpr std::size_t max_waiting_heads = 256; // of heights that are not executed here
constexpr block_height max_source_lag = 256;   // S31.7
constexpr block_height max_head_distance = 16; // S10.5

} // namespace

// --- S31.5: the source

void machine::set_subscription(node_index peer, bool subscribes) {
  subscribes &= settings_.nodes.votes(self()) && !settings_.nodes.votes(peer);
  if (subscribes == (std::ranges::count(subscribers_, peer) > 0)) return;
  if (subscribes) {
    auto& allowed_ms = peers_[peer].next_subscription_ms;
    if (now_.monotonic_ms < allowed_ms) return; // its next status repeats the request
    allowed_ms = now_.monotonic_ms + settings_.delta_ms;
    subscribers_.push_back(peer);
  } else {
    std::erase(subscribers_, peer);
  }
  emit(subscriptions_changed{source(), subscribers_});
  if (!subscribes) return;
  // We send the newest final block and head, so that the subscriber sees what it has missed.
  if (const auto* newest = last_finalization_ ? find_block(last_finalization_->block) : nullptr)
    emit(send{peer, fetched_range{{newest->block}, *last_finalization_}});
  if (head_) emit(send{peer, head_message{*head_}});
}

/// Sends delivered blocks to the subscribers. These accept only a range that ends with a
/// finalization. So a block that comes without a finalization or a proof waits in `unproven_`
/// for a descendant that has one.
void machine::pass_on(const deliver& delivered) {
  if (unproven_.size() >= max_passed_blocks) unproven_.erase(unproven_.begin());
  if (delivered.proof)
    std::ranges::copy(delivered.proof->blocks, std::back_inserter(unproven_));
  else
    unproven_.push_back(delivered.block);
  if (!delivered.proof && !delivered.finalization) return;
  const auto& proof = delivered.proof ? delivered.proof->finalization : *delivered.finalization;
  auto blocks = std::exchange(unproven_, {});
  if (!subscribers_.empty())
    emit(multicast{subscribers_, fetched_range{std::move(blocks), proof}});
}

// --- S31.6: the subscriber

std::optional<node_index> machine::source() const {
  return subscription_ ? std::optional(subscription_->source) : std::nullopt;
}

/// Keeps a head of the source for `compare_passed_head`. Its signers must be in strictly
/// ascending order, so that the source cannot repeat one and make us verify more signatures
/// than there are voters.
void machine::read(node_index sender, const head_message& message) {
  const auto is_not_ascending = [](const auto& a, const auto& b) { return a.first >= b.first; };
  const auto& signatures = message.head.signatures;
  if (sender != source()
      || std::ranges::adjacent_find(signatures, is_not_ascending) != signatures.end())
    return;
  auto& heads = subscription_->heads;
  heads.emplace(message.head.height, message.head);
  if (heads.size() > max_waiting_heads) heads.erase(heads.begin());
}

/// The source's heads wait until this node has executed their height, because only then can it
/// compare the digests. A head covers all heights below, so only the newest of those is
/// verified.
void machine::compare_passed_head() {
  auto& heads = subscription_->heads;
  const auto end = heads.upper_bound(executed_.block->content.height);
  if (end == heads.begin()) return;
  const auto head = std::move(std::prev(end)->second);
  heads.erase(heads.begin(), end);
  const auto sender = subscription_->source;
  for (const auto& [signer, signed_by] : head.signatures) {
    if (head.height <= head_height() || !settings_.nodes.votes(signer) || ignored(sender))
      return;
    compare_attestation(sender,
                        {item_kind::attestation, signer, head.height, head.root, signed_by});
  }
}

// --- S31.7: which voter is the source

bool machine::can_be_source(node_index voter) const {
  return peers_[voter].up && heard_lately(voter) && !ignored(voter);
}

bool machine::lags(node_index voter) const {
  const auto& height = peers_[voter].reported_height;
  return height && voters_height_ > max_source_lag && *height < voters_height_ - max_source_lag;
}

/// The voter that this node should follow: of those that can be a source, the first in its own
/// order that has no pause, or else the one whose pause ends first. Voters that lag come last.
///
/// The order spreads the observers over the voters. Consecutive numbers have different first
/// choices. Nodes with the same first choice are spread over the other voters for their second,
/// so the subscribers of a failed voter do not all move to the same other one.
std::optional<node_index> machine::best_source() const {
  const auto& voters = settings_.nodes.voters;
  const auto n = voters.size();
  const auto usable_from_ms = [&](node_index voter) {
    return lags(voter) ? INT64_MAX
                       : std::max(peers_[voter].source_backoff.end_ms(), now_.monotonic_ms);
  };
  std::optional<node_index> best;
  for (std::size_t choice = 0; choice < n; ++choice) {
    const auto offset = choice == 0 ? 0 : 1 + (self() / n + choice - 1) % (n - 1);
    const auto voter = voters[(self() + offset) % n];
    if (can_be_source(voter) && (!best || usable_from_ms(voter) < usable_from_ms(*best)))
      best = voter;
  }
  return best;
}

/// A height that at least one honest voter has reached.
block_height machine::reported_by_voters(block_height status::*height) const {
  std::vector<block_height> claims;
  for (const auto voter : settings_.nodes.voters)
    claims.push_back(peers_[voter].up ? peers_[voter].last.*height : 0);
  const auto honest = claims.begin() + settings_.nodes.faulty();
  std::ranges::nth_element(claims, honest, std::greater());
  return *honest;
}

/// Decides whether the source is late; called with each status. A deadline notes what f + 1
/// voters have reported. Within 2Δ, the source must pass on these blocks, and this node must
/// have their batches and a head. When that has happened or the time is over, the next deadline
/// begins.
///
/// Blocks that other voters have supplied (S17) do not count, because they would hide a source
/// that passes on nothing.
void machine::check_source() {
  // Up to the height `complete`, this node has both the blocks and their batches.
  const auto executed = executed_.block->content.height, complete = executed + delivered_;
  voters_height_ = reported_by_voters(&status::finalized_height);
  subscription::deadline next{.height = voters_height_,
                              .head_height = reported_by_voters(&status::head_height),
                              .lag = voters_height_ - std::min(complete, voters_height_),
                              .at_ms = now_.monotonic_ms + 2 * settings_.delta_ms};
  if (const auto& due = subscription_->due) {
    const bool has_blocks = subscription_->passed_height >= due->height;
    const bool has_batches = complete >= due->height,
               has_head = head_height() >= due->head_height;
    if (!(has_blocks && has_batches && has_head) && now_.monotonic_ms < due->at_ms) return;
    // Missing batches are not the source's fault while this node is catching up, so that its
    // lag shrinks. Nor are they while half of the executor's queue is in use.
    const bool is_excused =
        next.lag < due->lag || 2 * delivered_ >= settings_.undelivered_blocks;
    // A head is verified only after its height is executed here. So a missing head is not the
    // source's fault if we have not executed that far, or if it has sent one that still waits.
    // That one can be a little higher than the reported one, because a busy mesh attests only
    // every 16th height.
    const auto& heads = subscription_->heads;
    const bool awaits_execution =
        executed < due->head_height
        || (!heads.empty() && heads.begin()->first <= due->head_height + max_head_distance);
    subscription_->is_late =
        !has_blocks || (!has_batches && !is_excused) || (!has_head && !awaits_execution);
    if (!has_head && awaits_execution) next.head_height = due->head_height;
  }
  subscription_->due = next;
}

void machine::follow_source() {
  if (settings_.nodes.votes(self()) || settings_.retired || settings_.recovery) return;
  if (subscription_) compare_passed_head();
  if (const auto voter = source();
      voter && (subscription_->is_late || !can_be_source(*voter) || lags(*voter))) {
    peers_[*voter].source_backoff.begin(now_.monotonic_ms, /*min_ms=*/60 * settings_.delta_ms,
                                        /*max_ms=*/960 * settings_.delta_ms);
    subscription_->is_late = false; // the source stays if there is no other voter
  }
  const auto best = best_source();
  if (best == source()) return;
  if (best)
    subscription_ = subscription{.source = *best, .passed_height = final_height()};
  else
    subscription_.reset();
  emit(subscriptions_changed{best, {}});
  // Our status names the source, and that is how we subscribe. So it is sent at once.
  next_status_ms_ = now_.monotonic_ms;
}

} // namespace tallymesh::consensus
