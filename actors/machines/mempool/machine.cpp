#include "actors/machines/mempool/machine.hpp"

#include <algorithm>

namespace tallymesh::mempool {

namespace {

/// Encoded size of a batch without its operations, rounded up.
constexpr std::size_t batch_overhead_bytes = 64;
/// The most batches that we accept in one answer. The frame limits their size.
constexpr std::size_t batches_per_answer = 1024;
// What one peer can make us do. All but `batches_per_request` apply to one `rate_window`.
constexpr std::size_t served_requests = 64;
constexpr std::uint64_t served_batches = 1024;
constexpr std::uint64_t batches_per_request = 256;
constexpr std::size_t tolerated_bad_signatures = 8;
/// A forwarded batch with so many operations is worth a batch of its own.
constexpr std::size_t large_forwarded_batch = 256;
/// S6.5: a leader may propose this much of a lane before a quorum has announced it. It fits
/// into every window, and reaches the voters about as fast as the proposal does.
constexpr std::size_t max_early_bytes = 64 * 1024;
/// While nothing changes, announcements are repeated up to this many times more slowly.
constexpr std::int64_t slowest_announcements = 4;
/// Each batch causes n² announcements, so a node pauses between its own: the number of voters,
/// divided by this, is the pause in milliseconds.
constexpr std::int64_t voters_per_paused_ms = 6;

/// True if `cut` has one well-formed tip for each lane, in the order of the lanes.
bool full_cut(const std::vector<lane_tip>& cut, std::size_t lanes) {
  if (cut.size() != lanes) return false;
  for (std::size_t i = 0; i < lanes; ++i)
    if (cut[i].lane != i || (cut[i].seq == 0) != cut[i].batch.is_zero()) return false;
  return true;
}

/// Lowers the size limits of batches until every batch fits into a message and into a block.
settings with_possible_batches(settings configuration) {
  TALLYMESH_INVARIANT(configuration.batch_bytes > 0 && configuration.lane_window > 0
                      && configuration.lane_operations > 0 && configuration.block_batches > 0
                      && configuration.block_payload_bytes > batch_overhead_bytes);
  configuration.batch_bytes =
      std::min({configuration.batch_bytes, limits::max_batch_bytes - batch_overhead_bytes,
                configuration.block_payload_bytes - batch_overhead_bytes});
  configuration.forwarded_batch_bytes =
      std::min({configuration.forwarded_batch_bytes,
                observer_frame_bytes(carry_kind) - batch_overhead_bytes,
                configuration.block_payload_bytes - batch_overhead_bytes});
  return configuration;
}

/// The size limit of one operation. It leaves room for an origin signature, because this node
/// can lose its lane while the operation is queued, and then has to forward it (S31).
std::size_t max_submitted_bytes(const settings& configuration) {
  return std::min(configuration.batch_bytes,
                  std::min(limits::max_operation_bytes, configuration.forwarded_batch_bytes)
                      - origin_mark_bytes - origin_signature_bytes);
}

} // namespace

void_batches replace_void_batches(recovered& recovered, const settings& configuration,
                                  const std::function<batch_ptr(const lane_tip&)>& read) {
  const auto self = configuration.keys.self;
  const auto is_void = [&](const batch_header& x) {
    return x.epoch < configuration.nodes.epoch;
  };
  void_batches out;
  for (const auto& each : recovered.stored)
    if (is_void(each)) out.removed.push_back(each.tip);
  // The store can also have batches of later epochs, if the ledger is an older copy than the
  // batch store. They stay on disk, but the machine of this epoch must not see them.
  std::erase_if(recovered.stored,
                [&](const auto& x) { return x.epoch != configuration.nodes.epoch; }); // S25.1
  if (recovered.own_lane == lane_trust::lost || !configuration.nodes.votes(self)) return out;
  // Tips sort by lane and number, so the operations keep their order in the new batches.
  std::ranges::sort(out.removed);
  auto tip = recovered.final_cut[self];
  for (const auto& each : out.removed) { // S25.2
    if (each.lane != self) continue;
    const auto old = read(each);
    // Peers would refuse a new batch with erased arguments (`is_acceptable`). And a batch from
    // before `first_own_epoch` may have been signed by a thief.
    if (old->erased > 0 || old->content.epoch < configuration.first_own_epoch) continue;
    const auto& resealed = out.resealed.emplace_back(
        seal(configuration.keys, batch{configuration.nodes.epoch, self, tip.seq + 1, tip.batch,
                                       old->content.operations}));
    recovered.stored.push_back(resealed->header());
    tip = resealed->tip();
  }
  return out;
}

machine::machine(settings configuration, recovered from_storage)
    : settings_(with_possible_batches(std::move(configuration))), up_(settings_.nodes.lanes),
      peers_(settings_.nodes.lanes), fetcher_({.self = settings_.keys.self,
                                               .nodes = settings_.nodes,
                                               .retry_ms = settings_.fetch_retry_ms,
                                               .announce_ms = settings_.announce_ms}),
      quotas_(settings_.keys.self),
      submitted_(settings_.keys.self, {settings_.queue_operations, settings_.queue_bytes},
                 max_submitted_bytes(settings_)),
      courier_(settings_.keys.self), own_lane_(from_storage.own_lane),
      own_lane_known_ms_(settings_.nodes.lanes, never) {
  if (!settings_.nodes.votes(settings_.keys.self)) own_lane_ = lane_trust::lost;
  // The only voter has no peer to ask about its lane (S16.5).
  if (has_lane() && settings_.nodes.size == 1) own_lane_ = lane_trust::known;
  quotas_.update(std::move(from_storage.mesh), from_storage.usage, /*is_new=*/false);
  const std::size_t n = settings_.nodes.lanes;
  TALLYMESH_INVARIANT(n > 0 && full_cut(from_storage.final_cut, n));
  // Only the lanes of voters can grow, so only they keep the announcements of the n peers.
  for (const auto& each : from_storage.final_cut)
    lanes_.emplace_back(each, settings_.nodes.votes(each.lane) ? n : 0,
                        settings_.peer_lane_window);
  auto& stored = from_storage.stored;
  std::sort(stored.begin(), stored.end(),
            [](const auto& a, const auto& b) { return a.tip < b.tip; });
  for (const auto& each : stored) {
    TALLYMESH_INVARIANT(settings_.nodes.votes(each.tip.lane));
    lanes_[each.tip.lane].recover(each);
  }
  for (auto& lane : lanes_) {
    lane.extend(to_persist_);
    lane.recover_forks();
  }
}

void machine::take_over(machine&& old) {
  quotas_.take_over(std::move(old.quotas_));
  submitted_ = std::move(old.submitted_);
  courier_ = std::move(old.courier_);
  courier_.epoch_began();
  // S30.6: before a recovery no voter had a lane, so each may still be forwarding a batch. A
  // node creates no batch while its courier is busy, so all could wait for each other.
  if (settings_.follows_recovery && courier_.is_busy()) {
    courier_.give_up();
    // The queue can hold the rest of a request whose first part was in that batch.
    submitted_.refuse_queued(admission::overloaded);
  }
  // `submitted_` knows own batches by number, and resealed batches can have other numbers. So
  // it forgets them all. If a client now repeats one of their operations, it is ordered twice,
  // but executed only once.
  submitted_.finalize(UINT64_MAX);
  for (auto& each : peers_)
    each.is_behind = true;
  if (!settings_.retired) return;
  courier_.give_up();
  submitted_.refuse_queued(admission::retired);
}

/// The handler of an event mostly just records what has happened. The steps after it then do
/// whatever has become due, whichever event it was. So an alarm only has to wake the machine.
std::vector<effect> machine::handle(event happened) {
  now_ms_ = happened.at.monotonic_ms;
  quotas_.set_time(happened.at.wall_ms);
  std::visit([this](auto& x) { on(x); }, happened.payload);
  // An observer can cause this event, so it must not trigger the work below.
  if (std::holds_alternative<subscriptions_changed>(happened.payload)) return {};
  store_throttled();
  submitted_.review(quotas_);
  create_due_batches();
  check_cuts();
  update_work();
  announce();
  check_own_lane();
  fetch_missing();
  send_forwarded_batches();
  if (!subscriptions_.subscribers.empty()) // S31.5
    for (const auto& each : to_persist_)
      out_.emplace_back(multicast{subscriptions_.subscribers, batch_message{each}});
  schedule();
  std::vector<effect> effects;
  // S15: a batch is stored before it is sent, announced or reported as ready.
  if (!to_persist_.empty()) effects.emplace_back(persist{std::exchange(to_persist_, {})});
  std::move(out_.begin(), out_.end(), std::back_inserter(effects));
  out_.clear();
  for (auto& each : submitted_.take_answers())
    effects.emplace_back(std::move(each));
  return effects;
}

void machine::on(const started&) {
  report_work_ = true;
  if (has_lane()) own_lane_known_ms_[settings_.keys.self] = now_ms_ + long_pause_ms();
}

/// Grows the tables that are indexed by peer: members without a lane in this epoch can have
/// higher numbers than all voters. False if no peer can have this number.
bool machine::make_room_for(node_index peer) {
  if (peer >= limits::max_members || peer == settings_.keys.self) return false;
  peers_.resize(std::max<std::size_t>(peers_.size(), peer + 1));
  up_.resize(peers_.size());
  return true;
}

/// Drops what the sender may not tell us. Only voters of this epoch take part in the exchange
/// of lanes (S26.1). Any member, in any epoch, may request batches, answer such requests, or
/// forward its operations.
void machine::on(const received& event) {
  const bool votes = settings_.nodes.votes(event.sender),
             same_epoch = event.epoch == settings_.nodes.epoch;
  if (!make_room_for(event.sender)) {
    ++dropped_;
    return;
  }
  if (settings_.retired && !std::holds_alternative<fetch_batches>(event.message))
    return; // S28.3
  if (votes) up_[event.sender] = true;
  // A voter in another epoch has dropped our announcements. So we repeat them when its first
  // message of this epoch arrives.
  const bool was_behind = peers_[event.sender].is_behind;
  if (votes) peers_[event.sender].is_behind = !same_epoch;
  if (votes && was_behind && same_epoch) greet(event.sender); // S26.4
  if ((votes && same_epoch) || is_about_history(event.message)
      || event.message.index() == carry_kind)
    std::visit([&](const auto& message) { read(event.sender, message); }, event.message);
  else
    ++dropped_; // S26.1
}

void machine::on(const peer_up& event) {
  if (!make_room_for(event.peer) || event.is_observer) return;
  up_[event.peer] = true;
  if (settings_.nodes.votes(event.peer)) greet(event.peer);
  fetcher_.peer_up(event.peer, now_ms_);
}

/// Tells a voter how far this node has stored each lane, because it may have missed that.
void machine::greet(node_index index) {
  if (!settings_.nodes.votes(settings_.keys.self)) return;
  // It may have restarted and forgotten the evidence that it was sent.
  for (const auto voter : settings_.nodes.voters) {
    auto& peer = lanes_[voter].peers[index];
    peer.evidence_sent_ms.reset();
    peer.branch_sent_ms.reset();
  }
  // If the peer has no batch of our lane, its announcements may never name the lane. After this
  // time, we take its silence for "none" (S16.5).
  own_lane_known_ms_[index] = now_ms_ + long_pause_ms();
  auto have = all_tips();
  // S16.5: it may have lost its own batches, and waits until it knows what its peers have.
  if (lanes_[index].announced_tip().seq == 0) have.tips.push_back({index, 0, {}});
  out_.emplace_back(send{index, std::move(have)});
}

void machine::on(const peer_down& event) {
  if (!make_room_for(event.peer)) return;
  up_[event.peer] = false;
  if (settings_.nodes.votes(event.peer)) own_lane_known_ms_[event.peer] = never;
  fetcher_.peer_down(event.peer, now_ms_);
}

/// This node no longer follows its own batches, so `submitted_` forgets them, as in
/// `take_over`.
void machine::on(const own_lane_doubted&) {
  own_lane_ = lane_trust::lost; // S16.6
  submitted_.finalize(UINT64_MAX);
}

void machine::on(const alarm_rang&) { alarm_ms_.reset(); }

// --- own lane

/// What this node's batches hold that are not final, including batches from before a restart.
amount machine::in_own_lane() const {
  amount out;
  if (!has_lane()) return out;
  for (const auto& each : lanes_[settings_.keys.self].chain)
    out += {each.operations, each.size_bytes};
  return out;
}

std::size_t machine::own_weight() const {
  std::size_t weight = 0;
  for (const auto& each : lanes_[settings_.keys.self].chain)
    weight += weight_of(each);
  return weight;
}

void machine::on(operations_submitted& submitted) {
  if (settings_.retired)
    out_.emplace_back(admitted{submitted.ticket,
                               std::vector(submitted.operations.size(), admission::retired)});
  else if (!has_lane() || lanes_[settings_.keys.self].forks.empty())
    submitted_.submit(std::move(submitted), in_own_lane(), quotas_, now_ms_);
  else
    out_.emplace_back(admitted{submitted.ticket,
                               std::vector(submitted.operations.size(), admission::forked)});
}

/// A forwarded batch cannot be split, so it must fit into the lane whenever the voter creates a
/// batch. The voter does that only while half of its window is free (S32.1). So a forwarded
/// batch may weigh half a window.
forwarded_batch_limits machine::forwarded_batch_limits_of(node_index sender) const {
  return {std::min(courier::max_weight(settings_.nodes, sender), settings_.window_weight / 2),
          settings_.forwarded_batch_bytes};
}

/// S31.3: a node without a lane asks us to put its operations into ours. It may send only its
/// own, and the link has authenticated it. The executor verifies the origin signature later.
void machine::read(node_index sender, const carry_request& message) {
  const auto forwarded = forwarded_batch_at(message.operations, 0);
  const bool is_one_forwarded_batch =
      !forwarded.empty() && forwarded.size() == message.operations.size();
  if (!has_lane() || !is_one_forwarded_batch || forwarded.front().carried->node != sender
      || !submitted_.carry(message.operations, forwarded_batch_limits_of(sender), in_own_lane(),
                           quotas_, now_ms_))
    ++dropped_;
}

/// S31.2: on a node without a lane, hands the queued operations to the courier, one forwarded
/// batch at a time. Clients get their answers when the courier has finished or given up.
void machine::send_forwarded_batches() {
  const auto answer = [this](std::vector<admitted> all) {
    std::ranges::move(all, std::back_inserter(out_));
  };
  const auto& keys = settings_.keys;
  for (const auto& each : to_persist_)
    courier_.stored(*each, keys.domain.chain);
  if (courier_.is_overdue(now_ms_)) {
    courier_.give_up();
    submitted_.refuse_queued(admission::overloaded);
  }
  answer(courier_.take_answers());
  while (!has_lane() && !courier_.is_busy() && submitted_.has_ready()) {
    // The answers that exist now do not depend on the next forwarded batch, so they leave at
    // once. Those that `next_forwarded_batch` adds go to the courier, and wait until it is
    // final.
    answer(submitted_.take_answers());
    auto forwarded = submitted_.next_forwarded_batch(forwarded_batch_limits_of(keys.self));
    if (forwarded.empty()) continue;
    const auto signed_digest = sign_forwarded_batch(
        keys.domain.chain, keys.self, forwarded, settings_.link_key, settings_.sign_as_origin);
    courier_.begin(std::move(forwarded), signed_digest, submitted_.take_answers(), now_ms_);
  }
  if (auto next = courier_.run(now_ms_, settings_.nodes, up_))
    out_.emplace_back(send{next->first, std::move(next->second)});
}

/// Decides whether this disk has all own batches. Only peers know, and they tell when a link
/// comes up. Until then no batch is created.
///
/// Normally we wait until a quorum has told us, and no peer claims to have more than we do. But
/// a faulty peer could claim more for ever. So after a timeout it is enough that at most f
/// peers do. The fetcher has tried to get the claimed batches meanwhile.
void machine::check_own_lane() {
  if (own_lane_ != lane_trust::unsure) return;
  const auto self = settings_.keys.self;
  const auto& local_lane = lanes_[self];
  std::size_t ahead = 0;
  for (const auto i : settings_.nodes.voters) {
    if (local_lane.peers[i].latest.seq <= local_lane.tip().seq) continue;
    ++ahead;
    if (up_[i]) fetcher_.forgive(self, i, now_ms_); // the claim may be true
  }
  const auto has_reported = [&](node_index i) {
    return i == self || (up_[i] && own_lane_known_ms_[i] <= now_ms_);
  };
  const bool complete = ahead == 0 && settings_.nodes.has_quorum(has_reported); // S16.5
  if (complete || (now_ms_ >= own_lane_known_ms_[self] && ahead <= settings_.nodes.faulty()))
    own_lane_ = lane_trust::known;
}

/// The next time at which one of the timeouts in `check_own_lane` ends.
std::int64_t machine::next_own_lane_check_ms() const {
  const auto self = settings_.keys.self;
  auto next = never;
  if (own_lane_known_ms_[self] == never) return never;
  const auto consider = [&](std::int64_t at_ms) {
    if (at_ms > now_ms_) next = std::min(next, at_ms);
  };
  for (const auto known_ms : own_lane_known_ms_)
    consider(known_ms);
  const auto& local_lane = lanes_[self];
  for (node_index i = 0; i < local_lane.peers.size(); ++i)
    if (local_lane.peers[i].latest.seq > local_lane.tip().seq)
      consider(fetcher_.ignored_until_ms(self, i));
  return next;
}

bool machine::may_create_batch() const {
  // A node that has just got a lane can still have a forwarded batch under way. Its later
  // operations must not pass that batch.
  if (!has_lane() || courier_.is_busy()) return false;
  const auto& local_lane = lanes_[settings_.keys.self];
  if (!submitted_.has_ready()) return false;
  const auto unfinal = in_own_lane();
  const bool has_room = // S32
      local_lane.chain.size()
          < std::min(settings_.lane_window, quotas_.room_in(settings_.keys.self).batches)
      && unfinal.operations < widened(settings_.lane_operations)
      && own_weight() < widened(settings_.window_weight) / 2
      && unfinal.bytes < widened(settings_.window_bytes) / 2;
  // S1: while batches of this node are missing here, the next free number is unknown.
  return has_room && local_lane.buffered.empty()
         && local_lane.tip().seq >= local_lane.highest_stored && own_lane_ == lane_trust::known;
}

/// True if so many own batches are not yet available that peers or links seem to be busy. Each
/// batch causes n² announcements, so the limit is lower in a large mesh.
bool machine::waits_for_quorum() const {
  const auto& local_lane = lanes_[settings_.keys.self];
  const auto max_batches = std::clamp<std::uint64_t>(32 / settings_.nodes.size, 1, 4);
  return local_lane.tip().seq
         >= std::max(local_lane.available.seq, local_lane.final_tip.seq) + max_batches;
}

/// When the queued operations should go into a batch (README.md, "When a batch is made").
///
/// Each batch costs every node a signature check and a sync, as much as about 30 operations. So
/// a busy node waits to collect more, and an idle one does not. Most clients send their next
/// operation when they get a receipt. So when all own batches are final, the node waits only
/// until as many operations are queued as were pending before.
std::int64_t machine::batch_due_ms() const {
  const auto& queued = submitted_.queued();
  if (queued.bytes >= settings_.batch_bytes || queued.operations >= limits::max_batch_operations
      || submitted_.next_operations() >= large_forwarded_batch)
    return now_ms_;
  const auto since_ms = submitted_.next_since_ms();
  if (!settings_.seals_early || waits_for_quorum()) return since_ms + settings_.batch_delay_ms;
  const auto latest_ms = since_ms + settings_.batch_delay_ms * pace_.load_percent / 100;
  if (!lanes_[settings_.keys.self].chain.empty()) return latest_ms;
  return queued.operations >= expected_operations_ ? now_ms_
                                                   : std::min(latest_ms, expected_until_ms_);
}

void machine::create_due_batches() {
  while (may_create_batch() && batch_due_ms() <= now_ms_)
    create_batch();
}

void machine::create_batch() {
  last_batch_ms_ = now_ms_;
  auto& local_lane = lanes_[settings_.keys.self];
  const auto before = local_lane.tip();
  batch next{settings_.nodes.epoch, settings_.keys.self, before.seq + 1, before.batch, {}};
  // One batch must also fit into the window of a peer with a shorter round trip time.
  const auto max_weight =
      std::min(settings_.window_weight, widened(settings_.window_weight) - own_weight());
  const auto sealed =
      submitted_.next_batch(std::move(next), settings_.batch_bytes, max_weight, settings_.keys);
  local_lane.append(sealed, to_persist_);
  if (peers_.size() > 1) out_.emplace_back(broadcast{batch_message{sealed}});
}

// --- batches of all lanes

/// Gives a peer's lane the limits that hold now (S32). This node's own lane gets none: the only
/// batches of it that peers can send are those that this node has created before.
void machine::set_capacity(lane& lane) {
  const auto owner = lane.final_tip.lane;
  if (owner == settings_.keys.self) return;
  const auto room = quotas_.room_in(owner);
  lane.limits = {.max_weight = settings_.window_weight * max_window_percent / 100,
                 .max_bytes = settings_.window_bytes * max_window_percent / 100,
                 .window_weight = widened(settings_.window_weight),
                 .window_bytes = widened(settings_.window_bytes),
                 .batches = room.batches,
                 .budget_bytes = room.bytes,
                 .witnesses = settings_.nodes.faulty() + 1u};
}

/// Stores buffered batches for which there is room now. This runs after every event, because
/// time, stored blocks and announcements can each make room.
void machine::store_throttled() {
  for (auto& lane : lanes_) {
    if (lane.buffered.empty()) continue;
    set_capacity(lane);
    lane.extend(to_persist_);
  }
}

/// A batch without some of its arguments cannot be executed, and its owner could send each node
/// another part. If a quorum has certified the batch, f+1 honest nodes had all of it, but they
/// can have erased arguments since: see `are_erasures_confirmed`.
bool machine::is_acceptable(const batch_ptr& batch, bool certified) const {
  return batch && settings_.nodes.votes(batch->content.lane)
         && batch->content.epoch == settings_.nodes.epoch && batch->content.seq > 0
         && batch->full_bytes <= settings_.block_payload_bytes
         && (certified || batch->erased == 0);
}

/// S1.7: whether this copy of a certified batch lacks only arguments that the mesh has erased.
///
/// Anyone can strip arguments from a batch without changing its digest, and a stored batch is
/// never replaced. If we took the word of one peer, a faulty voter could strip one batch at
/// each of two honest nodes. They would then need results that too few nodes can compute
/// (S17.5), and would wait for ever. So f+1 voters must lack all that this copy lacks. That
/// costs no liveness, because the result of such a block needs the same witnesses.
bool machine::are_erasures_confirmed(node_index sender, const sealed_batch& copy) {
  if (copy.erased == 0 || sender == settings_.single_witness) return true;
  const auto& voters =
      settings_.newest_voters.empty() ? settings_.nodes.voters : settings_.newest_voters;
  if (std::ranges::count(voters, sender) == 0) return false;
  std::vector<std::uint32_t> positions;
  for (std::uint32_t i = 0; i < copy.content.operations.size(); ++i)
    if (copy.content.operations[i].erased) positions.push_back(i);
  auto& by_voter = erased_in_copies_[copy.tip()];
  by_voter[sender] = positions;
  const auto witnesses = std::ranges::count_if(by_voter, [&](const auto& other) {
    return std::ranges::includes(other.second, positions);
  });
  return witnesses > (std::ssize(voters) - 1) / 3;
}

/// S3.2. Verifying is expensive, so a peer that sends bad signatures is ignored for a while.
bool machine::verify(node_index sender, const signed_item& item) {
  auto& bad = peers_[sender].bad_signatures;
  bad.restart_if_over(now_ms_);
  if (bad.requests >= tolerated_bad_signatures) return false;
  const bool is_valid = settings_.keys.check(item);
  if (!is_valid) ++bad.requests;
  return is_valid;
}

/// The same for a batch. It skips the check for a buffered batch that is fetched again, because
/// that signature was verified before the body was dropped.
bool machine::verify(node_index sender, const lane& lane, const batch_ptr& batch) {
  const auto waiting = lane.buffered.find(batch->content.seq);
  if (waiting != lane.buffered.end() && waiting->second.header.tip == batch->tip()
      && waiting->second.header.signed_by == batch->signed_by)
    return true;
  return verify(sender, batch->as_item());
}

/// S18: passes the evidence of a fork on, once for each forked number. If the lane is our own,
/// it stops there (S1.6), so clients must take their queued operations to another node.
void machine::report_fork(lane& lane, const evidence& evidence) {
  if (!lane.add_fork(evidence)) return;
  ++evidence_;
  out_.emplace_back(evidence_found{evidence});
  if (evidence.first.signer == settings_.keys.self && has_lane())
    submitted_.refuse_queued(admission::forked);
}

/// The caller must have verified the signature of `batch`, or else anyone could frame its
/// owner.
void machine::check_for_fork(lane& lane, const batch_ptr& batch) {
  if (const auto* other = lane.rival(batch->tip()))
    report_fork(lane, {item_of(*other), batch->as_item()});
}

void machine::store_certified(lane& lane, const batch_ptr& batch) {
  check_for_fork(lane, batch);
  lane.store_certified(batch, to_persist_);
}

std::size_t machine::buffered_bytes() const {
  std::size_t sum = 0;
  for (const auto& lane : lanes_)
    sum += lane.buffered_bytes;
  return sum;
}

/// If memory is short, the lane that uses most of it gives up its last batches.
void machine::buffer(lane& lane, const batch_ptr& batch) {
  set_capacity(lane);
  lane.buffer(batch);
  while (buffered_bytes() > 2 * settings_.block_payload_bytes) {
    const auto largest =
        std::max_element(lanes_.begin(), lanes_.end(), [](const auto& a, const auto& b) {
          return a.buffered_bytes < b.buffered_bytes;
        });
    largest->drop_last_body();
  }
}

/// S1: without a certificate, only the next batch of the chain is stored. The caller must have
/// checked `worth_verifying`, which ensures that a next batch names our tip as its parent.
void machine::store_or_buffer(lane& lane, const batch_ptr& batch) {
  set_capacity(lane);
  if (lane.rival(batch->tip()))
    check_for_fork(lane, batch);
  else if (batch->content.seq > lane.tip().seq + 1 || !lane.has_room_for(batch->header()))
    buffer(lane, batch);
  else
    lane.append(batch, to_persist_);
}

void machine::read(node_index sender, const batch_message& message) {
  const auto& batch = message.batch;
  if (!is_acceptable(batch, /*certified=*/false)) {
    ++dropped_;
    return;
  }
  auto& lane = lanes_[batch->content.lane];
  const auto tip = batch->tip();
  if (tip.seq <= lane.final_tip.seq || lane.stored(tip)) return;
  if (!lane.in_window(tip.seq)) {
    ++dropped_;
    return;
  }
  const auto waiting = lane.buffered.find(tip.seq);
  if (waiting != lane.buffered.end() && waiting->second.header.tip == tip
      && waiting->second.body)
    return;
  const auto* requested = fetcher_.find(tip);
  const bool certified = requested && requested->certified;
  // If a fork with this number is known, only a certified batch is still of interest.
  const bool needed =
      certified || (!lane.forks.contains(tip.seq) && lane.worth_verifying(*batch));
  if (!needed || !verify(sender, lane, batch)) {
    ++dropped_;
    return;
  }
  if (certified)
    store_certified(lane, batch);
  else
    store_or_buffer(lane, batch);
  lane.extend(to_persist_);
}

void machine::read(node_index sender, const fork_evidence& message) {
  const auto& [one, other] = message.fork;
  const bool of_a_lane = one.kind == item_kind::batch && settings_.nodes.votes(one.signer);
  if (!of_a_lane || !contradicts(one, other)) {
    ++dropped_;
    return;
  }
  auto& lane = lanes_[one.signer];
  if (!lane.in_window(one.position) || lane.forks.contains(one.position) || !verify(sender, one)
      || !verify(sender, other)) {
    ++dropped_;
    return;
  }
  report_fork(lane, message.fork);
}

// --- announcements

void machine::read(node_index sender, const have_message& message) {
  if (message.tips.size() > settings_.nodes.size) {
    ++dropped_;
    return;
  }
  for (const auto& each : message.tips) {
    if (each.lane == settings_.keys.self)
      own_lane_known_ms_[sender] = std::min(own_lane_known_ms_[sender], now_ms_);
    if (each.lane == settings_.keys.self && each.seq == 0) continue; // it has none of them
    if (!settings_.nodes.votes(each.lane) || each.seq == 0)
      ++dropped_;
    else
      read_claim(sender, each);
  }
}

/// A peer says that it has stored a lane up to `claimed`. If that is above our tip, we may have
/// to fetch it. If it is in our chain, it counts towards availability. Otherwise the lane has
/// forked.
void machine::read_claim(node_index sender, const lane_tip& claimed) {
  auto& lane = lanes_[claimed.lane];
  lane.add_claim(sender, claimed);
  if (claimed.seq <= lane.final_tip.seq) return;
  send_evidence(sender, lane, claimed);
  if (claimed.seq > lane.tip().seq) {
    fetcher_.announced(sender, claimed, now_ms_);
    lane.add_ahead(sender, claimed);
  } else if (lane.links(claimed)) {
    lane.add_support(sender, claimed);
  } else {
    send_other_branch(sender, lane, claimed);
  }
}

/// A peer that knows only one branch of a fork would take its batches for work (S11) and wait
/// for them forever. The two signatures are enough evidence; the batches are not needed.
void machine::send_evidence(node_index to, lane& lane, const lane_tip& claimed) {
  if (lane.forks.empty() || claimed.seq < lane.first_fork()) return;
  auto& peer = lane.peers[to];
  if (peer.evidence_sent_ms && now_ms_ < *peer.evidence_sent_ms + long_pause_ms()) return;
  peer.evidence_sent_ms = now_ms_;
  out_.emplace_back(send{to, fork_evidence{lane.forks.begin()->second}});
}

/// The peer has another batch than this node, so each needs the other's as evidence (S18). From
/// time to time it gets the whole chain, because the fork may be further down.
void machine::send_other_branch(node_index to, lane& lane, const lane_tip& claimed) {
  auto& peer = lane.peers[to];
  const bool whole = !peer.branch_sent_ms || now_ms_ >= *peer.branch_sent_ms + long_pause_ms();
  if (whole) peer.branch_sent_ms = now_ms_;
  fetch_batches branch{lane.at(claimed.seq)->tip, whole ? lane.final_tip.seq : claimed.seq - 1};
  if (may_serve(to, branch)) out_.emplace_back(serve_batches{to, branch});
}

/// Tells consensus which tips it can order, if they have changed. An idle mesh makes no blocks,
/// so this is what wakes it (S11 W1).
void machine::update_work() {
  for (auto& lane : lanes_) {
    if (!lane.availability_changed) continue;
    lane.availability_changed = false;
    has_changes_ = true;
    lane.update_available(settings_.keys.self, settings_.nodes);
  }
  if (!has_changes_ && !report_work_) return;
  work_changed work;
  for (const auto& lane : lanes_) {
    if (lane.available.seq > lane.final_tip.seq) work.available.push_back(lane.available);
    if (const auto tip = early_tip(lane); tip != lane.available) work.early.push_back(tip);
  }
  if (work == work_ && !report_work_) return;
  report_work_ = false;
  work_ = work;
  out_.emplace_back(std::move(work));
}

bool machine::has_work() const {
  return std::any_of(lanes_.begin(), lanes_.end(),
                     [](const auto& lane) { return lane.has_work(); });
}

have_message machine::all_tips() const {
  have_message have;
  for (const auto voter : settings_.nodes.voters)
    if (const auto tip = lanes_[voter].announced_tip(); tip.seq > 0) have.tips.push_back(tip);
  return have;
}

/// Sends `have` messages (S1.4). Tips that have moved are announced at once, or after a short
/// pause in a large mesh. A message can be lost, so all tips are also repeated while any batch
/// waits to be ordered, and more and more slowly while nothing changes.
void machine::announce() {
  const bool had_changes = std::exchange(has_changes_, false);
  have_message have;
  for (auto& lane : lanes_) {
    if (now_ms_ < next_have_ms_ || !lane.announce) continue;
    lane.announce = false;
    if (lane.chain.empty()) continue;
    if (const auto tip = lane.announced_tip(); tip.seq > 0) have.tips.push_back(tip);
  }
  if (settings_.nodes.size == 1 || !settings_.nodes.votes(settings_.keys.self)) return;
  if (!have.tips.empty()) {
    out_.emplace_back(broadcast{std::move(have)});
    next_have_ms_ = now_ms_ + std::ssize(settings_.nodes.voters) / voters_per_paused_ms; // S1.4
  }
  if (!has_work()) {
    announce_ms_.reset();
    return;
  }
  if (had_changes || !announce_ms_) {
    announce_step_ms_ = settings_.announce_ms;
    announce_ms_ = std::min(announce_ms_.value_or(never), now_ms_ + announce_step_ms_);
  }
  if (now_ms_ < *announce_ms_) return;
  out_.emplace_back(broadcast{all_tips()});
  announce_ms_ = now_ms_ + announce_step_ms_;
  announce_step_ms_ =
      std::min(2 * announce_step_ms_, slowest_announcements * settings_.announce_ms);
}

// --- cuts

/// The highest tip that a leader may propose without waiting for a quorum to announce it
/// (S6.5). This saves a message delay, but the view fails if the voters do not store the batch.
/// So it is the stored tip only if the node is idle, the chain is small and not forked, and no
/// quota can hold it back. Otherwise it is the available tip.
lane_tip machine::early_tip(const lane& lane) const {
  if (lane.tip() == lane.available || pace_.load_percent > 0) return lane.available;
  std::size_t size = 0;
  for (const auto& each : lane.chain)
    size += each.size_bytes;
  if (size > max_early_bytes || !lane.forks.empty()) return lane.available;
  const auto room = quotas_.room_in(lane.final_tip.lane);
  const bool is_unlimited = room.batches == SIZE_MAX && room.bytes >= settings_.window_bytes;
  return is_unlimited ? lane.tip() : lane.available;
}

/// Builds the cut for a proposal of this node. The lanes take turns, one batch each, until the
/// block is full, so that a long lane cannot keep the others out.
void machine::on(const cut_wanted& event) {
  cut_built answer{event.parent, {}};
  const std::size_t n = settings_.nodes.lanes;
  if (full_cut(event.parent_cut, n)) {
    auto tips = event.parent_cut;
    std::vector<bool> open(n);
    std::vector<std::uint64_t> last_seq;
    for (const auto& lane : lanes_)
      last_seq.push_back((event.early ? early_tip(lane) : lane.available).seq);
    // S2: never below the parent's cut. A lane stays as it is if the parent's tip is on another
    // branch.
    for (std::size_t i = 0; i < n; ++i)
      open[i] = lanes_[i].links(tips[i]) && last_seq[i] > tips[i].seq;
    const auto& voters = settings_.nodes.voters;
    std::size_t batches = 0, size = 0;
    // The lanes that come first get more if the block fills up. The digest of the parent
    // selects the first one, so that it differs from block to block.
    const std::size_t first =
        (event.parent.raw[0] + 256u * event.parent.raw[1]) % voters.size();
    for (bool moved = true; moved;) {
      moved = false;
      for (std::size_t k = 0; k < voters.size(); ++k) {
        const auto i = voters[(first + k) % voters.size()];
        if (!open[i]) continue;
        const auto* next = lanes_[i].at(tips[i].seq + 1);
        open[i] = next && tips[i].seq < last_seq[i] && batches < settings_.block_batches
                  && size + next->size_bytes <= settings_.block_payload_bytes;
        if (!open[i]) continue;
        ++batches;
        size += next->size_bytes;
        tips[i] = next->tip;
        moved = true;
      }
    }
    for (std::size_t i = 0; i < n; ++i)
      if (tips[i] != event.parent_cut[i]) answer.cut.push_back(tips[i]);
  }
  out_.emplace_back(std::move(answer));
}

/// What can be checked without the batches (S2, S7.6).
bool machine::is_possible(const batches_wanted& request) const {
  const std::size_t n = settings_.nodes.lanes;
  if (!full_cut(request.parent_cut, n) || !full_cut(request.cut, n)) return false;
  std::uint64_t batches = 0;
  for (std::size_t i = 0; i < n; ++i) {
    if (request.cut[i] == request.parent_cut[i]) continue;
    if (!settings_.nodes.votes(request.cut[i].lane)) return false; // S25.3
    if (request.cut[i].seq <= request.parent_cut[i].seq) return false;
    const auto added = request.cut[i].seq - request.parent_cut[i].seq;
    if (added > settings_.block_batches) return false;
    batches += added;
  }
  return batches <= settings_.block_batches;
}

/// Consensus needs all batches between two cuts, to vote for a block or to execute it. The
/// request waits in `cuts_` until `check_cuts` can answer it.
void machine::on(const batches_wanted& event) {
  if (!is_possible(event)) {
    out_.emplace_back(batches_invalid{event.block});
    return;
  }
  pending_cut next{event, {}, {}, 0};
  for (std::size_t i = 0; i < event.cut.size(); ++i)
    if (event.cut[i] != event.parent_cut[i]) next.open.push_back(static_cast<node_index>(i));
  const auto existing = std::find_if(cuts_.begin(), cuts_.end(), [&](const auto& each) {
    return each.request.block == event.block;
  });
  // Consensus asks a second time when the block has become certified. Requests that were given
  // up for the mere proposal must then be sent again.
  if (existing != cuts_.end()) {
    next.request.certified = next.request.certified || existing->request.certified;
    *existing = std::move(next);
    fetcher_.resume_all(now_ms_);
  } else {
    // `cuts_` must be bounded. Consensus limits the number of certified blocks, but any leader
    // can make proposals. So the oldest proposal has to go.
    const std::size_t max_cuts = 4u * settings_.nodes.size + 64;
    if (cuts_.size() >= max_cuts) {
      const auto oldest = std::find_if(
          cuts_.begin(), cuts_.end(), [](const auto& each) { return !each.request.certified; });
      if (oldest != cuts_.end()) cuts_.erase(oldest);
    }
    cuts_.push_back(std::move(next));
  }
  cuts_changed_ = true;
}

/// Follows the parent digests from the lane's tip in the cut down to its tip in the parent's
/// cut, or to the final tip if that is higher. The cut is invalid if they lead to another
/// batch. If a batch is missing, the gap is noted for the fetcher. Adds the sizes of the
/// batches to `size`.
machine::cut_state machine::check_lane(pending_cut& pending, node_index index,
                                       std::size_t& size) {
  auto& lane = lanes_[index];
  const bool certified = pending.request.certified;
  // `top` may be final here already, and its batches are then forgotten. Only the digest of the
  // final tip itself is left to compare with.
  const auto& top = pending.request.cut[index];
  if (top.seq <= lane.final_tip.seq)
    return top.seq == lane.final_tip.seq && top != lane.final_tip ? cut_state::invalid
                                                                  : cut_state::ready;
  const auto& base = pending.request.parent_cut[index];
  const auto stop = base.seq >= lane.final_tip.seq ? base : lane.final_tip;
  auto at = top;
  while (at.seq > stop.seq) {
    const auto* here = lane.stored(at);
    // A batch of a certified block is stored without waiting for its parent or for room
    // (S32.3). So if it is buffered, we need not fetch it.
    if (!here && certified) {
      const auto waiting = lane.buffered.find(at.seq);
      if (waiting != lane.buffered.end() && waiting->second.header.tip == at
          && waiting->second.body) {
        store_certified(lane, waiting->second.body);
        here = lane.stored(at);
      }
    }
    if (!here) {
      // If `at` is above our chain, we first fetch only down to its tip. Otherwise `at` is on
      // another branch, which can begin anywhere above `stop`.
      const auto tip = lane.tip();
      pending.gaps.push_back({at, tip.seq < at.seq ? std::max(stop.seq, tip.seq) : stop.seq,
                              certified, pending.request.leader});
      return cut_state::waiting;
    }
    size += here->size_bytes;
    at = parent_of(*here);
  }
  return at == stop ? cut_state::ready : cut_state::invalid;
}

/// Checks the lanes of a cut that were still incomplete, and the size of the block. A complete
/// lane is not checked again. If the block is certified, that lane switches to its branch
/// (S1.7).
machine::cut_state machine::check_cut(pending_cut& pending) {
  // `size` counts the lanes that stay open. A complete one moves to `complete_bytes`.
  pending.gaps.clear();
  std::size_t size = 0;
  std::vector<node_index> open;
  for (const auto index : std::exchange(pending.open, {})) {
    auto& lane = lanes_[index];
    std::size_t lane_size = 0;
    const auto state = check_lane(pending, index, lane_size);
    if (pending.request.certified) lane.extend(to_persist_);
    if (state == cut_state::invalid) return state;
    size += lane_size;
    if (pending.complete_bytes + size > settings_.block_payload_bytes)
      return cut_state::invalid; // S2
    if (state == cut_state::waiting) {
      open.push_back(index);
      continue;
    }
    pending.complete_bytes += lane_size;
    size -= lane_size;
    if (pending.request.certified) lane.follow(pending.request.cut[index], to_persist_);
  }
  pending.open = std::move(open);
  return pending.open.empty() ? cut_state::ready : cut_state::waiting;
}

/// Cuts grow along the chain (S2). If a cut is behind the final one in one lane and ahead of it
/// in another, its block is not on the final chain and never will be.
bool machine::is_obsolete(const pending_cut& pending) const {
  bool behind = false, ahead = false;
  for (std::size_t i = 0; i < lanes_.size(); ++i) {
    behind = behind || pending.request.cut[i].seq < lanes_[i].final_tip.seq;
    ahead = ahead || pending.request.cut[i].seq > lanes_[i].final_tip.seq;
  }
  return behind && ahead;
}

bool machine::cuts_need_check() {
  bool needed = std::exchange(cuts_changed_, false);
  for (auto& lane : lanes_) {
    if (lane.batches_changed) needed = true;
    lane.batches_changed = false;
  }
  return needed;
}

void machine::check_cuts() {
  // Checking a certified cut can store or link batches that another cut waits for.
  while (cuts_need_check()) {
    std::erase_if(cuts_, [this](const auto& each) { return is_obsolete(each); });
    std::vector<pending_cut> left;
    for (auto& each : cuts_) {
      const auto state = check_cut(each);
      if (state == cut_state::ready)
        out_.emplace_back(batches_ready{each.request.block});
      else if (state == cut_state::invalid)
        out_.emplace_back(batches_invalid{each.request.block});
      else
        left.push_back(std::move(each));
    }
    cuts_ = std::move(left);
  }
}

void machine::on(const cut_finalized& event) {
  const auto unfinal = in_own_lane().operations;
  quotas_.update(event.mesh, event.usage, /*is_new=*/true);
  for (const auto& each : event.cut) {
    if (!settings_.nodes.votes(each.lane)) continue;
    // `finalize` goes on to store buffered batches, so it needs the limits after this block.
    if (!lanes_[each.lane].buffered.empty()) set_capacity(lanes_[each.lane]);
    courier_.finalized(lanes_[each.lane], each);
    lanes_[each.lane].finalize(each, to_persist_);
  }
  std::erase_if(erased_in_copies_, [&](const auto& batch) {
    return batch.first.seq <= lanes_[batch.first.lane].final_tip.seq;
  });
  if (!has_lane()) return;
  submitted_.finalize(lanes_[settings_.keys.self].final_tip.seq);
  if (in_own_lane().operations >= unfinal) return;
  expected_operations_ = unfinal + submitted_.queued().operations;
  // Own operations have become final, so their clients will soon send the next ones, and the
  // next batch waits for them (`batch_due_ms`). The more is queued already, the less there is
  // to gain, and the more operations would be delayed. So the wait is proportional to the
  // square of the share that was in batches.
  const auto max_wait_ms = settings_.regroup_ms * pace_.load_percent / 100;
  expected_until_ms_ =
      now_ms_ + max_wait_ms * unfinal * unfinal / (expected_operations_ * expected_operations_);
}

// --- fetching

void machine::read(node_index sender, const fetch_batches& message) {
  if (message.tip.lane >= lanes_.size() || message.tip.seq == 0
      || message.after_seq >= message.tip.seq) {
    ++dropped_;
    return;
  }
  // Up to the final cut, only the store knows what is there.
  const auto& lane = lanes_[message.tip.lane];
  if (message.tip.seq > lane.final_tip.seq && !lane.stored(message.tip)) return;
  auto request = message;
  if (may_serve(sender, request))
    out_.emplace_back(serve_batches{sender, request});
  else
    ++dropped_;
}

/// Reading and sending batches costs much more than requesting them, so each peer has a limit
/// on both requests and batches. Shortens `request` to the newest batches that one answer may
/// have.
bool machine::may_serve(node_index to, fetch_batches& request) {
  auto& served = peers_[to].served;
  served.restart_if_over(now_ms_);
  if (served.requests >= served_requests || served.batches >= served_batches) return false;
  const auto count = std::min(request.tip.seq - request.after_seq, batches_per_request);
  request.after_seq = request.tip.seq - count;
  ++served.requests;
  served.batches += count;
  return true;
}

/// Takes consecutive batches of one lane, the newest first. Those of a certified block are
/// stored at once. The others are buffered, and stored when they link to the chain (S1.3).
void machine::read(node_index sender, const fetched_batches& message) {
  if (message.batches.empty()) return;
  // We do not know yet whether these batches are certified, so this first check is the lenient
  // one. It makes the number of the lane safe to use. The loops below check each batch again.
  if (message.batches.size() > batches_per_answer
      || !is_acceptable(message.batches.front(), /*certified=*/true)) {
    ++dropped_;
    return;
  }
  auto expected = message.batches.front()->tip();
  auto& lane = lanes_[expected.lane];
  const auto* requested = fetcher_.find(expected);
  // A late answer is still useful: its request is gone, but the peer has announced the batch.
  const bool announced = settings_.nodes.votes(sender)
                         && std::ranges::count(lane.peers[sender].ahead, expected) > 0;
  if (!requested && !announced) {
    for (const auto& each : message.batches)
      if (is_acceptable(each, /*certified=*/false) && each->content.lane == expected.lane)
        read_unrequested(sender, lane, each);
    return;
  }
  const bool certified = requested && requested->certified;
  const auto after =
      std::max(requested ? requested->after_seq : lane.tip().seq, lane.final_tip.seq);
  // The newest batch has the requested digest, and each batch contains the digest of its
  // parent, which follows it in the message. The digests do not cover the signatures, so these
  // are verified one by one.
  for (const auto& received : message.batches) {
    if (!is_acceptable(received, certified)) {
      ++dropped_;
      break;
    }
    if (received->tip() != expected || expected.seq <= after) break;
    if (!lane.stored(expected) && (certified || lane.worth_verifying(*received))) {
      if (!verify(sender, lane, received)) {
        ++dropped_;
        break;
      }
      if (!certified) {
        check_for_fork(lane, received);
        buffer(lane, received);
      } else if (are_erasures_confirmed(sender, *received)) {
        store_certified(lane, received);
      } else {
        fetcher_.ask_another(sender, expected, now_ms_);
      }
    }
    expected = {expected.lane, expected.seq - 1, received->content.parent};
  }
  lane.extend(to_persist_);
}

/// A peer sends batches without a request when its lane differs from ours
/// (`send_other_branch`). They are never stored, and serve only as evidence of the fork.
void machine::read_unrequested(node_index sender, lane& lane, const batch_ptr& batch) {
  const auto tip = batch->tip();
  if (tip.seq <= lane.final_tip.seq || lane.stored(tip) || lane.forks.contains(tip.seq)
      || !lane.rival(tip))
    return;
  if (verify(sender, batch->as_item()))
    check_for_fork(lane, batch);
  else
    ++dropped_;
}

void machine::fetch_missing() {
  fetcher::view now{now_ms_, lanes_, up_, {}, source()};
  for (const auto& each : cuts_)
    now.gaps.insert(now.gaps.end(), each.gaps.begin(), each.gaps.end());
  const auto fetched = fetcher_.run(now);
  for (const auto lane : fetched.given_up)
    lanes_[lane].drop_buffered(/*through_seq=*/never);
  for (const auto& [to, request] : fetched.requests)
    out_.emplace_back(send{to, request});
}

// --- time

/// Sets the alarm for the earliest time at which a step of `handle` has work without an event.
void machine::schedule() {
  auto next =
      std::min({announce_ms_.value_or(never), fetcher_.next_ms(now_ms_), courier_.next_ms()});
  if (std::ranges::any_of(lanes_, &lane::announce))
    next = std::min(next, std::max(next_have_ms_, now_ms_ + 1));
  if (may_create_batch()) next = std::min(next, std::max(batch_due_ms(), now_ms_ + 1));
  if (own_lane_ == lane_trust::unsure && submitted_.queued().operations > 0)
    next = std::min(next, next_own_lane_check_ms());
  // No event tells when a budget has been refilled, so we poll while something waits for one.
  if (submitted_.has_held() || std::ranges::any_of(lanes_, &lane::is_throttled))
    next = std::min(next, now_ms_ + settings_.announce_ms);
  // An earlier alarm can stay: when it rings, this function sets the next one.
  if (next == never || (alarm_ms_ && *alarm_ms_ <= next)) return;
  alarm_ms_ = next;
  out_.emplace_back(set_alarm{next});
}

snapshot machine::take_snapshot() const {
  snapshot out;
  out.queued_operations = submitted_.queued().operations + courier_.size();
  out.queued_bytes = submitted_.queued().bytes;
  out.own_lane_in_doubt = own_lane_ == lane_trust::unsure;
  if (has_lane()) {
    out.own_tip = lanes_[settings_.keys.self].tip();
    out.own_unfinal_batches = lanes_[settings_.keys.self].chain.size();
  }
  out.missing = fetcher_.size();
  out.wants = cuts_.size();
  out.held_bytes = buffered_bytes();
  out.dropped = dropped_;
  out.evidence = evidence_;
  for (const auto& lane : lanes_) {
    out.lanes.push_back(
        {lane.tip(), lane.final_tip, lane.available, !lane.forks.empty(), lane.is_throttled()});
    out.dropped += lane.dropped;
  }
  return out;
}

} // namespace tallymesh::mempool
