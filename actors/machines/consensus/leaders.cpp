// The part of the consensus machine that keeps dead, slow and badly connected nodes from
// holding up the others (S13), and that decides when a leader proposes early (S6.5, S6.6).
//
// The order of leaders is fixed, so a dead leader would cost a timeout once in every n views.
// Instead, a node gives up such views in advance. It skips a leader that almost nobody hears,
// or that declines in its own status. Each node decides this alone. Nodes that disagree only
// lose time, because to skip a view is to vote `nullify` in it.
#include "actors/machines/consensus/machine.hpp"

#include <algorithm>

namespace tallymesh::consensus {

bool machine::heard_lately(node_index peer) const {
  return peer == self() || now_.monotonic_ms < peers_[peer].heard_ms + 4 * settings_.delta_ms;
}

bool machine::hears_quorum() const {
  return settings_.nodes.has_quorum([this](node_index i) { return heard_lately(i); });
}

std::vector<node_index> machine::unheard_voters() const {
  std::vector<node_index> unheard;
  for (const auto voter : settings_.nodes.voters)
    if (!heard_lately(voter)) unheard.push_back(voter);
  return unheard;
}

bool machine::reports_unheard(node_index peer, node_index voter) const {
  return std::ranges::count(peers_[peer].last.unheard, voter) > 0;
}

/// How many of the peers that this node hears do not report the voter as unheard.
std::size_t machine::witnesses_of(node_index voter) const {
  return std::ranges::count_if(settings_.nodes.voters, [&](node_index i) {
    return i != self() && heard_lately(i) && !reports_unheard(i, voter);
  });
}

/// Our own link to the voter may be the only broken one, so the peers must miss it, too. Up to
/// f of them may claim to hear it, because faulty ones can claim anything.
bool machine::is_absent(node_index voter) const { // S13.1
  return !heard_lately(voter) && witnesses_of(voter) <= settings_.nodes.faulty();
}

/// S13.2: whether more than f peers, and so at least one honest peer, are far ahead. The
/// `finalized_height` of a status is the height that its sender has executed, so we compare it
/// with the one that we have executed.
bool machine::is_far_behind() const {
  constexpr block_height max_lag = 16;
  const auto ahead = std::ranges::count_if(settings_.nodes.voters, [&](node_index i) {
    return heard_lately(i)
           && peers_[i].last.finalized_height > executed_.block->content.height + max_lag;
  });
  return ahead > settings_.nodes.faulty();
}

/// S13.3: whether a quorum of other nodes report less than half of this lead time, with a
/// margin of Δ/10. Of q other nodes, f + 1 are honest, so false reports alone cannot make this
/// true.
bool machine::is_slow(std::int64_t lead_ms) const {
  return settings_.nodes.has_quorum([&](node_index i) {
    const std::int64_t their_ms = peers_[i].last.lead_ms;
    return i != self() && heard_lately(i) && their_ms > 0
           && lead_ms > 2 * their_ms + settings_.delta_ms / 10;
  });
}

bool machine::declines() const { // S13.2
  if (observe_only_ || !hears_quorum() || is_far_behind()) return true;
  return pause_.lasts(now_.monotonic_ms) && is_slow(lead_times_.latest_ms());
}

bool machine::is_skipped(view_number view) const { // S13.4
  const auto leader = settings_.nodes.leader(view);
  const bool has_declined = leader == self()
                                ? reported_declines_
                                : heard_lately(leader) && peers_[leader].last.declines;
  return (has_declined || is_absent(leader)) && hears_quorum();
}

/// S8.5: gives up the next views in advance if their leaders are skipped. Their nullifications
/// then arrive together with the end of `view`, instead of one message delay each later.
void machine::skip_views_after(view_number view) {
  for (auto next = view + 1; next < view + settings_.nodes.size && is_skipped(next); ++next) {
    // A node never signs both `finalize` and `nullify` in one view (S8).
    if (voted(item_kind::finalize, next)) return;
    if (!voted(item_kind::nullify, next)) cast(item_kind::nullify, next, {}, nullptr);
  }
}

/// S8.4: whether more than f voters have given this view up, or are down without having voted
/// in it. Waiting for our own timeout would then only cost time.
///
/// A voter counts as down only if no peer that we hear still hears it. This is stricter than
/// `is_absent`. Otherwise a false report and a cut link could end every view.
bool machine::others_gave_up(const view_record& at) const {
  if (at.nullify.empty()) return false;
  const bool counts_absent = work_since_ms_ && hears_quorum();
  const auto is_down = [&](node_index i) { return !heard_lately(i) && witnesses_of(i) == 0; };
  const auto missing = std::ranges::count_if(settings_.nodes.voters, [&](node_index i) {
    return at.nullify.contains(i) || (counts_absent && !at.notarize.contains(i) && is_down(i));
  });
  return missing > settings_.nodes.faulty();
}

/// S13.3: the views from `first` up to the frontier have just ended. If this node has led one,
/// it notes how long that took, and begins a pause as a leader if it was slow.
void machine::measure_lead_time(view_number first) {
  std::optional<proposal_time> ended;
  if (proposed_ && proposed_->view < frontier_) ended.swap(proposed_);
  std::optional<std::int64_t> duration_ms;
  if (ended) duration_ms = now_.monotonic_ms - ended->at_ms;
  const bool has_failed = std::any_of(
      views_.lower_bound(first), views_.lower_bound(frontier_), [&](const auto& each) {
        return each.second.nullification && settings_.nodes.leader(each.first) == self();
      });
  // `available_ms` differs from `at_ms` if the proposal was early. `rest_ms` is then the part
  // of the view after its batches became available, or 0 if they never did.
  if (ended && ended->available_ms != ended->at_ms) { // S6.6: the lane's owner may be to blame
    const auto rest_ms = now_.monotonic_ms - ended->available_ms.value_or(now_.monotonic_ms);
    if (has_failed || (is_slow(*duration_ms) && !is_slow(rest_ms)))
      return suspend_early_proposals();
  }
  // A view that failed before our proposal, or soon after it, must not look fast. In the first
  // case `duration_ms` is empty, and an empty optional is less than any number.
  if (has_failed && duration_ms < settings_.delta_ms) {
    // The others may have skipped the view before they learned that this node leads again.
    if (silent() || reported_declines_ || now_.monotonic_ms < skipped_until_ms_) return;
    duration_ms = 2 * settings_.delta_ms;
  }
  if (!duration_ms) return;
  lead_times_.add(*duration_ms);
  if (is_slow(lead_times_.latest_ms()) && !pause_.lasts(now_.monotonic_ms))
    pause_.begin(now_.monotonic_ms, /*min_ms=*/16 * settings_.delta_ms,
                 /*max_ms=*/128 * settings_.delta_ms);
}

/// S13.5: forwards a proposal to the voters that do not hear its leader. Without it, they could
/// not vote in this leader's views while their link to it is down.
void machine::relay(const block_ptr& block) {
  if (!settings_.nodes.votes(self())) return;
  for (const auto voter : settings_.nodes.voters)
    if (voter != block->leader && peers_[voter].up && reports_unheard(voter, block->leader))
      emit(send{voter, with_justification(block)});
}

/// S14.1: peers decide by our status which views they skip. So if we begin or cease to decline,
/// or hear other voters than before, the next status is sent early, but at most every Δ/10.
void machine::hasten_status() {
  if (!settings_.nodes.votes(self())) return;
  if (declines() == reported_declines_ && unheard_voters() == reported_unheard_) return;
  next_status_ms_ = std::min(next_status_ms_, next_early_status_ms_);
  if (next_status_ms_ <= now_.monotonic_ms)
    next_early_status_ms_ = now_.monotonic_ms + settings_.delta_ms / 10;
}

// --- early proposals

bool machine::may_propose_early() const { // S6.6
  return slow_views_ == 0 && now_.monotonic_ms >= early_from_ms_;
}

bool machine::has_early_batches(const held_block& parent) const { // S6.5
  const auto is_new = [&](const lane_tip& tip) {
    return tip.lane < parent.full_cut.size() && tip.seq > parent.full_cut[tip.lane].seq;
  };
  return may_propose_early() && !ends_epoch(parent.block->content)
         && std::ranges::any_of(early_, is_new);
}

/// Notes when the batches of our early proposal have reached a quorum. Until then the view
/// waits for their owner, and `measure_lead_time` must not blame this node for that time
/// (S6.6).
void machine::note_available_cut() {
  const auto is_available = [&](const lane_tip& x) { return x.seq <= available_[x.lane].seq; };
  if (proposed_ && !proposed_->available_ms
      && std::ranges::all_of(proposed_->cut, is_available))
    proposed_->available_ms = now_.monotonic_ms;
}

void machine::suspend_early_proposals() { // S6.6
  early_from_ms_ = now_.monotonic_ms + 128 * settings_.delta_ms;
}

} // namespace tallymesh::consensus
