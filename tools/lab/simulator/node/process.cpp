#include "tools/lab/simulator/node/process.hpp"

#include "messages/base/overload.hpp"
#include "messages/protocol/peer_protocol.hpp"
#include "tools/lab/simulator/checker/rule_names.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

namespace {

const consensus::persist* as_persist(const consensus::effect& effect) {
  return std::get_if<consensus::persist>(&effect);
}
const mempool::persist* as_persist(const mempool::effect& effect) {
  return std::get_if<mempool::persist>(&effect);
}

part part_of(const wire_message& message) {
  return receiver_of_kind(message.index()) == peer_actor::mempool ? part::lanes
                                                                  : part::agreement;
}

std::string describe_record(const consensus::record& stored) {
  return std::visit(overload{[](const vote& each) { return describe(each); },
                             [](const consensus::own_proposal& each) {
                               return "own proposal " + describe(each.block->content);
                             },
                             [](const consensus::kept_block& each) {
                               return "block " + describe(each.block->content);
                             },
                             [](const certificate& each) { return describe(each); }},
                    stored);
}

/// Messages between the two machines. Other events are in the trace already.
std::string describe_event(const agreement_event& event) {
  if (const auto* each = std::get_if<machines::work_changed>(&event))
    return "  . available " + describe(each->available) + " early " + describe(each->early);
  if (const auto* each = std::get_if<machines::cut_built>(&event))
    return "  . cut built on " + each->parent.short_hex() + " " + describe(each->cut);
  if (const auto* each = std::get_if<machines::batches_ready>(&event))
    return "  . batches ready of " + each->block.short_hex();
  if (const auto* each = std::get_if<machines::batches_invalid>(&event))
    return "  . batches invalid of " + each->block.short_hex();
  if (const auto* each = std::get_if<machines::evidence_found>(&event))
    return "  . evidence " + describe(each->proof.first) + " against "
           + describe(each->proof.second);
  return {};
}

std::string describe_event(const lanes_event& event) {
  if (const auto* each = std::get_if<machines::cut_wanted>(&event))
    return "  . cut wanted on " + each->parent.short_hex() + " " + describe(each->parent_cut);
  if (const auto* each = std::get_if<machines::batches_wanted>(&event))
    return "  . batches wanted of " + each->block.short_hex() + " " + describe(each->parent_cut)
           + " to " + describe(each->cut) + (each->certified ? " certified" : "");
  if (const auto* each = std::get_if<mempool::cut_finalized>(&event))
    return "  . final cut " + describe(each->cut);
  return {};
}

} // namespace

process::process(world& home, std::size_t id, node_index node, bool honest,
                 process_traits traits, consensus::settings agreement, mempool::settings lanes)
    : home_(home), id_(id), node_(node), honest_(honest), traits_(traits),
      agreement_settings_(std::move(agreement)), lanes_settings_(std::move(lanes)),
      disk_(home.empty_disk()), chance_(mix(home.seed() ^ mix(1000 + id))) {
  disk_.has_quotas = home.has_quotas();
  disk_.add_key(home.domain().epoch, quick_vote_key(node, 0));
  lanes_settings_.sign_as_origin = [node](bytes_view message) {
    return quick_link_signature(node, message);
  };
}

checker& process::checks(part which) { return home_.checks(epoch_of(which)); }

instant process::clock() const {
  const auto now_ms = home_.now_us() / 1000;
  return {now_ms + monotonic_offset_ms_, world::epoch_ms + now_ms + traits_.wall_offset_ms};
}

// --- starts and crashes

void process::start() {
  running_ = true;
  ++life_;
  // A monotonic clock has no fixed origin, so the machines must not compare its values across
  // restarts or between nodes.
  monotonic_offset_ms_ = chance_.between(0, 1'000'000);
  home_.note(this, [&] {
    return "starts: ledger h" + std::to_string(disk_.ledger().size() - 1) + ", "
           + std::to_string(disk_.records()) + " records";
  });
  // A crash can have come after the closing block was stored, but before the old keys were
  // destroyed (S27.2).
  disk_.destroy_old_keys(node_);
  make_agreement();
  make_lanes();
  if (running_) happen(lanes_event{mempool::started{}});
  if (running_) happen(agreement_event{consensus::started{}});
  offer_key();
}

void process::crash() {
  if (!running_) return;
  home_.note(this, [] { return std::string("crashes"); });
  running_ = false;
  ++life_;
  agreement_.reset();
  lanes_.reset();
  agreement_out_.waiting.clear();
  lanes_out_.waiting.clear();
  to_execute_.clear();
  executing_ = false;
  crash_after_commits_.reset();
  crash_after_sends_.reset();
  tickets_.clear();
  reads_.clear();
  next_reads_.clear();
  linked_.clear();
  offering_ = false;
  home_.crashed(*this);
}

std::string process::why_not_quiet(std::int64_t now_us, std::int64_t for_us) const {
  const auto state = take_snapshot();
  if (state.pending) return "is pending: " + state.waiting_for;
  if (const auto& tip = disk_.ledger().back(); tip.block->content.height > 0 && !has_left()) {
    const auto& head = state.head; // S37.5
    if (!head || head->height != tip.block->content.height || head->root != tip.execution)
      return "has no head for its last block";
    const auto& keys = agreement_settings_.keys;
    for (const auto& [signer, signed_by] : head->signatures)
      if (!keys.check({item_kind::attestation, signer, head->height, head->root, signed_by}))
        return "has a head with a false signature";
  }
  // Operations in the queue may be final already: another node had them, too.
  if (lanes_->take_snapshot().queued_operations > 0)
    return "has operations that wait for a batch";
  if (!tickets_.empty()) return "has not answered a client";
  if (!reads_.empty() && !has_left()) return "has not ended a read";
  // A node that has used up its budget waits for the refill, and looks idle meanwhile. The
  // refill follows the time of blocks, which can be 30 s ahead, so we wait longer.
  if (disk_.has_quotas) for_us += 45'000'000;
  if (now_us - last_activity_us_ < for_us) return "still " + last_deed_;
  return {};
}

void process::put_back(const model_disk& copy, bool with_votes) {
  disk_ = copy;
  disk_.has_quotas = home_.has_quotas(); // an empty disk does not know the strategy
  if (!with_votes) lose_vote_log();
  accepted_.clear();
  promised_.clear(); // operations that were only on the old disk may be lost
  for (const auto& each : disk_.batches_of(node_))
    for (const auto& operation : each->content.operations)
      if (!operation.carried) promised_.insert(operation.id);
}

statement process::prepare_recovery() {
  auto statement = disk_.statement_of(node_);
  disk_.destroy_all_keys();
  ++losses_;
  statement.author.vote_key = quick_vote_key(node_, next_key());
  return statement;
}

void process::accept_recovery(const recovery::computed_plan& computed) {
  const auto& terms = computed.plan.terms;
  accepted_plans_.push_back(computed.plan);
  disk_.destroy_all_keys();
  if (const auto* own = terms.next.find(node_)) disk_.add_key(terms.next.epoch, own->vote_key);
  ++losses_;
  // Operations that other nodes were to carry are given up (S30.6), so they need not become
  // final.
  std::erase_if(accepted_, [this](const auto& id) { return !promised_.contains(id); });
  // The source must be able to execute the base of the plan, so it stores the blocks and
  // batches that it got from the statements of the others (S30.3).
  if (node_ != terms.source) return;
  disk_.enter_epoch();
  disk_.commit(computed.batches);
  for (const auto& each : computed.pending)
    disk_.commit({consensus::record(kept_block{each})});
}

void process::lose_vote_log() {
  disk_.lose_vote_log();
  ++losses_;
}

void process::arm_crash(int commits, int sends) {
  crash_after_commits_ = commits;
  armed_sends_ = sends;
}

void process::disarm() {
  repair_disk();
  crash_after_commits_.reset();
  crash_after_sends_.reset();
}

void process::commit_happened() {
  home_.commit_happened();
  if (!crash_after_commits_) return;
  --*crash_after_commits_;
  if (*crash_after_commits_ > 0) return;
  crash_after_commits_.reset();
  crash_after_sends_ = armed_sends_;
  if (armed_sends_ > 0) return;
  home_.count(fault::crash_after_commit);
  crash();
}

// --- epochs

/// Sets the voters and keys of the disk's epoch. An honest node without a vote key gets a
/// signing function that reports a violation.
template <class Settings>
void process::enter_epoch(Settings& configuration) {
  const auto& voters = disk_.voters();
  const auto* own = voters.find(node_);
  configuration.nodes = voters.validators(home_.domain().chain);
  configuration.keys = quick_credentials(node_, own ? own->vote_key : public_key{}, voters,
                                         home_.domain().chain);
  configuration.retired = has_left();
  if (disk_.has_key(node_) || !honest_) return;
  configuration.keys.sign = [this](bytes_view) {
    checks().report(node_, rule_name::observe_only, "signs, but has no vote key");
    return signature{};
  };
}

void process::make_agreement() {
  enter_epoch(agreement_settings_);
  const auto* plan = find_plan(accepted_plans_, disk_.voters().epoch);
  agreement_settings_.recovery = plan ? std::optional(*plan) : std::nullopt;
  disk_.enter_epoch();
  if (honest_) checks().started(node_, disk_);
  auto recovered = disk_.recover_agreement(node_);
  // There is an old machine only at a change of epoch, because a crash destroys it.
  if (agreement_ && source() && !disk_.voters().find(*source()))
    home_.count(fault::retired_source);
  if (agreement_) recovered.read_round = agreement_->open_read_round();
  agreement_.emplace(agreement_settings_, std::move(recovered));
}

void process::make_lanes() {
  using mempool::lane_trust;
  enter_epoch(lanes_settings_);
  lanes_settings_.follows_recovery = find_plan(accepted_plans_, disk_.voters().epoch - 1);
  if (honest_ && lanes_ && knows_fork()) home_.count(situation::fork_at_closing);
  auto recovered =
      disk_.recover_lanes(disk_.has_key(node_) ? lane_trust::unsure : lane_trust::lost);
  replace(mempool::replace_void_batches(
      recovered, lanes_settings_, [this](const lane_tip& x) { return *disk_.find(x.batch); }));
  if (!running_) return;
  mempool::machine next(lanes_settings_, std::move(recovered));
  if (lanes_) next.take_over(std::move(*lanes_));
  lanes_.emplace(std::move(next));
}

/// S25, in one commit. A node without a vote key cannot sign its operations again.
void process::replace(const mempool::void_batches& old) {
  if (old.removed.empty()) return;
  store(mempool::persist{old.resealed});
  if (!running_) return;
  if (!old.resealed.empty()) home_.count(situation::resealed_batch);
  // Without a vote key, the node's own void batches are dropped for good. The final check must
  // not wait for their operations.
  for (const auto& tip : old.removed) {
    if (tip.lane != node_ || disk_.has_key(node_)) continue;
    for (const auto& each : (*disk_.find(tip.batch))->content.operations) {
      promised_.erase(each.id);
      if (accepted_.erase(each.id) > 0 && honest_ && each.contract != "mesh")
        home_.count(situation::abandoned_operation);
    }
  }
  disk_.remove(old.removed);
  commit_happened();
}

/// Schedules the change of a machine to the next epoch, behind the messages that its actor has
/// already got.
void process::switch_later(part which) {
  auto& last = passed_us_[static_cast<int>(which)];
  last = std::max(last + 1, home_.now_us() + chance_.between(5, 4 * traits_.commit_us));
  home_.at(last, this, action{[=, this] { switch_machine(which); }});
}

/// S24: first consensus, then the mempool. So the new consensus gets messages of the old
/// mempool.
void process::switch_machine(part which) {
  flush(which);
  if (!running_) return;
  const auto tell = [&](const auto& event) {
    if (!running_) return;
    if (which == part::agreement)
      happen(agreement_event{event});
    else
      happen(lanes_event{event});
  };
  if (which == part::agreement) {
    active("enters an epoch");
    home_.note(this, [&] { return "enters epoch " + std::to_string(disk_.voters().epoch); });
    switch_later(part::lanes);
    make_agreement();
  } else {
    make_lanes();
  }
  tell(machines::started{});
  for (const auto peer : std::set(linked_)) // a crash clears it
    tell(report_of(peer, which));
}

bool process::must_offer() const {
  const auto& all = disk_.members();
  // If an accepted plan ends this epoch, the node offers nothing. The next key of a participant
  // is in the plan already.
  if (find_plan(accepted_plans_, disk_.voters().epoch)) return false;
  // An offer is possible while no voter set is sealed. It is needed if the voters change, or if
  // this node has no usable key. It is made until the chain has this key, and for a rekeyed
  // node until the chain has taken note of its offer.
  return all.facts.newest.epoch == disk_.voters().epoch && all.may_offer(node_)
         && (all.facts.needs_epoch() || !disk_.has_key(node_) || all.rekeyed.contains(node_))
         && (all.rekeyed.contains(node_)
             || all.facts.parties[node_].offered != quick_vote_key(node_, next_key()));
}

/// The maintenance actor: stores a new key (S27.1), and offers it until the chain has it.
void process::offer_key() {
  if (!running_ || offering_ || !must_offer() || fails_to_store()) return;
  offering_ = true;
  home_.at(home_.now_us() + 1'500'000, this, action{[this] {
             offering_ = false;
             offer_key();
           }});
  const auto epoch = disk_.voters().epoch + 1;
  // A Byzantine candidate sometimes offers a key without storing it. It then joins as a voter
  // that cannot vote.
  if (!honest_ && disk_.members().is(node_, node_role::candidate) && chance_.chance(500))
    home_.count(fault::false_readiness);
  else
    disk_.add_key(epoch, quick_vote_key(node_, next_key()));
  commit_happened();
  // The same id until it is executed, so that repetitions do not fill the queue.
  member_change ready{change_kind::ready, node_, 0, epoch, next_key()};
  while (disk_.executed(ready.as_operation().id))
    ++ready.serial;
  if (running_) submit(ready.as_operation());
}

/// A voter that has retired in an earlier epoch is reported as an observer, because the
/// machines serve an observer but never ask it for blocks or batches. It has none of this epoch
/// (S28.3).
machines::peer_up process::report_of(node_index peer, part which) const {
  const auto& all = disk_.members();
  return {peer, all.is(peer, node_role::observer)
                    || (all.is(peer, node_role::retired)
                        && all.facts.parties[peer].last_epoch < epoch_of(which))};
}

/// S28.3: a retired node gets nothing from epochs after its last one, except `status`.
bool process::may_receive(node_index peer, const wire_message& message) const {
  if (!disk_.members().is(peer, node_role::retired)) return true;
  const auto last = disk_.members().facts.parties[peer].last_epoch;
  if (const auto* range = std::get_if<fetched_range>(&message))
    return range->blocks.back()->content.epoch <= last;
  if (const auto* found = std::get_if<fetched_batches>(&message))
    return found->batches.front()->content.epoch <= last;
  return epoch_of(part_of(message)) <= last || std::holds_alternative<status>(message);
}

// --- events

void process::receive(node_index sender, const packet_ptr& packet, std::uint32_t epoch) {
  const auto which = part_of(packet->content);
  home_.note(this, [&] {
    return "<- n" + std::to_string(sender) + " " + describe(packet->content)
           + (epoch == epoch_of(which) ? "" : " from epoch " + std::to_string(epoch));
  });
  // The real switchboard drops these requests too, before the mempool sees them.
  if (packet->content.index() == carry_kind && disk_.members().is(sender, node_role::retired))
    return;
  if (honest_) checks().received(packet);
  if (which == part::lanes)
    happen(lanes_event{mempool::received{sender, packet->content, epoch}});
  else
    happen(agreement_event{consensus::received{sender, packet->content, epoch}});
}

void process::happen(agreement_event event) {
  home_.note(this, [&] { return describe_event(event); });
  // Here and in the other calls of `fold`, the constants only make different kinds of steps add
  // different words to the digest of the trace.
  home_.fold(id_ << 8 | event.index());
  const auto now = [this] { return take_snapshot(); };
  if (honest_ && !agreement_settings_.retired) checks().note_event(node_, event, now);
  auto effects = agreement_->handle({clock(), std::move(event)});
  if (honest_) checks().resolved(node_, effects, now);
  absorb(std::move(effects), agreement_out_, part::agreement);
}

void process::happen(lanes_event event) {
  home_.note(this, [&] { return describe_event(event); });
  home_.fold(id_ << 8 | 0x80 | event.index());
  if (honest_ && !lanes_settings_.retired) checks(part::lanes).note_event(node_, event, disk_);
  auto effects = lanes_->handle({clock(), std::move(event)});
  if (honest_) checks(part::lanes).resolved(node_, effects);
  absorb(std::move(effects), lanes_out_, part::lanes);
}

void process::ring(part which, std::uint64_t generation) {
  if (alarms_[static_cast<int>(which)] != generation) return;
  if (which == part::agreement)
    happen(agreement_event{consensus::alarm_rang{}});
  else
    happen(lanes_event{mempool::alarm_rang{}});
}

// --- effects, in order

/// Carries out new effects at once, unless they must wait for a commit. With `group_commits`,
/// the first `persist` starts a commit that takes some time, and all later effects queue behind
/// it.
template <class Effect>
void process::absorb(std::vector<Effect> effects, outbox<Effect>& out, part which) {
  const auto life = life_;
  for (auto& each : effects) {
    if (!out.waiting.empty() || (traits_.group_commits && as_persist(each))) {
      if (out.waiting.empty())
        home_.at(home_.now_us() + chance_.between(traits_.commit_us / 4, traits_.commit_us),
                 this, flush_due{which});
      out.waiting.push_back(std::move(each));
    } else {
      carry(each);
      if (life != life_) return;
    }
  }
}

void process::flush(part which) {
  if (which == part::agreement)
    flush(agreement_out_);
  else
    flush(lanes_out_);
}

/// One commit for all waiting effects, then the other effects in order.
template <class Effect>
void process::flush(outbox<Effect>& out) {
  if (out.waiting.empty()) return;
  const auto life = life_;
  const auto effects = std::exchange(out.waiting, {});
  for (const auto& each : effects)
    if (const auto* records = as_persist(each)) store(*records);
  commit_happened();
  for (const auto& each : effects) {
    if (life != life_) return;
    if (!as_persist(each)) carry(each);
  }
}

void process::active(std::string_view deed) {
  last_activity_us_ = home_.now_us();
  last_deed_ = deed;
}

/// If the disk fails, the node ends and nothing of the commit is stored.
bool process::fails_to_store() {
  if (!running_) return true;
  if (!failing_stores_) return false;
  if (*failing_stores_ > 0) {
    --*failing_stores_;
    if (*failing_stores_ > 0) return false;
    failing_stores_.reset();
  }
  home_.note(this, [] { return std::string("cannot store"); });
  crash();
  return true;
}

void process::store(const consensus::persist& effect) {
  if (fails_to_store()) return;
  active("stores votes");
  for (const auto& each : effect.records) {
    home_.fold(each.index() + 0x100);
    if (std::holds_alternative<vote>(each)) voted_epoch_ = epoch_of(part::agreement);
    home_.note(this, [&] { return "stores " + describe_record(each); });
  }
  disk_.commit(effect.records);
  if (honest_) checks().committed(node_, effect.records, disk_);
}

void process::store(const mempool::persist& effect) {
  if (fails_to_store()) return;
  active("stores batches");
  for (const auto& each : effect.batches) {
    home_.fold(digest_hash{}(each->id));
    home_.note(this, [&] {
      return "stores batch " + describe(each->tip()) + " of "
             + std::to_string(each->content.operations.size());
    });
    if (each->content.lane == node_)
      for (const auto& operation : each->content.operations)
        if (!operation.carried) promised_.insert(operation.id);
  }
  disk_.commit(effect.batches);
  if (honest_) checks(part::lanes).committed(node_, effect.batches);
}

void process::carry(const consensus::effect& effect) {
  home_.fold(effect.index() + 0x200);
  std::visit(
      overload{
          [&](const consensus::persist& each) {
            store(each);
            commit_happened();
          },
          [&](const consensus::send& each) { transmit(each.to, make_packet(each.message)); },
          [&](const consensus::broadcast& each) { send_all(each.message); },
          [&](const consensus::multicast& each) { send_each(each); },
          [&](const machines::subscriptions_changed& each) { pass(lanes_event{each}); },
          [&](const consensus::set_alarm& each) {
            set_alarm(part::agreement, each.at_monotonic_ms);
          },
          [&](const machines::cut_wanted& each) { pass(lanes_event{each}); },
          [&](const machines::batches_wanted& each) { pass(lanes_event{each}); },
          [&](const machines::pace_changed& each) { pass(lanes_event{each}); },
          [&](const consensus::deliver& each) { queue_execution(each); },
          [&](const consensus::serve_range& each) { serve(each); },
          [&](const consensus::prune& each) {
            if (honest_) checks().pruned(node_, each.through, disk_);
            if (traits_.forgets_eagerly) disk_.forget_votes_through(each.through);
          },
          [&](const consensus::observed& each) {
            home_.note(this, [&] {
              return "observes " + describe(each.proof.first) + " against "
                     + describe(each.proof.second);
            });
            if (honest_) checks().observed(node_, each.proof);
          },
          [&](const consensus::stop_voting& each) {
            home_.note(this, [&] { return "votes no more: " + each.reason; });
            lose_vote_log();
            if (honest_) checks().stopped_voting(node_, each.reason);
            pass(lanes_event{mempool::own_lane_doubted{}});
            // The offer must reach the mempool after the message above, so it gets the same
            // time. Of two events with one time, the one that was created first comes first.
            home_.at(passed_us_[1], this, action{[this] { offer_key(); }});
          },
          [&](const consensus::read_round_ended&) { end_read_round(); },
          [&](const consensus::halted& each) {
            home_.note(this, [&] { return "halts: " + each.reason; });
            if (honest_) checks().halted(node_, each.reason);
          }},
      effect);
}

void process::carry(const mempool::effect& effect) {
  home_.fold(effect.index() + 0x300);
  std::visit(
      overload{
          [&](const mempool::persist& each) {
            store(each);
            commit_happened();
          },
          [&](const mempool::send& each) { transmit(each.to, make_packet(each.message)); },
          [&](const mempool::broadcast& each) { send_all(each.message); },
          [&](const mempool::multicast& each) { send_each(each); },
          [&](const mempool::set_alarm& each) { set_alarm(part::lanes, each.at_monotonic_ms); },
          [&](const mempool::admitted& each) { settle_admission(each); },
          [&](const machines::work_changed& each) { pass(agreement_event{each}); },
          [&](const machines::cut_built& each) { pass(agreement_event{each}); },
          [&](const machines::batches_ready& each) { pass(agreement_event{each}); },
          [&](const machines::batches_invalid& each) { pass(agreement_event{each}); },
          [&](const mempool::serve_batches& each) { serve(each); },
          [&](const machines::evidence_found& each) {
            if (honest_) checks(part::lanes).observed(node_, each.proof);
            pass(agreement_event{each});
          }},
      effect);
}

// --- messages

static bool is_quiet_talk(const wire_message& message) {
  return std::holds_alternative<status>(message)
         || std::holds_alternative<have_message>(message);
}

void process::transmit(node_index to, const packet_ptr& packet) {
  if (!may_receive(to, packet->content)) return;
  const auto which = part_of(packet->content);
  if (crash_after_sends_) {
    const int sends_left = *crash_after_sends_;
    --*crash_after_sends_;
    if (sends_left <= 0) {
      home_.count(fault::crash_after_commit);
      return crash();
    }
  }
  home_.fold(packet->fingerprint ^ to);
  home_.note(this,
             [&] { return "-> n" + std::to_string(to) + " " + describe(packet->content); });
  // The end of a run checks that the node is idle. Two kinds of messages are no sign of work.
  // First, an attacker can ask for an attestation with each status (S37.5).
  const bool is_asked_for =
      std::holds_alternative<attestation>(packet->content) && !checks(which).is_honest(to);
  // Second, an observer returns to its first choice of a source also in an idle mesh, and this
  // source then sends it blocks and a head (S31.7).
  const bool welcomes = !agreement_settings_.nodes.votes(to)
                        && (std::holds_alternative<fetched_range>(packet->content)
                            || std::holds_alternative<head_message>(packet->content));
  if (is_quiet_talk(packet->content))
    ++talk_;
  else if (!is_asked_for && !welcomes)
    active(name_of(packet->content));
  if (honest_) checks(which).sent(node_, packet, disk_);
  home_.transmit(*this, to, packet, epoch_of(which));
}

void process::send_all(wire_message content) {
  const auto packet = make_packet(std::move(content));
  const auto life = life_;
  const auto& nodes = part_of(packet->content) == part::lanes ? lanes_settings_.nodes
                                                              : agreement_settings_.nodes;
  const bool for_all = machines::concerns_observers(packet->content);
  for (node_index to = 0; to < home_.size() && life == life_; ++to)
    if (to != node_ && (nodes.votes(to) || (for_all && linked_.contains(to))))
      transmit(to, packet);
}

void process::send_each(const machines::multicast& effect) {
  const auto packet = make_packet(effect.message);
  const auto life = life_;
  for (const auto to : effect.to)
    if (life == life_) transmit(to, packet);
}

void process::link_changed(node_index peer, bool up) {
  home_.note(this, [&] {
    return std::string(up ? "link up to n" : "link down to n") + std::to_string(peer);
  });
  const auto life = life_;
  if (!up && source() == peer) home_.count(fault::lost_source);
  if (up)
    linked_.insert(peer);
  else
    linked_.erase(peer);
  happen(up ? lanes_event{report_of(peer, part::lanes)}
            : lanes_event{mempool::peer_down{peer}});
  if (life != life_) return;
  happen(up ? agreement_event{report_of(peer, part::agreement)}
            : agreement_event{consensus::peer_down{peer}});
}

// --- alarms, execution, answers

void process::set_alarm(part which, std::int64_t at_monotonic_ms) {
  const auto generation = ++alarms_[static_cast<int>(which)];
  const auto due_us = (at_monotonic_ms - monotonic_offset_ms_) * 1000 + chance_.between(0, 900);
  home_.at(std::max(due_us, home_.now_us() + 1), this, alarm_due{which, generation});
}

/// Messages between two actors stay in order.
void process::pass(agreement_event event) {
  auto& last = passed_us_[0];
  last = std::max(last + 1, home_.now_us() + chance_.between(5, 300));
  home_.at(last, this, std::move(event));
}

void process::pass(lanes_event event) {
  auto& last = passed_us_[1];
  last = std::max(last + 1, home_.now_us() + chance_.between(5, 300));
  home_.at(last, this, std::move(event));
}

void process::queue_execution(const consensus::deliver& delivery) {
  active("delivers");
  home_.note(this, [&] { return "delivers " + describe(delivery.block->content); });
  home_.fold(digest_hash{}(delivery.block->id));
  if (honest_) checks().delivered(node_, delivery);
  to_execute_.push_back(delivery);
  if (executing_) return;
  executing_ = true;
  home_.at(home_.now_us() + chance_.between(10, traits_.execute_us), this, execution_due{});
}

/// Several blocks can share one transaction of the ledger.
void process::execute() {
  if (fails_to_store()) return;
  active("executes");
  std::vector<consensus::executed> done;
  for (auto limit = 1 + chance_.below(4); limit > 0 && !to_execute_.empty(); --limit) {
    const auto next = std::move(to_execute_.front());
    to_execute_.pop_front();
    const auto executed = disk_.execute(next);
    if (!executed) {
      if (honest_)
        checks().report(node_, rule_name::delivered_with_its_batches, executed.error().context);
      return;
    }
    const auto height = next.block->content.height;
    // Simulated blocks have so few operations that no node would ever be busy (S11). So we
    // report a fixed, larger number.
    constexpr std::size_t operations = 100;
    // Only a closing block has a proof. Its result is not reported, because the machine of this
    // epoch is replaced below.
    if (!next.proof)
      done.push_back({height, *executed, disk_.sealed(),
                      disk_.ledger().back().resume_after_ms(), operations});
    if (honest_) checks().executed(node_, height, *executed, disk_.sealed());
    home_.block_stored(disk_);
  }
  home_.note(this,
             [&] { return "executed through h" + std::to_string(disk_.ledger().size() - 1); });
  executing_ = !to_execute_.empty();
  if (executing_)
    home_.at(home_.now_us() + chance_.between(10, traits_.execute_us), this, execution_due{});
  const auto life = life_;
  commit_happened();
  if (life != life_) return;
  for (const auto& each : done)
    pass(agreement_event{each});
  pass(lanes_event{
      mempool::cut_finalized{disk_.ledger().back().cut, disk_.ledger().back().usage}});
  if (disk_.ledger().back().proof) {
    disk_.destroy_old_keys(node_);
    switch_later(part::agreement);
    commit_happened();
  }
  offer_key();
}

void process::serve(const consensus::serve_range& effect) {
  if (const auto answer = disk_.read_range(effect.from, traits_.range_blocks))
    transmit(effect.to, make_packet(*answer));
}

void process::serve(const mempool::serve_batches& effect) {
  auto answer = disk_.read_batches(effect.request, traits_.answer_batches);
  if (!answer.batches.empty()) transmit(effect.to, make_packet(std::move(answer)));
}

// --- reads

void process::read_latest(block_height written_height) {
  home_.note(this, [&] { return "reads, and must see h" + std::to_string(written_height); });
  next_reads_.push_back(written_height);
  if (reads_.empty()) start_read_round();
}

void process::start_read_round() {
  reads_ = std::exchange(next_reads_, {});
  if (!reads_.empty()) pass(agreement_event{consensus::read_round_started{++read_rounds_}});
}

void process::end_read_round() {
  const auto height = disk_.ledger().size() - 1;
  home_.note(this, [&] { return "ends its reads at h" + std::to_string(height); });
  if (const auto written_height = std::ranges::max(reads_); height < written_height)
    checks().report(node_, "reads are linearizable",
                    "reads h" + std::to_string(height) + " after h"
                        + std::to_string(written_height) + " was stored");
  home_.count_reads(reads_.size());
  start_read_round();
}

// --- operations

void process::submit(const operation& operation) {
  home_.note(this, [&] { return "is given operation " + operation.id.hex().substr(0, 8); });
  const auto ticket = next_ticket_++;
  tickets_[ticket] = operation.id;
  happen(lanes_event{mempool::operations_submitted{ticket, {operation}}});
}

void process::settle_admission(const mempool::admitted& answer) {
  const auto at = tickets_.find(answer.ticket);
  if (at == tickets_.end()) {
    if (honest_)
      checks().report(node_, "one answer a submission",
                      "ticket " + std::to_string(answer.ticket));
    return;
  }
  // `submit` puts one operation under each ticket.
  if (answer.verdicts.size() == 1 && answer.verdicts[0] == mempool::admission::accepted) {
    accepted_.insert(at->second);
    const bool in_own_lane = promised_.contains(at->second);
    if (!in_own_lane) home_.count(situation::carried_operation);
    if (honest_)
      checks().accepted(node_, at->second, in_own_lane || disk_.executed(at->second));
  }
  tickets_.erase(at);
}
} // namespace tallymesh::simulation
