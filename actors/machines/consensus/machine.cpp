#include "actors/machines/consensus/machine.hpp"

#include "messages/base/overload.hpp"

#include <algorithm>

namespace tallymesh::consensus {

namespace {

constexpr std::size_t max_pushed_certificates = 32;   // S14.2
constexpr std::size_t max_pushed_votes = 64;          // S14.2, S16.3: a few KiB
constexpr std::size_t max_inline_nullifications = 64; // S6.3
constexpr std::int64_t range_serving_ms = 50; // S17: serves each peer one range per interval
// S17: pause between two range requests to one peer. Longer than range_serving_ms, because a
// peer does not answer requests that come too early.
constexpr std::int64_t range_asking_ms = 60;
constexpr std::size_t required_ahead = 8; // final blocks whose batches are fetched in parallel
constexpr std::size_t remembered_executions = 1024;
constexpr std::int64_t attestation_pause_ms = 50;     // S10.5
constexpr std::size_t early_attestations = 16;        // per peer
constexpr std::size_t agreeing_attestations = 64;     // per voter
constexpr std::uint64_t tolerated_bad_signatures = 8; // S3.2: per link
constexpr view_number views_above_gap = 256;          // S17.7
constexpr block_height near_gap = 8; // S17.1: further behind, it requests ranges at once
constexpr std::uint64_t max_backoff_steps = 8; // S12.2: 1.5^8 = 25.6; `backoff` limits it to 25
// Evidence kept for each faulty node, so that one node cannot crowd out the evidence against
// others. The evidence log has all of it.
constexpr std::ptrdiff_t max_pending_evidence_per_node = 256;
constexpr std::uint64_t evidence_window_batches = 1024; // distance from the final cut

/// The votes of `kind` in a view_record.
template <class Record>
auto& votes_of(Record& at, item_kind kind) {
  return kind == item_kind::notarize  ? at.notarize
         : kind == item_kind::nullify ? at.nullify
                                      : at.finalize;
}

/// The certificate of `kind` in a view_record.
template <class Record>
auto& certificate_of(Record& at, item_kind kind) {
  return kind == item_kind::notarize  ? at.notarization
         : kind == item_kind::nullify ? at.nullification
                                      : at.finalization;
}

/// Whether a block may follow `before` in a fetched range. Usually it must be its child. But
/// the last range of an epoch can end with the closing block and the flush block whose
/// finalization proves it. Other flush blocks between these two are left out (S23).
bool follows(const block& content, const sealed_block& before) {
  if (content.is_flush()) return content.closes->first == before.id;
  return content.parent == before.id && content.height == before.content.height + 1;
}

/// S17.8: true if a quorum, including this node, reports no executed block above `height`.
///
/// A node usually gets old blocks in ranges, but peers serve only what they have executed. If
/// the whole mesh loses power with many final blocks unexecuted, no range has these. The
/// callers must then fetch them one by one, however many they are.
template <class Peers>
bool quorum_is_not_ahead(const settings& configuration, const Peers& peers,
                         block_height height) {
  return configuration.nodes.has_quorum([&](node_index i) {
    const auto& reported = peers[i].reported_height;
    return i == configuration.keys.self || (peers[i].up && reported && *reported <= height);
  });
}

/// S17.7: forgets the views and blocks between `after` and `before`, both excluded.
///
/// A node that is far behind keeps receiving new blocks, which it cannot execute yet. If it
/// held them all, each event would take longer, and it might never catch up. Ranges bring them
/// again later. The blocks of the vote log stay, and so do their finalizations, which the
/// ledger needs.
template <class Views, class Blocks>
void forget_between(Views& views, Blocks& blocks, view_number after, view_number before) {
  const auto is_kept = [&](const auto& view) {
    const auto& proof = view.second.finalization;
    return proof && blocks.contains(proof->block) && blocks.at(proof->block).persisted;
  };
  const auto first = views.upper_bound(after), end = views.lower_bound(before);
  // This runs after each event while the gap lasts, and mostly finds no new view to forget.
  // Returning then also keeps the blocks that S17.8 has fetched since the last call.
  if (first == end || is_kept(*std::prev(end))) return;
  for (auto at = first; at != end;)
    at = is_kept(*at) ? std::next(at) : views.erase(at);
  std::erase_if(blocks, [&](const auto& each) {
    const auto view = each.second.block->content.view;
    return !each.second.persisted && view > after && view < before;
  });
}

} // namespace

/// Rebuilds the state from the ledger's last block and the vote log (S16.1). If a recovery plan
/// ends this epoch, the stored votes and certificates are skipped, because they may be of
/// blocks that the plan has given up. The plan's block counts as final instead.
machine::machine(settings configuration, recovered from_storage)
    : settings_(std::move(configuration)), executed_(std::move(from_storage.tip)),
      peers_(std::max<std::size_t>(settings_.nodes.lanes, self() + 1)),
      available_(settings_.nodes.lanes), greeted_(settings_.nodes.size == 1),
      sealed_(from_storage.sealed), resume_after_ms_(from_storage.resume_after_ms),
      observe_only_(from_storage.observe_only || !settings_.nodes.votes(self())) {
  TALLYMESH_INVARIANT(executed_.block && executed_.full_cut.size() == settings_.nodes.lanes);
  // S24: if the block has closed the last epoch, the old voters have signed its finalization.
  // Their signatures do not count in this epoch, so we must not pass it on.
  if (executed_.block->content.closes) executed_.finalization.reset();
  if (from_storage.read_round) on(read_round_started{*from_storage.read_round});
  auto& tip = hold(executed_.block);
  tip.full_cut = executed_.full_cut;
  tip.batches = batches_state::ready;
  tip.persisted = true;
  finalized_view_ = executed_.block->content.view;
  finalized_block_ = executed_.block->id;
  last_finalization_ = executed_.finalization;
  executions_[executed_.block->content.height] = executed_.execution;
  frontier_ = finalized_view_ + 1;
  for (const auto& each : from_storage.records)
    if (!settings_.recovery || std::holds_alternative<kept_block>(each)) restore(each);
  if (settings_.recovery) { // S30.5
    observe_only_ = true;
    hold(settings_.recovery->block);
    add_certificate(settings_.recovery->as_handover().proof.finalization);
  }
  // S16.1: the frontier follows from the certificates, not from the last vote.
  while (advance_frontier()) {
  }
  follow_finalization();
  // The calls above have emitted effects, such as a `persist` for each certificate that has
  // cleared a view. We drop them, because the effects of a machine begin with the event
  // `started`.
  out_.clear();
}

void machine::restore(const record& entry) {
  const auto keep = [this](const block_ptr& block) -> held_block* {
    if (block->content.view <= finalized_view_) return nullptr;
    auto& held = hold(block);
    held.persisted = true;
    return &held;
  };
  std::visit(overload{[&](const vote& own) {
                        if (own.position <= finalized_view_) return;
                        auto& at = view_at(own.position);
                        votes_of(at, own.kind).emplace(own.signer, own);
                      },
                      [&](const own_proposal& own) {
                        if (!keep(own.block)) return;
                        auto& at = view_at(own.block->content.view);
                        at.proposal = own.block;
                        at.proposed_here = true;
                      },
                      [&](const kept_block& kept) {
                        if (!keep(kept.block)) return;
                        auto& at = view_at(kept.block->content.view);
                        // S7.2: if this node has voted to notarize the block, it was the first
                        // proposal. The log returns the votes of a view before its blocks.
                        const auto own = at.notarize.find(self());
                        if (!at.proposal && own != at.notarize.end()
                            && own->second.subject == kept.block->id)
                          at.proposal = kept.block;
                      },
                      [&](const certificate& kept) { add_certificate(kept); }},
             entry);
}

std::vector<effect> machine::handle(const event& happened) {
  now_ = happened.at;
  out_.clear();
  load_.advance(now_.monotonic_ms, delivered_ > 0);
  if (!halted_) {
    std::visit([this](const auto& payload) { on(payload); }, happened.payload);
    advance();
  } else if (std::holds_alternative<started>(happened.payload)) {
    emit(*halted_); // found while loading the vote log
  }
  return std::move(out_);
}

// --- events

/// No peer could be heard before the start. Each counts as heard now, so that it has 4Δ to send
/// a message before it is taken for absent (S13).
void machine::on(const started&) {
  for (auto& peer : peers_)
    peer.heard_ms = now_.monotonic_ms;
  entered_ms_ = now_.monotonic_ms;
  next_status_ms_ = now_.monotonic_ms; // S14.1
  if (stopped_) emit(*stopped_);       // found while loading the vote log
  // S16.1: a single node must count its stored votes itself, because no peer repeats them.
  count_own_votes();
  attest_again();
}

void machine::count_own_votes() {
  std::vector<vote> local_votes;
  for (const auto& [view, at] : views_)
    for (const auto* votes : {&at.notarize, &at.nullify, &at.finalize})
      if (const auto mine = votes->find(self()); mine != votes->end())
        local_votes.push_back(mine->second);
  for (const auto& each : local_votes)
    add_vote(each);
}

machine::peer_record* machine::find_peer(node_index index) {
  if (index >= limits::max_members || index == self()) return nullptr;
  if (index >= peers_.size()) peers_.resize(index + 1);
  return &peers_[index];
}

void machine::on(const received& event) {
  auto* peer = find_peer(event.sender);
  if (!peer || ignored(event.sender)) return; // S3.2
  const auto epoch = settings_.nodes.epoch;
  const auto previous_epoch = std::exchange(peer->epoch, event.epoch);
  if (const auto* theirs = std::get_if<status>(&event.message)) {
    peer->reported_height = theirs->finalized_height;
    note_reported_height(*peer, theirs->finalized_height);
  }
  if (event.epoch == epoch) {
    peer->heard_ms = now_.monotonic_ms;
    // S26.4: a peer that was still in the old epoch has ignored our greeting, so we repeat it.
    // If this is its first message (`previous_epoch` is 0), we cannot know where it was. We
    // then repeat the greeting if this machine has begun at the end of an epoch.
    if (previous_epoch < epoch && (previous_epoch > 0 || executed_.block->content.closes)
        && settings_.nodes.votes(event.sender))
      greet(event.sender);
  }
  // S28.3: honest peers send a retired node nothing of this epoch. A faulty peer could pass on
  // a part, and the node would wait for the rest for ever. So it only serves ranges.
  if (settings_.retired && !std::holds_alternative<fetch_range>(event.message))
    return read_other_epoch(event);
  if (!is_about_history(event.message)) {
    if (settings_.recovery) return read_other_epoch(event);   // S30.5
    if (event.epoch != epoch) return read_other_epoch(event); // S26.1
    // Apart from messages about history, a node without a vote can only report its status and
    // ask for a linearizable read.
    if (!settings_.nodes.votes(event.sender) && !std::holds_alternative<status>(event.message)
        && !std::holds_alternative<read_request>(event.message))
      return;
  }
  std::visit([&](const auto& message) { read(event.sender, message); }, event.message);
}

/// S26.2: handles a message that does not count in this epoch. The next epoch uses the views of
/// flush blocks again (S23.2). Views can therefore be compared only if they are of the same
/// epoch, so those of a status have no meaning here. Heights continue, and we note the
/// sender's, to know whom to ask for blocks.
void machine::read_other_epoch(const received& event) {
  const auto* theirs = std::get_if<status>(&event.message);
  if (!theirs) return;
  peers_[event.sender].last = {.finalized_height = theirs->finalized_height,
                               .votes = theirs->votes};
  set_subscription(event.sender, /*subscribes=*/false);
}

void machine::on(const peer_up& event) {
  auto* peer = find_peer(event.peer);
  if (!peer) return;
  peer->up = true;
  peer->is_observer = event.is_observer;
  peer->bad_signatures = 0;
  peer->heard_ms = now_.monotonic_ms;
  greet(event.peer);
}

/// S16.3: helps a peer to find out whether its disk was replaced by an older copy, which it
/// cannot see by itself. We send the highest finalization, then the peer's own votes above it.
/// If its vote log lacks one of them, it stops voting (`check_own_log`). The status comes last,
/// because the peer waits for the statuses of a quorum before it signs anything.
void machine::greet(node_index peer) {
  if (last_finalization_) emit(send{peer, *last_finalization_});
  std::size_t sent = 0;
  for (auto at = views_.upper_bound(finalized_view_);
       at != views_.end() && sent < max_pushed_votes; ++at) {
    verify_late_vote(at->second, peer); // S4.4
    for (const auto* votes : {&at->second.notarize, &at->second.nullify, &at->second.finalize})
      if (const auto theirs = votes->find(peer); theirs != votes->end()) {
        emit(send{peer, theirs->second});
        ++sent;
      }
  }
  emit(send{peer, own_status()}); // S14.1
}

void machine::on(const peer_down& event) {
  if (event.peer >= peers_.size()) return;
  auto& peer = peers_[event.peer];
  peer.up = false;
  set_subscription(event.peer, /*subscribes=*/false);
  // S13: a closed link counts as 4Δ of silence.
  peer.heard_ms = std::min(peer.heard_ms, now_.monotonic_ms - 4 * settings_.delta_ms);
}

void machine::on(const work_changed& event) {
  std::fill(available_.begin(), available_.end(), lane_tip{});
  for (const auto& tip : event.available)
    if (tip.lane < available_.size()) available_[tip.lane] = tip;
  early_ = event.early;
  note_available_cut();
  cut_asked_ = false;
}

void machine::on(const cut_built& event) {
  const auto parent = best_parent();
  if (!cut_asked_) return;
  if (parent.block != event.parent) {
    cut_asked_ = false; // there is a better parent now: ask again
    return;
  }
  // If the next voter set was sealed while we waited, our block must close the epoch and add no
  // batches (S22.1). `try_propose` makes that block.
  if (!event.cut.empty() && !sealed_) propose(parent, event.cut);
  // If the cut is empty, cut_asked_ stays set until the mempool reports new work.
}

void machine::on(const batches_ready& event) {
  if (auto* held = find_block(event.block)) held->batches = batches_state::ready;
}

void machine::on(const batches_invalid& event) {
  auto* stored_block = find_block(event.block);
  if (!stored_block || stored_block->batches == batches_state::ready) return;
  // A faulty leader can propose an impossible cut, but no honest node votes for it.
  if (stored_block->batches == batches_state::asked_certified) // S10.6
    return halt(
        "a certified block at height " + std::to_string(stored_block->block->content.height)
        + " orders batches that cannot follow its parent's; more than f nodes are faulty");
  stored_block->batches = batches_state::invalid;
}

void machine::on(const evidence_found& event) {
  // S25.4: the mempool may have found it in the last epoch.
  if (settings_.keys.check(event.proof.first)) keep_for_the_chain(event.proof);
}

void machine::on(const executed& event) {
  TALLYMESH_INVARIANT(event.height > executed_.block->content.height);
  const auto before_ms = executed_.block->content.time_ms;
  // The executor gets the blocks in the order of `final_chain_`, so those that it has executed
  // are at the front.
  while (executed_.block->content.height < event.height) {
    TALLYMESH_INVARIANT(delivered_ > 0 && !final_chain_.empty());
    const auto* held = find_block(final_chain_.front());
    executed_.block = held->block;
    executed_.full_cut = held->full_cut;
    final_chain_.pop_front();
    --delivered_;
  }
  executed_.execution = event.execution;
  for (auto& peer : peers_)
    note_reached_height(peer);
  sealed_ = event.sealed;
  resume_after_ms_ = event.resume_after_ms;
  resume_ms_.reset();
  const auto& moved = executed_.block->content.cut;
  // S11 W1: a lane is busy if this block has moved it, or if it has more batches now. We
  // subtract the lanes to which both apply, so that they count only once.
  busy_lanes_ = moved.size() + lanes_beyond(executed_.full_cut) - lanes_beyond(moved);
  attest(event.height, event.execution, executed_.block->content.time_ms - before_ms);
  // S10.4: prune only now. finalized_view_ is at least `view`, so no vote follows for these
  // views.
  const auto view = executed_.block->content.view;
  views_.erase(views_.begin(), views_.upper_bound(view));
  // The executed block itself stays, because it is the parent of the next one.
  std::erase_if(blocks_, [&](const auto& each) {
    return each.second.block->content.view < view
           || (each.second.block->content.view == view && each.first != executed_.block->id);
  });
  std::erase_if(evidence_on_chain_, [&](const auto& each) { return !may_be_observed(each); });
  wanted_.clear(); // blocks that are still needed are requested again
  emit(prune{view});
  report_pace(event.operations);
}

void machine::report_pace(std::size_t operations) {
  load_.add_operations(operations);
  const pace_changed measured{load_.percent(), lead_times_.window_percent()};
  if (pace_ == measured) return;
  pace_ = measured;
  emit(measured);
}

void machine::on(const alarm_rang&) {
  alarm_ms_ = -1;
  retry_wanted_blocks();
  send_due_attestation();
}

// --- messages

void machine::read(node_index sender, const proposal& message) {
  const auto& block = *message.block;
  const auto view = block.content.view;
  if (message.justification.size() > limits::max_justification || view <= finalized_view_
      || block.content.epoch != settings_.nodes.epoch
      || block.leader != settings_.nodes.leader(view)) // S7.2
    return;
  const auto* before = find_view(view);
  if (before && before->offenders.contains(block.leader))
    return; // S18: contradicted itself in this view; ignore the rest
  // A proposal that is repeated (S14.2) or relayed (S13.5) is not verified again.
  if (!before || !before->proposal || before->proposal->id != block.id)
    if (!note_signature(sender, settings_.keys.check(block.as_item()))) return; // S7.2
  // The certificates are read even if the proposal is known or outside the window, because they
  // are valid by themselves and can clear the views below it.
  for (const auto& each : message.justification) {
    if (each.view <= finalized_view_ || each.view >= view) continue;
    read(sender, each);
    if (ignored(sender)) return;
  }
  if (!in_window(view)) return; // S4.3
  auto& at = view_at(view);
  if (at.proposal && at.proposal->id == block.id) return;
  check_own_log(block.as_item());
  if (at.proposal) { // S7.2: only the first one counts; S18.1
    at.offenders.insert(block.leader);
    observe({at.proposal->as_item(), block.as_item()});
    return;
  }
  at.proposal = message.block;
  hold(message.block);
  if (sender == block.leader) relay(message.block);
}

void machine::read(node_index sender, const vote& ballot) {
  const bool known_kind = ballot.kind == item_kind::notarize
                          || ballot.kind == item_kind::nullify
                          || ballot.kind == item_kind::finalize;
  if (!known_kind || !settings_.nodes.votes(ballot.signer)) return; // S24.3
  // A `nullify` vote names no block, and the other kinds must name one.
  if ((ballot.kind == item_kind::nullify) != ballot.subject.is_zero()) return;
  // S16.4: after a restore from an old copy, the lost votes of this node can be far above its
  // frontier. So it checks its own votes also beyond the window of S4.3.
  if (ballot.signer == self() && ballot.position > finalized_view_
      && !in_window(ballot.position) && !silent()
      && note_signature(sender, settings_.keys.check(ballot)))
    check_own_log(ballot);
  if (!in_window(ballot.position)) return; // S4.3
  auto& at = view_at(ballot.position);
  const auto first = votes_of(at, ballot.kind).find(ballot.signer);
  if (first != votes_of(at, ballot.kind).end() && first->second.subject == ballot.subject)
    return; // S4.1
  // A second, different vote is useful only as evidence, and one item of evidence for each
  // signer and view is enough (S18.3).
  if (first != votes_of(at, ballot.kind).end() && at.offenders.contains(ballot.signer)) return;
  // S4.4: a vote for a block that is notarized already matters only as evidence, so it is kept
  // without the cost of verifying it. It must come from its signer. Otherwise a faulty peer
  // could send a forged one first, and take the signer's entry in `late`.
  if (sender == ballot.signer && is_late(at, ballot)) {
    const bool is_first = at.late.emplace(sender, ballot).second;
    if (is_first) return;
  }
  if (!note_signature(sender, settings_.keys.check(ballot))) return; // S4.1
  check_own_log(ballot);
  add_vote(ballot);
}

void machine::read(node_index sender, const certificate& certificate) {
  // S4.3
  if (certificate.view <= finalized_view_
      || (certificate.kind != item_kind::finalize && !in_window(certificate.view)))
    return;
  if (const auto* at = find_view(certificate.view)) // known already: do not verify it again
    if (const auto& held = certificate_of(*at, certificate.kind);
        held && held->block == certificate.block)
      return;
  if (note_signature(sender,
                     verify(certificate, settings_.nodes, settings_.keys).has_value())) // S4.2
    add_certificate(certificate);
}

void machine::read(node_index sender, const status& theirs) {
  if (theirs.unheard.size() > settings_.nodes.size) return; // S3.1
  auto& peer = peers_[sender];
  // S16.3: a peer greets us only with our votes above its own finalized view. If that view is
  // above ours, we may have lost votes between the two, so its greeting does not count yet.
  if (theirs.finalized_view <= finalized_view_ && !peer.greeted) {
    peer.greeted = true;
    greeted_ = settings_.nodes.has_quorum(
        [&](node_index i) { return i == self() || peers_[i].greeted; });
  }
  peer.last = theirs;
  set_subscription(sender, theirs.source == self());
  if (subscription_) check_source();
  push_to(sender, theirs);
  // At its start, this node could not attest its last block if it was still listening (S16.3).
  // This status may have ended that state, so we try again.
  if (!own_attestation_) return attest_again();
  const auto attested = own_attestation_->position;
  // The peer has executed the height of our attestation, but has no head for it. So the
  // attestation may have been lost, and we repeat it.
  if (theirs.head_height < attested && attested <= theirs.finalized_height
      && !silent()) // S37.5
    emit(send{sender, attestation{*own_attestation_}});
}

/// The genesis block, at height 0, is never sent: it has no signature, and every node has it.
void machine::read(node_index sender, const fetch_block& request) {
  if (const auto* held = find_block(request.block); held && held->block->content.height > 0)
    emit(send{sender, fetched_block{held->block}});
}

void machine::read(node_index sender, const fetched_block& message) {
  // The digest does not cover leader and signature, so they are checked here.
  if (wanted_.contains(message.block->id)
      && message.block->content.epoch == settings_.nodes.epoch
      && note_signature(sender, is_by_its_leader(*message.block)))
    hold(message.block);
}

void machine::read(node_index sender, const fetch_range& request) {
  auto& peer = peers_[sender];
  if (request.from == 0 || request.from > executed_.block->content.height) return;
  if (peer.range_served_ms + range_serving_ms > now_.monotonic_ms && peer.range_served_ms != 0)
    return; // limits the load that one peer can cause
  peer.range_served_ms = now_.monotonic_ms;
  emit(serve_range{sender, request.from});
}

/// A range is the answer to `catch_up`, or what the source of an observer passes on unasked
/// (S31.6). Only the source may leave a gap below its blocks. They are then held until
/// `catch_up` has filled it.
void machine::read(node_index sender, const fetched_range& message) {
  if (message.blocks.empty()) return;
  const auto& last = *message.blocks.back();
  if (last.content.epoch != settings_.nodes.epoch) return; // S26.1
  const bool is_passed_on = sender == source();
  const auto note_passed = [&](block_height height) { // S31.7
    if (is_passed_on)
      subscription_->passed_height = std::max(subscription_->passed_height, height);
  };
  // Blocks that are final here already count as passed on, without being verified again.
  note_passed(std::min(last.content.height, final_height()));
  if (message.finalization.kind != item_kind::finalize || message.finalization.block != last.id
      || message.finalization.view != last.content.view
      || last.content.view <= executed_.block->content.view)
    return;
  const bool leaves_gap = message.blocks.front()->content.height > final_height() + 1;
  if ((leaves_gap && !is_passed_on) || last.content.height <= final_height()) return; // S31.6
  // S17.2: verify the certificate, then the parent digests backwards, then the leaders.
  if (!proves_final(sender, message)) return;
  for (std::size_t i = message.blocks.size(); i-- > 1;)
    if (!follows(message.blocks[i]->content, *message.blocks[i - 1])) return;
  for (const auto& each : message.blocks)
    if (each->content.height > final_height() && !is_planned(*each)
        && !note_signature(sender, is_by_its_leader(*each)))
      return;
  for (const auto& each : message.blocks)
    if (each->content.height > final_height()) hold(each);
  note_passed(last.content.height);
  add_certificate(message.finalization);
  // `advance` follows only the highest finalization, which can be far above this range and
  // still lack its ancestors. So the blocks of the range are appended here.
  extend_final_chain(last.id);
  if (leaves_gap) return; // such a range is no answer to our request
  peers_[sender].range_free_ms = now_.monotonic_ms + range_asking_ms;
  if (sender == range_peer_) range_asked_ms_.reset();
}

void machine::read(node_index sender, const attestation& message) {
  if (message.item.kind != item_kind::attestation || !settings_.nodes.votes(message.item.signer)
      || message.item.signer == self())
    return;
  auto& peer = peers_[message.item.signer];
  if (message.item.position <= peer.attested || peer.early.contains(message.item.position))
    return;
  // If the signer itself has sent the attestation, the link proves its origin. Its signature is
  // then verified only when it is needed (`compare_attestation`).
  if (sender != message.item.signer
      && !note_signature(sender, settings_.keys.check(message.item)))
    return;
  if (message.item.position <= executed_.block->content.height)
    return compare_attestation(message.item.signer, message.item);
  peer.early.emplace(message.item.position, message.item);
  if (peer.early.size() > early_attestations) peer.early.erase(peer.early.begin());
}

bool machine::is_planned(const sealed_block& block) const {
  return settings_.recovery && settings_.recovery->block->id == block.id;
}

/// S17.2: whether the last block of the range is final. Usually its finalization proves that.
/// But if a recovery ends this epoch, an old copy of a node can have genuine finalizations of
/// blocks that the plan has given up. So above the plan's `final_height`, only the plan's own
/// block counts (S30.5).
bool machine::proves_final(node_index sender, const fetched_range& range) {
  const auto& last = *range.blocks.back();
  if (is_planned(last)) return true; // S30.4
  if (settings_.recovery && last.content.height > settings_.recovery->terms.final_height)
    return false;
  return note_signature(
      sender, verify(range.finalization, settings_.nodes, settings_.keys).has_value());
}

/// S3.2: counts bad signatures. Honest nodes forward only what they have verified, so a link
/// with too many is ignored until it is established again.
bool machine::note_signature(node_index sender, bool is_valid) {
  if (!is_valid) ++peers_[sender].bad_signatures;
  return is_valid;
}

bool machine::ignored(node_index sender) const {
  return peers_[sender].bad_signatures > tolerated_bad_signatures;
}

bool machine::is_by_its_leader(const sealed_block& block) const {
  return block.leader == settings_.nodes.leader(block.content.view)
         && settings_.keys.check(block.as_item());
}

// --- votes and certificates

/// S4.1: keeps the first vote of each kind. S18: reports the signer's first contradiction.
void machine::note_vote(view_record& at, const vote& ballot) {
  if (const auto late = at.late.find(ballot.signer);
      late != at.late.end() && contradicts(late->second, ballot))
    verify_late_vote(at, ballot.signer);                    // S4.4
  votes_of(at, ballot.kind).emplace(ballot.signer, ballot); // S4.1: does not replace
  for (const auto kind : {item_kind::notarize, item_kind::nullify, item_kind::finalize}) {
    const auto other = votes_of(at, kind).find(ballot.signer);
    if (other == votes_of(at, kind).end() || !contradicts(other->second, ballot)) continue;
    if (at.offenders.insert(ballot.signer).second) observe({other->second, ballot});
    return;
  }
}

/// S4.4: the vote adds nothing to the notarization, and contradicts no known vote.
bool machine::is_late(const view_record& at, const vote& ballot) const {
  const auto contradicts_one_of = [&](const std::map<node_index, vote>& votes) {
    const auto other = votes.find(ballot.signer);
    return other != votes.end() && contradicts(other->second, ballot);
  };
  return ballot.kind == item_kind::notarize && at.notarization
         && at.notarization->block == ballot.subject && !contradicts_one_of(at.notarize)
         && !contradicts_one_of(at.finalize);
}

void machine::verify_late_vote(view_record& at, node_index signer) {
  const auto late = at.late.extract(signer);
  if (late && note_signature(signer, settings_.keys.check(late.mapped())))
    note_vote(at, late.mapped());
}

// --- evidence (S18)

machine::offence machine::offence_of(const evidence& proof) {
  return {proof.first.signer, proof.first.kind == item_kind::batch, proof.first.position};
}

/// S18.3: warns the operator, and keeps the evidence for this node's next block.
void machine::observe(const evidence& evidence) {
  ++evidence_;
  emit(observed{evidence});
  keep_for_the_chain(evidence);
}

void machine::keep_for_the_chain(const evidence& evidence) {
  const auto key = offence_of(evidence);
  if (key.signer == self())
    observe_from_now_on("this node's key signed two statements that contradict each other: "
                        + std::string(to_string(evidence.first.kind)) + " and "
                        + std::string(to_string(evidence.second.kind)) + " at "
                        + std::to_string(key.position));
  const auto count_of_signer =
      std::count_if(pending_evidence_.begin(), pending_evidence_.end(),
                    [&](const auto& each) { return each.first.signer == key.signer; });
  if (count_of_signer < max_pending_evidence_per_node && !evidence_on_chain_.contains(key))
    pending_evidence_.emplace(key, evidence);
}

/// S18.3: the evidence for the next block, without what its ancestors contain. Evidence is no
/// work (S11), so it waits for a block that is proposed anyway.
std::vector<evidence> machine::evidence_for_block(const held_block& parent) const {
  std::set<offence> carried;
  for (const auto* at = &parent; at->block->content.view > executed_.block->content.view;) {
    for (const auto& each : at->block->content.contradictions)
      carried.insert(offence_of(each));
    const auto before = blocks_.find(at->block->content.parent);
    if (before == blocks_.end()) break;
    at = &before->second;
  }
  std::vector<evidence> selected;
  for (const auto& [key, each] : pending_evidence_)
    if (selected.size() < limits::max_block_evidence && !carried.contains(key))
      selected.push_back(each);
  return selected;
}

/// S18.3: drops evidence that a final block contains. S16.4: finds evidence against this node.
void machine::settle_evidence(const block& final_block) {
  for (const auto& each : final_block.contradictions) {
    const auto key = offence_of(each);
    if (key.signer == self() && !evidence_on_chain_.contains(key)
        && !pending_evidence_.contains(key))
      observe(each);
    pending_evidence_.erase(key);
    if (may_be_observed(key)) evidence_on_chain_.insert(key);
  }
}

/// Whether this node could still find this offence by itself. Only then must
/// `evidence_on_chain_` remember that the chain has it already. This bounds
/// `evidence_on_chain_`, whatever evidence faulty leaders put into their blocks. The limit for
/// views is twice the window in which votes are accepted (S4.3).
bool machine::may_be_observed(const offence& key) const {
  if (!settings_.nodes.votes(key.signer)) return false;
  if (!key.of_lane)
    return key.position > executed_.block->content.view
           && key.position <= std::max(frontier_, finalized_view_) + 8u * settings_.nodes.size;
  const auto final_seq =
      executed_.full_cut[key.signer].seq; // the mempool may be behind or ahead
  return std::max(key.position, final_seq) - std::min(key.position, final_seq)
         <= evidence_window_batches;
}

// --- certificates

void machine::add_vote(const vote& ballot) {
  auto& at = view_at(ballot.position);
  note_vote(at, ballot);
  certificate certificate{ballot.kind, ballot.position, ballot.subject, {}};
  for (const auto& [signer, each] : votes_of(at, ballot.kind))
    if (each.subject == ballot.subject) certificate.votes.emplace_back(signer, each.signed_by);
  if (certificate.votes.size() >= settings_.nodes.quorum()) add_certificate(certificate);
}

/// All certificates enter here: received, restored, or built from single votes. The caller must
/// have verified those of peers. The votes of a certificate are also noted one by one, because
/// each can be evidence, or a lost vote of this node.
void machine::add_certificate(const certificate& certificate) {
  if (certificate.view <= executed_.block->content.view) return;
  if (const auto* at = find_view(certificate.view)) {
    const auto& slot = certificate_of(*at, certificate.kind);
    if (slot && slot->block == certificate.block) return; // known already
  }
  auto& at = view_at(certificate.view);
  auto& slot = certificate_of(at, certificate.kind);
  if (slot) { // S10.6
    halt("two certificates of kind " + std::string(to_string(certificate.kind))
         + " for different blocks in view " + std::to_string(certificate.view)
         + "; more than f nodes are faulty");
    return;
  }
  const bool was_cleared = at.notarization || at.nullification;
  slot = certificate;
  for (const auto& [signer, signed_by] : certificate.votes) {
    const vote each{certificate.kind, signer, certificate.view, certificate.block, signed_by};
    check_own_log(each);
    note_vote(at, each);
  }
  check_consistent(certificate.view, at);
  // S15: the certificate that clears a view is stored before this node signs anything in a
  // later view. That is the first notarization or nullification of the view, or a finalization
  // of a view that the frontier has not passed yet.
  const bool clears =
      certificate.kind == item_kind::finalize ? certificate.view >= frontier_ : !was_cleared;
  if (clears) emit(persist{{certificate}});
  if (certificate.kind == item_kind::finalize && certificate.view > finalized_view_) {
    const auto earlier = std::exchange(finalized_view_, certificate.view);
    finalized_block_ = certificate.block;
    last_finalization_ = certificate;
    slow_views_ = 0; // S12.2
    // Single votes below the finalized view are useless, and would fill the memory during a
    // long catch-up. The loop cannot reach the end of `views_`, which has the certificate's
    // view.
    for (auto each = views_.lower_bound(earlier); each->first < certificate.view; ++each)
      for (auto* votes : {&each->second.notarize, &each->second.nullify, &each->second.finalize,
                          &each->second.late})
        votes->clear();
  }
}

/// S10.6: a finalization excludes a nullification and the notarization of another block.
void machine::check_consistent(view_number view, const view_record& at) {
  if (at.finalization && at.nullification)
    halt("view " + std::to_string(view)
         + " holds a finalization and a nullification; more than f nodes are faulty");
  else if (at.finalization && at.notarization
           && at.finalization->block != at.notarization->block)
    halt("view " + std::to_string(view)
         + " notarized one block and finalized another; more than f nodes are faulty");
}

/// Signs and broadcasts a vote. S15: the vote and its block are stored first.
void machine::cast(item_kind kind, view_number view, const digest& block,
                   const held_block* keep) {
  const auto local_vote = settings_.keys.make(kind, view, block);
  persist stored;
  if (keep && !keep->persisted) {
    stored.records.emplace_back(kept_block{keep->block});
    find_block(block)->persisted = true;
  }
  stored.records.emplace_back(local_vote);
  emit(std::move(stored));
  emit(broadcast{local_vote});
  add_vote(local_vote);
}

void machine::halt(std::string reason) {
  if (halted_) return;
  halted_ = halted{std::move(reason)};
  emit(*halted_);
}

/// S16.4: stops voting if `item` is signed by this node but missing in its vote log. Everything
/// is stored before it is sent (S15), so the data directory is an older copy, or another
/// process uses the key. Items of other nodes are ignored.
void machine::check_own_log(const signed_item& item) {
  if (item.signer != self() || item.position <= finalized_view_)
    return; // older votes were pruned
  const auto* at = find_view(item.position);
  if (at && item.kind == item_kind::proposal && at->proposal
      && at->proposal->id == item.subject)
    return;
  if (at && item.kind != item_kind::proposal) {
    const auto held = votes_of(*at, item.kind).find(self());
    if (held != votes_of(*at, item.kind).end() && held->second.subject == item.subject) return;
  }
  observe_from_now_on("other nodes hold a " + std::string(to_string(item.kind))
                      + " that this node's key signed in view " + std::to_string(item.position)
                      + ", and its vote log lacks it");
}

void machine::observe_from_now_on(std::string reason) {
  if (settings_.trusts_every_vote || observe_only_) return;
  observe_only_ = true;
  stopped_ = stop_voting{std::move(reason)};
  emit(*stopped_);
}

// --- the rules

/// Applies the rules until none changes anything, because one step can enable the next. For
/// example, our own vote completes a notarization, which starts a view that we lead.
void machine::advance() {
  for (bool moved = true; moved && !halted_;) {
    moved = advance_frontier();
    follow_finalization();
    measure_work();
    moved |= try_finalize();
    moved |= try_propose();
    moved |= try_notarize();
    moved |= try_nullify();
    moved |= try_deliver();
  }
  if (halted_) return;
  follow_source();
  catch_up();
  advance_read_round();
  hasten_status();
  if (now_.monotonic_ms >= next_status_ms_) send_status();
  schedule();
}

/// S5: moves the frontier to the lowest view that is not cleared.
bool machine::advance_frontier() {
  const auto before = frontier_;
  frontier_ = std::max(frontier_, finalized_view_ + 1);
  for (const auto* at = find_view(frontier_); at && (at->notarization || at->nullification);
       at = find_view(frontier_)) {
    // S12.2: a view that was notarized after this node gave it up counts, too. If that happens
    // to f + 1 nodes in each view, nothing becomes final, so the timeouts must grow.
    const bool gave_up = !at->notarization || voted(item_kind::nullify, frontier_);
    if (gave_up && !is_skipped(frontier_)) ++slow_views_;
    if (gave_up && at->proposal) suspend_early_proposals(); // S6.6
    ++frontier_;
  }
  if (frontier_ == before) return false;
  measure_lead_time(before);
  entered_ms_ = now_.monotonic_ms;
  work_since_ms_.reset();
  nullify_repeat_ms_ = 0;
  cut_asked_ = false;
  return true;
}

/// How many of these lanes have later batches available.
std::size_t machine::lanes_beyond(const std::vector<lane_tip>& tips) const {
  return std::ranges::count_if(
      tips, [&](const lane_tip& x) { return available_[x.lane].seq > x.seq; });
}

std::int64_t machine::gather_until_ms() const {
  const auto max_wait_ms = std::min(settings_.gather_ms, settings_.delta_ms / 4);
  return *work_since_ms_ + max_wait_ms * pace_.load_percent / 100;
}

/// S11 W1: whether the leader should wait for more batches. A busy mesh would otherwise spend
/// its time on the votes for small blocks. The leader waits until it has executed the parent
/// and as many lanes have batches as were busy before, but at most until `gather_until_ms`.
bool machine::gathers(const held_block& parent) const {
  return now_.monotonic_ms < gather_until_ms()
         && (parent.block->id != executed_.block->id
             || lanes_beyond(parent.full_cut) < busy_lanes_);
}

/// S6: proposes, or asks the mempool for a cut and goes on in on(cut_built).
bool machine::try_propose() {
  const auto view = frontier_;
  if (silent() || settings_.nodes.leader(view) != self()) return false;
  if (!work_since_ms_ && early_.empty()) return false;
  const auto* at = find_view(view);
  if ((at && at->proposal) || voted(item_kind::nullify, view)) return false; // S6.4
  if (is_skipped(view)) return false;
  const auto choice = best_parent();
  auto* parent = find_block(choice.block);
  if (!parent) {
    want_block(choice.block, settings_.nodes.leader(choice.view));
    return false;
  }
  if (!resolve_cut(*parent)) return false;
  if (must_close(choice)) { // S22.1
    propose(choice, {});
    return true;
  }
  if ((has_new_batches(choice) || has_early_batches(*parent)) && !cut_asked_) { // S11 W1, S6.5
    if (work_since_ms_ && gathers(*parent)) return false;
    cut_asked_ = true;
    emit(cut_wanted{choice.block, parent->full_cut, may_propose_early()});
    return false;
  }
  const bool has_waited = now_.monotonic_ms >= entered_ms_ + settings_.delta_ms;
  if ((has_open_suffix(choice) && has_waited) // S11 W2
      || (must_resume(choice) && (has_waited || choice.block == executed_.block->id))) { // W3
    propose(choice, {});
    return true;
  }
  return false;
}

/// Makes, stores and sends the block for the current view. It repeats the checks of
/// `try_propose`, because other events can come between the request for a cut and the mempool's
/// answer.
void machine::propose(const parent_choice& choice, std::vector<lane_tip> cut) {
  const auto view = frontier_;
  const auto* parent = find_block(choice.block);
  if (silent() || settings_.nodes.leader(view) != self() || voted(item_kind::nullify, view)
      || !parent || parent->full_cut.empty() || view_at(view).proposal)
    return;
  const auto& before = parent->block->content;
  block content{settings_.nodes.epoch,
                view,
                before.height + 1,
                choice.view,
                choice.block,
                std::move(cut),
                {executed_.block->content.height, executed_.execution},
                std::max(before.time_ms, now_.wall_ms),
                {},
                closing_after(*parent->block),
                block_salt(settings_.keys, view)};
  // Flush blocks are never executed (S23.2), so evidence in them would not reach the chain.
  if (!content.is_flush()) content.contradictions = evidence_for_block(*parent);
  const auto block = seal(settings_.keys, std::move(content));
  auto& held = hold(block);
  held.persisted = true;
  held.batches = batches_state::ready; // cuts contain only stored batches
  auto& at = view_at(view);
  at.proposal = block;
  at.proposed_here = true;
  proposed_ = {view, now_.monotonic_ms, block->content.cut};
  note_available_cut();
  emit(persist{{own_proposal{block}}}); // S15, S6.3
  emit(broadcast{with_justification(block)});
}

/// What an honest leader puts into `closes` of the child of `parent` (S22, S23). That is
/// nothing while no voter set is sealed. The first block after the sealing closes the epoch,
/// and names the next voter set. All its descendants are flush blocks, which also name that
/// first block.
std::optional<closing> machine::closing_after(const sealed_block& parent) const {
  const auto& before = parent.content;
  if (!ends_epoch(before)) return sealed_ ? std::optional(closing{*sealed_, {}}) : std::nullopt;
  return before.is_flush() ? before.closes : closing{before.closes->next, parent.id};
}

/// S22.2, S23.1: whether `closes` is what this node would have put there itself. Otherwise a
/// faulty leader could appoint the next voters. But the leader may have executed a sealing that
/// this node has not reached yet. So an unexpected closing block is invalid only when this node
/// has executed the height that the block claims.
machine::validity machine::judge_closing(const block& content,
                                         const sealed_block& parent) const {
  if (!content.closes)
    return ends_epoch(parent.content) ? validity::never : validity::valid; // S23.1
  if (!content.cut.empty()) return validity::never;                        // S22.1
  const auto expected = closing_after(parent);
  if (!expected) // S22.2
    return content.executed.height > executed_.block->content.height ? validity::wait
                                                                     : validity::never;
  return content.closes == expected ? validity::valid : validity::never; // S22.2, S23.1
}

/// S7.4: the parent is the highest finalized block, or notarized in a later view.
bool machine::parent_is_certified(const block& content) const {
  if (content.parent_view == finalized_view_) return content.parent == finalized_block_;
  const auto* at =
      content.parent_view > finalized_view_ ? find_view(content.parent_view) : nullptr;
  return at && at->notarization && at->notarization->block == content.parent;
}

/// S7.5: every view between the parent's and the block's is nullified.
bool machine::gap_is_nullified(const block& content) const {
  for (auto view = content.parent_view + 1; view < content.view; ++view) {
    const auto* at = find_view(view);
    if (!at || !at->nullification) return false;
  }
  return true;
}

/// S7.6 without evidence and batches: `never` means invalid whatever arrives later.
machine::validity machine::judge(const sealed_block& block, const held_block& parent) const {
  const auto& content = block.content;
  const auto& before = parent.block->content;
  if (content.height != before.height + 1 || content.parent_view != before.view)
    return validity::never;
  // The parent's time is always allowed. Otherwise the mesh would stop when a clock that was
  // ahead is set back.
  const auto latest = std::max(before.time_ms, now_.wall_ms + settings_.clock_tolerance_ms);
  if (content.time_ms < before.time_ms || content.time_ms > latest) return validity::never;
  std::uint64_t batches = 0;
  for (const auto& tip : content.cut) {
    if (!settings_.nodes.votes(tip.lane) || tip.seq <= parent.full_cut[tip.lane].seq)
      return validity::never;
    const auto added = tip.seq - parent.full_cut[tip.lane].seq;
    // Each lane is checked by itself as well, because huge numbers could make the sum overflow.
    if (added > limits::max_block_batches) return validity::never;
    batches += added;
  }
  if (batches > limits::max_block_batches) return validity::never;
  if (content.executed.height >= content.height) return validity::never;
  const auto own = executions_.find(content.executed.height);
  if (own != executions_.end() && own->second != content.executed.execution)
    return validity::never;
  return validity::valid;
}

/// S7.6: the evidence is genuine. The result depends only on the block, so callers keep it.
bool machine::evidence_is_valid(const block& content) const {
  return std::all_of(
      content.contradictions.begin(), content.contradictions.end(), [&](const evidence& each) {
        return contradicts(each.first, each.second) && settings_.keys.check(each.first)
               && settings_.keys.check(each.second);
      });
}

/// Checks S7.4 to S7.7 for the first proposal of `view`, and requests what is missing.
machine::validity machine::examine_proposal(view_number view) {
  const auto& proposed = view_at(view).proposal;
  const auto& content = proposed->content;
  if (!parent_is_certified(content)) return validity::wait; // S7.4
  if (!gap_is_nullified(content)) return validity::wait;    // S7.5
  auto* parent = find_block(content.parent);
  if (!parent) {
    want_block(content.parent, proposed->leader);
    return validity::wait;
  }
  if (!resolve_cut(*parent)) return validity::wait;
  if (judge(*proposed, *parent) == validity::never) return validity::never; // S7.6
  if (const auto closing_validity = judge_closing(content, *parent->block);
      closing_validity != validity::valid)
    return closing_validity;
  auto& valid_evidence = view_at(view).valid_evidence;
  if (!valid_evidence) valid_evidence = evidence_is_valid(content);
  if (!*valid_evidence) return validity::never;
  auto& proposed_block = hold(proposed);
  if (!resolve_cut(proposed_block)) return validity::wait;
  if (proposed_block.batches == batches_state::invalid) return validity::never;
  if (proposed_block.batches == batches_state::unknown)
    require(proposed_block, /*certified=*/false);
  return proposed_block.batches == batches_state::ready ? validity::valid
                                                        : validity::wait; // S7.7
}

bool machine::try_notarize() {
  const auto view = frontier_; // S7.1
  const auto* at = find_view(view);
  if (silent() || !at || !at->proposal) return false;                                    // S7.2
  if (voted(item_kind::notarize, view) || voted(item_kind::nullify, view)) return false; // S7.3
  const auto verdict = examine_proposal(view);
  if (verdict == validity::wait) return false;
  if (verdict == validity::never) { // S8.2
    cast(item_kind::nullify, view, {}, nullptr);
    return true;
  }
  const auto id = view_at(view).proposal->id;
  cast(item_kind::notarize, view, id, find_block(id));
  skip_views_after(view);
  return true;
}

/// S8: gives up the current view, or repeats the vote that did (S14.3).
bool machine::try_nullify() {
  const auto view = frontier_;
  if (silent()) return false;
  const auto* at = find_view(view);
  if (voted(item_kind::nullify, view)) { // S14.3
    if (work_since_ms_ && now_.monotonic_ms >= nullify_repeat_ms_) {
      // `nullify_repeat_ms_` is 0 until the first call after our vote, which only starts the
      // timer.
      if (nullify_repeat_ms_ != 0) emit(broadcast{at->nullify.at(self())});
      nullify_repeat_ms_ = now_.monotonic_ms + 2 * settings_.delta_ms;
    }
    return false;
  }
  if (voted(item_kind::finalize, view)) return false;                                   // S8
  const bool leader_gave_up = at && at->nullify.contains(settings_.nodes.leader(view)); // S8.3
  const bool expired = work_since_ms_ && now_.monotonic_ms >= nullify_deadline();       // S8.1
  // S8.4: a node without work has no timer of its own, so it must join, or the view could stay
  // open forever.
  const bool joins = at && others_gave_up(*at);
  if (!leader_gave_up && !joins && !expired) return false;
  cast(item_kind::nullify, view, {}, nullptr);
  if (expired) skip_views_after(view);
  return true;
}

/// S9: votes for every notarized view above the finalized one, whether current or not.
bool machine::try_finalize() {
  if (silent()) return false;
  bool cast_any = false;
  std::vector<view_number> open;
  for (auto at = views_.upper_bound(finalized_view_); at != views_.end(); ++at)
    if (at->second.notarization) open.push_back(at->first); // S9.1
  for (const auto view : open) {
    if (voted(item_kind::finalize, view)) continue; // S9.2
    if (voted(item_kind::nullify, view)) continue;  // S9.2
    const auto& at = view_at(view);
    const auto& notarization = *at.notarization;
    // S9.3: the leader made two proposals, and this node notarized the other one. Both votes
    // together would be evidence against this node (S18.1).
    if (const auto own = at.notarize.find(self());
        own != at.notarize.end() && own->second.subject != notarization.block)
      continue;
    auto* block = find_block(notarization.block);
    if (!block) {
      // An honest signer has stored the block before it voted (S15), so we ask a signer first.
      want_block(notarization.block, notarization.votes.front().first);
      continue;
    }
    if (!resolve_cut(*block)) continue;
    require(*block, /*certified=*/true);
    if (block->batches != batches_state::ready) continue; // S9.4
    cast(item_kind::finalize, view, block->block->id, block);
    cast_any = true;
  }
  return cast_any;
}

/// S10.2: passes final blocks to the executor in order of height, once their batches are
/// stored.
bool machine::try_deliver() {
  bool moved = false;
  // The batches of several blocks are requested at once, so that their fetches overlap.
  for (auto i = delivered_; i < final_chain_.size() && i < delivered_ + required_ahead; ++i) {
    auto* held = find_block(final_chain_[i]);
    if (resolve_cut(*held)) require(*held, /*certified=*/true);
  }
  while (delivered_ < final_chain_.size() && delivered_ < settings_.undelivered_blocks) {
    auto* block = find_block(final_chain_[delivered_]);
    if (block->full_cut.empty() || block->batches != batches_state::ready) break;
    const auto* at = find_view(block->block->content.view);
    const bool has_finalization =
        at && at->finalization && at->finalization->block == block->block->id;
    deliver next{block->block, block->full_cut,
                 has_finalization ? at->finalization : std::nullopt};
    if (block->block->content.closes) { // S23.3
      // The proof must begin with the closing block. `closed_` has only the block that got the
      // finalization, and that can be a flush block.
      auto& blocks = next.proof.emplace(*closed_).blocks;
      if (blocks.front()->id != block->block->id) blocks.insert(blocks.begin(), block->block);
    }
    pass_on(next);
    emit(std::move(next));
    ++delivered_;
    moved = true;
  }
  return moved;
}

const digest& machine::final_tip() const {
  return final_chain_.empty() ? executed_.block->id : final_chain_.back();
}

block_height machine::final_height() const {
  return executed_.block->content.height + final_chain_.size();
}

void machine::follow_finalization() {
  if (finalized_view_ > executed_.block->content.view) extend_final_chain(finalized_block_);
}

/// S23.2: the newest block that must be executed if `final_block` is final. That is the block
/// itself, unless it is a flush block. These are never executed, and only prove that the
/// closing block is final. The first such proof, or the closing block's own, is kept in
/// `closed_`.
digest machine::last_to_deliver(const digest& final_block) {
  const auto* block = find_block(final_block);
  if (!block || !ends_epoch(block->block->content)) return final_block;
  const auto& content = block->block->content;
  const auto* at = find_view(content.view);
  if (!closed_ && at && at->finalization) closed_ = {{block->block}, *at->finalization};
  return content.is_flush() ? content.closes->first : final_block;
}

/// S10.1: appends `final_block` and its ancestors to the chain of final blocks.
///
/// It follows the parent digests down to the end of that chain. If a block is missing on the
/// way, it appends nothing; `advance` calls it again after the next event. If the way leads
/// past the end of the chain, two final blocks conflict, and the node halts.
void machine::extend_final_chain(const digest& final_block) {
  std::vector<digest> path;
  for (auto id = last_to_deliver(final_block); id != final_tip();) {
    const auto* block = find_block(id);
    if (!block) {
      // Further behind, ranges bring the blocks (S17). Fetching them one by one from the top
      // would keep all of them in memory.
      if (path.size() < near_gap || quorum_is_not_ahead(settings_, peers_, final_height()))
        want_block(id, settings_.nodes.leader(finalized_view_));
      // S17.7
      const auto after = find_block(final_tip())->block->content.view;
      if (finalized_view_ > after + views_above_gap)
        forget_between(views_, blocks_, after, finalized_view_ - views_above_gap);
      return;
    }
    if (block->block->content.height <= final_height()) {
      // A block below the tip is either on the chain already, or a conflict (S10.6).
      const auto below = block->block->content.height;
      const auto base = executed_.block->content.height;
      if (path.empty() && below > base && final_chain_[below - base - 1] == id) return;
      return halt("the final block at height " + std::to_string(below)
                  + " conflicts with one that was final before; more than f nodes are faulty");
    }
    // A closing block can only be the newest block of the path, and `last_to_deliver` has then
    // kept its proof. Below another block, it has an ordinary descendant, which S23.1 forbids.
    if (block->block->content.closes && (!closed_ || !path.empty()))
      return halt("a final block follows the end of its epoch; more than f nodes are faulty");
    path.push_back(id);
    id = block->block->content.parent;
  }
  if (path.empty()) return;
  final_chain_.insert(final_chain_.end(), path.rbegin(), path.rend());
  for (const auto& each : path)
    settle_evidence(find_block(each)->block->content);
  // S15: the ancestors are final only by this certificate, and peers ask for it after a
  // restart.
  if (const auto* at = find_view(find_block(final_block)->block->content.view);
      path.size() > 1 && at && at->finalization)
    emit(persist{{*at->finalization}});
  behind_since_ms_.reset();
}

// --- blocks

machine::held_block* machine::find_block(const digest& id) {
  const auto at = blocks_.find(id);
  return at == blocks_.end() ? nullptr : &at->second;
}

machine::held_block& machine::hold(const block_ptr& block) {
  wanted_.erase(block->id);
  return blocks_.try_emplace(block->id, held_block{.block = block}).first->second;
}

/// A block lists only the lanes that it moves, so its full cut depends on its ancestors. This
/// finds the nearest ancestor whose full cut is known, and computes those of the blocks from
/// there up to `block`. False if an ancestor is missing, or if a cut names a lane that does not
/// exist.
bool machine::resolve_cut(held_block& block) {
  std::vector<held_block*> unresolved;
  auto* at = &block;
  while (at->full_cut.empty()) {
    unresolved.push_back(at);
    auto* parent = find_block(at->block->content.parent);
    if (!parent) {
      if (unresolved.size() < near_gap
          || quorum_is_not_ahead(settings_, peers_, final_height()))
        want_block(at->block->content.parent, at->block->leader);
      return false;
    }
    at = parent;
  }
  for (; !unresolved.empty(); unresolved.pop_back()) {
    auto full = at->full_cut;
    at = unresolved.back();
    for (const auto& tip : at->block->content.cut) {
      if (tip.lane >= full.size()) return false; // invalid; `judge` says so for a proposal
      full[tip.lane] = tip;
    }
    at->full_cut = std::move(full);
  }
  return true;
}

/// S7.7: asks the mempool for the batches of a block: once for a proposal, and once more when
/// the block is certified. If a lane has forked, the mempool stores the other branch only for a
/// certified block (S1.7). So a block whose batches were `invalid` is asked for again, too.
void machine::require(held_block& block, bool certified) {
  if (block.batches == batches_state::ready || block.batches == batches_state::asked_certified)
    return;
  if (block.batches != batches_state::unknown && !certified) return;
  const auto* parent = find_block(block.block->content.parent);
  if (!parent || parent->full_cut.empty() || block.full_cut.empty()) return;
  if (block.block->content.cut.empty()) {
    block.batches = batches_state::ready;
    return;
  }
  block.batches = certified ? batches_state::asked_certified : batches_state::asked;
  emit(batches_wanted{block.block->id, parent->full_cut, block.full_cut, certified,
                      block.block->leader});
}

/// Requests a missing block from `first_peer`, unless a request is open already.
/// `retry_wanted_blocks` goes on with the other peers in turn, one in each Δ.
void machine::want_block(const digest& id, node_index first_peer) {
  if (wanted_.size() >= 4u * settings_.nodes.size)
    return; // it is requested again later if needed
  const auto [at, fresh] = wanted_.try_emplace(id);
  if (!fresh) return;
  at->second = {now_.monotonic_ms, static_cast<node_index>((first_peer + 1) % peers_.size()),
                0};
  if (first_peer != self() && peers_[first_peer].up)
    emit(send{first_peer, fetch_block{id}});
  else
    at->second.asked_ms =
        now_.monotonic_ms - settings_.delta_ms; // so the next alarm asks a peer
}

void machine::retry_wanted_blocks() {
  for (auto& [id, want] : wanted_) {
    if (now_.monotonic_ms < want.asked_ms + settings_.delta_ms) continue;
    want.asked_ms = now_.monotonic_ms;
    ++want.attempts;
    for (std::size_t i = 0; i < peers_.size(); ++i) {
      const auto peer = want.next_peer;
      want.next_peer = static_cast<node_index>((want.next_peer + 1) % peers_.size());
      if (!serves_blocks(peer)) continue;
      emit(send{peer, fetch_block{id}});
      break;
    }
  }
  // Give up after two rounds: a faulty leader may have named a block that does not exist.
  // Blocks that are still needed are requested again.
  std::erase_if(wanted_, [&](const auto& each) {
    return each.second.attempts > 2u * settings_.nodes.size;
  });
}

// --- work and time

const machine::view_record* machine::find_view(view_number view) const {
  const auto at = views_.find(view);
  return at == views_.end() ? nullptr : &at->second;
}

bool machine::voted(item_kind kind, view_number view) const {
  const auto* at = find_view(view);
  return at && votes_of(*at, kind).contains(self());
}

bool machine::in_window(view_number view) const { // S4.3
  return view > finalized_view_ && view <= frontier_ + 4u * settings_.nodes.size;
}

/// The notarized or finalized block with the highest view before `below`. If `below` is the
/// frontier, the next proposal can have this block as its parent, because all views
/// between are nullified (S5).
machine::parent_choice machine::highest_notarized(view_number below) const {
  for (auto at = views_.rbegin(); at != views_.rend() && at->first > finalized_view_; ++at)
    if (at->first < below && at->second.notarization)
      return {at->first, at->second.notarization->block};
  return {finalized_view_, finalized_block_};
}

bool machine::has_new_batches(const parent_choice& choice) const {
  const auto parent = blocks_.find(choice.block);
  return parent != blocks_.end() && !ends_epoch(parent->second.block->content)
         && lanes_beyond(parent->second.full_cut) > 0;
}

/// S22.3: the next voter set is sealed, and no block up to this parent has closed the epoch.
bool machine::must_close(const parent_choice& choice) const {
  const auto parent = blocks_.find(choice.block);
  return sealed_ && parent != blocks_.end() && !ends_epoch(parent->second.block->content);
}

/// Turns the executor's `resume_after_ms_` into a time of the monotonic clock. The wait counts
/// from the time of the executed block, which is by its leader's clock. That clock can be ahead
/// of ours, so the wait never begins later than now.
void machine::plan_resume() {
  constexpr std::int64_t max_credit_wait_ms = 2000, usual_skew_ms = 200;
  if (!resume_after_ms_ || settings_.retired) return;
  const auto age_ms = now_.wall_ms - executed_.block->content.time_ms;
  auto wait_ms = *resume_after_ms_ - std::max<std::int64_t>(age_ms, 0);
  resume_after_ms_.reset();
  // S33.3: a short wait is one for credit, which returns as the time of blocks advances. After
  // a block from the future, that time stands still, and only more blocks bring credit back.
  // Waiting would not help then.
  if (wait_ms < max_credit_wait_ms && age_ms < -usual_skew_ms)
    wait_ms = std::min(wait_ms, settings_.gather_ms / 2);
  resume_ms_ = now_.monotonic_ms + wait_ms;
}

/// S11 W3: a deferred operation can run now. Only a block runs it, so the mesh needs one even
/// without new batches. A final block that is not executed yet may run it, so this waits for
/// those.
bool machine::must_resume(const parent_choice& choice) const {
  const auto parent = blocks_.find(choice.block);
  return resume_ms_ && now_.monotonic_ms >= *resume_ms_
         && finalized_view_ <= executed_.block->content.view && parent != blocks_.end()
         && !ends_epoch(parent->second.block->content);
}

/// S11 W2: whether the block, or an ancestor that is not final, can change a table. Such a
/// block may have missed its own finalization. It then becomes final only through a later
/// block, so the mesh must not go idle. A missing block counts, because it may have batches.
/// While operations are deferred, an empty one counts, too, because it can run them (S33.5).
bool machine::has_open_suffix(const parent_choice& choice) const {
  const bool has_backlog = resume_after_ms_ || resume_ms_;
  for (auto at = choice; at.view > finalized_view_;) {
    const auto block = blocks_.find(at.block);
    if (block == blocks_.end() || !block->second.block->content.cut.empty()) return true;
    if (block->second.block->content.closes) return !closed_; // S22.3
    if (has_backlog) return true;
    at = {block->second.block->content.parent_view, block->second.block->content.parent};
  }
  return false;
}

void machine::measure_work() { // S11
  const auto parent = best_parent();
  // The parent may be missing, for example after a restart or if this node nullified its view.
  if (auto* held = find_block(parent.block))
    resolve_cut(*held);
  else
    want_block(parent.block, settings_.nodes.leader(parent.view));
  plan_resume();
  if (!has_new_batches(parent) && !has_open_suffix(parent) && !must_close(parent)
      && !must_resume(parent))
    work_since_ms_.reset();
  else if (!work_since_ms_) {
    work_since_ms_ = now_.monotonic_ms;
    next_status_ms_ = std::min(next_status_ms_, now_.monotonic_ms + settings_.delta_ms);
  }
}

std::int64_t machine::backoff(std::int64_t base_ms) const { // S12.2
  auto scaled = base_ms;
  for (std::uint64_t i = 0; i < std::min(slow_views_, max_backoff_steps); ++i)
    scaled = scaled * 3 / 2;
  return std::min(scaled, 25 * base_ms);
}

std::int64_t machine::nullify_deadline() const { // S12.1, S13
  const auto since = std::max(entered_ms_, *work_since_ms_);
  if (is_skipped(frontier_)) return since;
  const auto* at = find_view(frontier_);
  return since + backoff((at && at->proposal ? 3 : 2) * settings_.delta_ms);
}

/// The owner keeps only one alarm, so this sets it to the earliest time at which a rule can
/// apply without another event.
void machine::schedule() {
  auto next = next_status_ms_;
  const auto consider = [&next](std::int64_t at) { next = std::min(next, at); };
  if (work_since_ms_ && !silent()) {
    const bool gave_up = voted(item_kind::nullify, frontier_);
    consider(gave_up ? nullify_repeat_ms_ : nullify_deadline());
    const auto* at = find_view(frontier_);
    if (settings_.nodes.leader(frontier_) == self() && !gave_up && !(at && at->proposal))
      for (const auto due_ms : {gather_until_ms(), entered_ms_ + settings_.delta_ms}) // S11
        if (now_.monotonic_ms < due_ms) consider(due_ms);
  }
  for (const auto& [id, want] : wanted_)
    consider(want.asked_ms + settings_.delta_ms);
  // These three are the reasons for which `catch_up` waits: for an answer, for a peer's pause,
  // and for Δ before the first request. With a full `final_chain_`, it waits for the executor.
  if (range_asked_ms_)
    consider(*range_asked_ms_ + 4 * settings_.delta_ms);
  else if (range_due_ms_)
    consider(*range_due_ms_);
  else if (behind_since_ms_ && final_chain_.size() < 2 * settings_.undelivered_blocks)
    consider(*behind_since_ms_ + settings_.delta_ms);
  if (attest_ms_) consider(*attest_ms_);
  if (read_round_) consider(read_round_->ask_ms);
  if (resume_ms_ && now_.monotonic_ms < *resume_ms_) consider(*resume_ms_);
  next = std::max(next, now_.monotonic_ms + 1);
  if (next == alarm_ms_) return;
  alarm_ms_ = next;
  emit(set_alarm{next});
}

// --- status and repetition

/// The `finalized_height` of a status is the executed height, which can be below
/// `final_height()`. Peers request ranges up to it, and those are read from the ledger.
status machine::own_status() const {
  return {.frontier = frontier_,
          .finalized_view = finalized_view_,
          .finalized_height = executed_.block->content.height,
          .pending = work_since_ms_.has_value(),
          .votes = !observe_only_,
          .head_height = head_height(),
          .declines = reported_declines_,
          .lead_ms = lead_times_.latest_ms(),
          .unheard = reported_unheard_,
          .source = source()};
}

void machine::send_status() { // S14.1
  const bool had_declined = std::exchange(reported_declines_, declines());
  if (had_declined) skipped_until_ms_ = now_.monotonic_ms + 4 * settings_.delta_ms;
  reported_unheard_ = unheard_voters();
  if (peers_.size() > 1) emit(broadcast{own_status()});
  const auto idle_ms = std::min(settings_.idle_status_ms, 2 * settings_.delta_ms);
  next_status_ms_ = now_.monotonic_ms + (work_since_ms_ ? settings_.delta_ms : idle_ms);
}

/// S14.2: sends a peer what its status shows that it lacks, at most once per Δ. Votes and
/// proposals are broadcast only once, and can be lost even while a link is up. Without this
/// repetition, a few lost votes could stop the mesh.
void machine::push_to(node_index index, const status& theirs) {
  auto& peer = peers_[index];
  if (!settings_.nodes.votes(self()) || !settings_.nodes.votes(index)) return; // S31.1
  if (peer.pushed_ms != 0 && now_.monotonic_ms < peer.pushed_ms + settings_.delta_ms) return;
  const auto before = out_.size();
  if (theirs.finalized_view < finalized_view_ && last_finalization_)
    emit(send{index, *last_finalization_});
  if (theirs.frontier < frontier_) {
    std::size_t sent = 0;
    for (auto at = views_.lower_bound(std::max(theirs.frontier, finalized_view_ + 1));
         at != views_.end() && at->first < frontier_ && sent < max_pushed_certificates; ++at)
      for (const auto* each : {&at->second.notarization, &at->second.nullification})
        if (*each) {
          emit(send{index, **each});
          ++sent;
        }
  }
  if (work_since_ms_.has_value() != theirs.pending && theirs.frontier >= frontier_) {
    // Only one of us has work. The peer may have left the view of our best parent by a
    // nullification, and so lack its notarization. With it, an idle peer sees the work (W2),
    // and a peer with work sees that the block which it takes for work is abandoned (S35).
    const auto parent = best_parent();
    const auto known_view = theirs.pending ? std::max(theirs.finalized_view, finalized_view_)
                                           : theirs.finalized_view;
    const auto* at = parent.view > known_view ? find_view(parent.view) : nullptr;
    if (at && at->notarization) emit(send{index, *at->notarization});
  }
  if (theirs.pending && !silent()) {
    std::size_t sent = 0;
    for (auto at = views_.upper_bound(theirs.finalized_view);
         at != views_.end() && sent < max_pushed_votes; ++at) {
      for (const auto* votes :
           {&at->second.notarize, &at->second.nullify, &at->second.finalize})
        if (const auto own = votes->find(self()); own != votes->end()) {
          emit(send{index, own->second});
          ++sent;
        }
      if (at->second.proposed_here && at->first >= theirs.frontier)
        emit(send{index, with_justification(at->second.proposal)});
    }
  }
  // The pause begins only if something was sent. The time is at least 1, because 0 means
  // "never".
  if (out_.size() != before) peer.pushed_ms = std::max<std::int64_t>(now_.monotonic_ms, 1);
}

/// S6.3: the parent's certificate, and up to 64 nullifications of the views between.
proposal machine::with_justification(const block_ptr& block) const {
  proposal justified{block, {}};
  const auto& content = block->content;
  const auto* parent = find_view(content.parent_view);
  if (parent && parent->notarization)
    justified.justification.push_back(*parent->notarization);
  else if (last_finalization_ && last_finalization_->view == content.parent_view)
    justified.justification.push_back(*last_finalization_);
  // The `<=` below leaves one more place, for the parent's certificate.
  for (auto at = views_.upper_bound(content.parent_view);
       at != views_.end() && at->first < content.view; ++at)
    if (at->second.nullification && justified.justification.size() <= max_inline_nullifications)
      justified.justification.push_back(*at->second.nullification);
  return justified;
}

// --- catching up (S17), and attestations

/// Whether blocks can be requested from the peer. It may be a voter of a later epoch only
/// (S26.3).
bool machine::serves_blocks(node_index peer) const {
  return peers_[peer].up && !peers_[peer].is_observer && !settings_.retired;
}

/// A height that at least one honest node has executed: the highest f claims may be false.
block_height machine::claimed_height() const {
  std::vector<block_height> claims;
  for (node_index i = 0; i < peers_.size(); ++i)
    claims.push_back(serves_blocks(i) ? peers_[i].last.finalized_height : 0);
  std::sort(claims.rbegin(), claims.rend());
  return claims[settings_.nodes.faulty()];
}

/// S16.7: whether peers confirm that this node has all blocks, so that it may serve clients
/// after a loss of data. That needs f + 1 voters that are not ahead of it, or all other voters.
/// Those without their vote key do not count towards the f + 1, because they may have lost
/// blocks, too.
bool machine::is_up_to_date() const {
  const auto height = executed_.block->content.height;
  // The only voter has nobody to ask. If it has lost its votes and all blocks, it needs a
  // backup.
  if (settings_.nodes.voters == decltype(settings_.nodes.voters){self()})
    return !observe_only_ || height > 0;
  std::size_t intact = 0;
  bool all_confirm = true;
  for (const auto voter : settings_.nodes.voters) {
    if (voter == self()) continue;
    const auto& peer = peers_[voter];
    const bool confirms = peer.up && peer.reported_height && *peer.reported_height <= height;
    all_confirm &= confirms;
    if (confirms && peer.last.votes) ++intact;
  }
  return (all_confirm || intact > settings_.nodes.faulty()) && claimed_height() <= height;
}

/// S17: the peer for the next range request. Peers that failed lately are the last choice
/// (S17.4): it is better to wait for a peer that has just answered.
machine::range_source machine::next_range_source() const {
  range_source candidate;
  for (const bool also_failed : {false, true}) {
    for (std::size_t i = 1; i <= peers_.size(); ++i) {
      const auto index = static_cast<node_index>((range_peer_ + i) % peers_.size());
      const auto& peer = peers_[index];
      if (!serves_blocks(index) || peer.last.finalized_height <= final_height()) continue;
      const bool failed = peer.range_failed_ms != 0
                          && now_.monotonic_ms < peer.range_failed_ms + 60 * settings_.delta_ms;
      if (failed && !also_failed) continue;
      if (now_.monotonic_ms >= peer.range_free_ms) return {index, {}};
      candidate.free_ms =
          std::min(candidate.free_ms.value_or(peer.range_free_ms), peer.range_free_ms);
    }
    if (candidate.free_ms) break;
  }
  return candidate;
}

/// S17.1: requests final blocks from one peer at a time. It is normal that a peer is slightly
/// ahead, because the votes for its newest blocks are still on their way to us. So unless the
/// gap is large, or cannot close by itself, we wait for Δ first.
void machine::catch_up() {
  range_due_ms_.reset();
  if (range_asked_ms_ && now_.monotonic_ms >= *range_asked_ms_ + 4 * settings_.delta_ms) {
    // S17.4: forget the height that the peer claimed, until it claims it again.
    peers_[range_peer_].last.finalized_height = 0;
    peers_[range_peer_].range_failed_ms = now_.monotonic_ms;
    range_asked_ms_.reset();
  }
  block_height target = 0;  // the highest claim: maybe only one node has these blocks
  bool epoch_ended = false; // then peers no longer repeat their votes
  for (node_index i = 0; i < peers_.size(); ++i) {
    if (!serves_blocks(i)) continue;
    target = std::max(target, peers_[i].last.finalized_height);
    epoch_ended |= peers_[i].epoch > settings_.nodes.epoch;
  }
  // After a closing block, all further blocks belong to the machine of the next epoch.
  if (target <= final_height() || ends_epoch(find_block(final_tip())->block->content)) {
    behind_since_ms_.reset();
    range_asked_ms_.reset();
    return;
  }
  if (!behind_since_ms_) behind_since_ms_ = now_.monotonic_ms;
  const bool has_gap = subscription_ && subscription_->passed_height > final_height(); // S31.6
  const bool far = epoch_ended || has_gap || target > final_height() + near_gap;
  if (!far && now_.monotonic_ms < *behind_since_ms_ + settings_.delta_ms) return;
  if (range_asked_ms_) return;
  if (final_chain_.size() >= 2 * settings_.undelivered_blocks)
    return; // continue when some are executed
  const auto [peer, free_ms] = next_range_source();
  range_due_ms_ = free_ms;
  if (!peer) return;
  range_peer_ = *peer;
  range_asked_ms_ = now_.monotonic_ms;
  peers_[range_peer_].range_free_ms = now_.monotonic_ms + range_asking_ms;
  emit(send{range_peer_, fetch_range{final_height() + 1}});
}

void machine::send_due_attestation() {
  if (!attest_ms_ || *attest_ms_ > now_.monotonic_ms) return;
  attest_ms_.reset();
  if (silent()) return;
  const auto height = executed_.block->content.height;
  own_attestation_ = settings_.keys.make(item_kind::attestation, height, executed_.execution);
  peers_[self()].attested = height;
  if (peers_.size() > 1) emit(broadcast{attestation{*own_attestation_}});
  add_to_head(*own_attestation_);
}

/// S37.5: a new machine attests the block from which it starts.
void machine::attest_again() {
  if (attest_ms_ || executed_.block->content.height == 0) return;
  attest_ms_ = now_.monotonic_ms;
  send_due_attestation();
}

/// S37.4: collects an attestation, which must agree with this node's own digest. Those of a
/// quorum for one height form a head, which proves all receipts up to this height to outsiders.
void machine::add_to_head(const signed_item& attested) {
  const auto height = attested.position;
  if (height <= head_height()) return;
  auto& of_signer = peers_[attested.signer].agreeing;
  of_signer.emplace(height, attested.signed_by);
  if (of_signer.size() > agreeing_attestations) of_signer.erase(of_signer.begin());
  proofs::signed_head head{settings_.nodes.epoch, height, attested.subject};
  for (const auto voter : settings_.nodes.voters) {
    const auto& agreeing = peers_[voter].agreeing;
    if (const auto found = agreeing.find(height); found != agreeing.end())
      head.signatures.emplace_back(voter, found->second);
  }
  if (head.signatures.size() < settings_.nodes.quorum()) return;
  if (!subscribers_.empty()) emit(multicast{subscribers_, head_message{head}}); // S31.5
  head_ = std::make_shared<const proofs::signed_head>(std::move(head));
  for (auto& peer : peers_)
    peer.agreeing.erase(peer.agreeing.begin(), peer.agreeing.upper_bound(height));
}

/// S10.5: signs the root of the log. While blocks follow each other quickly, every 16th height
/// is enough, because a digest covers all heights below.
void machine::attest(block_height height, const digest& execution, std::int64_t block_gap_ms) {
  executions_[height] = execution;
  if (executions_.size() > remembered_executions) executions_.erase(executions_.begin());
  peers_[self()].attested = height;
  constexpr block_height attestation_interval = 16;
  const bool at_once = height % attestation_interval == 0
                       || (final_chain_.empty() && block_gap_ms >= attestation_pause_ms);
  attest_ms_ = now_.monotonic_ms + (at_once ? 0 : attestation_pause_ms);
  send_due_attestation();
  for (node_index i = 0; i < peers_.size(); ++i) {
    auto& early = peers_[i].early;
    while (!early.empty() && early.begin()->first <= height) {
      const auto attested = early.begin()->second;
      early.erase(early.begin());
      compare_attestation(i, attested);
    }
  }
}

/// S10.6: compares a peer's result with our own, and halts if f + 1 nodes agree on another one.
/// One of them is honest, so our tables are the wrong ones. The signature is verified only if
/// it matters: if the digest differs, or if it can become part of a new head.
void machine::compare_attestation(node_index sender, const signed_item& attested) {
  const auto height = attested.position;
  const auto& execution = attested.subject;
  auto& peer = peers_[attested.signer];
  const auto local_execution = executions_.find(height);
  if (local_execution == executions_.end()) return; // older than the digests that are kept
  const bool is_equal = local_execution->second == execution;
  if ((!is_equal || height > head_height()) // S10.5
      && !note_signature(sender, settings_.keys.check(attested)))
    return;
  if (is_equal) {
    peer.attested = std::max(peer.attested, height);
    return add_to_head(attested);
  }
  // A new series of differences begins if the peer has agreed with us since its last one.
  if (!peer.differing || peer.attested >= peer.differing->first) peer.first_differing = height;
  peer.differing = {height, execution};
  const auto same = std::count_if(peers_.begin(), peers_.end(), [&](const auto& each) {
    return each.differing == peer.differing;
  });
  if (same > settings_.nodes.faulty())
    halt("this node's tables differ: at height " + std::to_string(height) + " it computed "
         + local_execution->second.short_hex() + " and " + std::to_string(same)
         + " nodes computed " + execution.short_hex() + "; compare tables with: tally compare");
}

// --- snapshot

snapshot machine::take_snapshot() const {
  snapshot snapshot;
  snapshot.epoch = settings_.nodes.epoch;
  snapshot.frontier = frontier_;
  snapshot.finalized_view = finalized_view_;
  snapshot.finalized_height = final_height();
  snapshot.executed_height = executed_.block->content.height;
  std::vector<block_height> attested;
  for (const auto voter : settings_.nodes.voters)
    attested.push_back(peers_[voter].attested);
  std::sort(attested.rbegin(), attested.rend());
  snapshot.attested_height = attested[settings_.nodes.quorum() - 1];
  snapshot.leader = settings_.nodes.leader(frontier_);
  snapshot.pending = work_since_ms_.has_value();
  snapshot.observing = observe_only_;
  snapshot.halted = halted_.has_value();
  snapshot.claimed_height = claimed_height();
  snapshot.catching_up = snapshot.claimed_height > final_height() + near_gap;
  snapshot.views_given_up = slow_views_;
  snapshot.is_up_to_date = is_up_to_date();
  snapshot.in_sync_at_ms = in_sync_at_ms();
  snapshot.head = head_;
  snapshot.evidence = evidence_;
  snapshot.pending_evidence = pending_evidence_.size();
  snapshot.views_held = views_.size();
  snapshot.blocks_held = blocks_.size();
  snapshot.waiting_for = waiting_for();
  return snapshot;
}

std::string machine::waiting_for() const {
  if (!work_since_ms_) return {};
  const auto* at = find_view(frontier_);
  const auto leader = std::to_string(settings_.nodes.leader(frontier_));
  if (!at || !at->proposal)
    return is_skipped(frontier_)
               ? "the leader, node " + leader + ", is absent or declines; its view is skipped"
               : "the proposal of node " + leader;
  const auto of_quorum = " of " + std::to_string(settings_.nodes.quorum());
  if (!voted(item_kind::notarize, frontier_) && !voted(item_kind::nullify, frontier_))
    return "the parent, certificates or batches of node " + leader + "'s proposal";
  return "votes: notarize " + std::to_string(at->notarize.size()) + of_quorum + ", nullify "
         + std::to_string(at->nullify.size()) + of_quorum;
}

} // namespace tallymesh::consensus
