// One simulated node: the machines of consensus and mempool, and a model of the actors around
// them. Owned by the world.
//
// It mirrors actors/runtime/messaging/machine_actor.hpp, but makes each step an event of its
// own: a commit, a message between the two machines, the execution of a block. So crashes and
// other messages can come between any two of them. A crash drops the machines and all that
// waits for them; `disk_` survives.
//
// A crash can also happen inside a call, at any commit or send. So functions that go on after
// such a call check `running_`, or compare `life_`, which each start and crash increases.
// Otherwise a dead node would send the rest of its messages, and the run would miss the bug
// that this crash should reveal.
#pragma once

#include "actors/machines/consensus/machine.hpp"
#include "actors/machines/mempool/machine.hpp"
#include "actors/machines/recovery/plan.hpp"
#include "tools/lab/simulator/node/disk.hpp"
#include "tools/lab/simulator/packet.hpp"
#include "tools/lab/simulator/random.hpp"

#include <algorithm>
#include <deque>

namespace tallymesh::simulation {

class checker;
class world;

using agreement_event = decltype(consensus::event::payload);
using lanes_event = decltype(mempool::event::payload);
enum class part : std::uint8_t { agreement, lanes };

/// How the actors and the disk of a node behave. The seed decides.
struct process_traits {
  bool group_commits = false; ///< several events share one commit, and messages wait for it
  std::int64_t commit_us = 500;
  std::int64_t execute_us = 2000;
  std::size_t range_blocks = 16, answer_batches = 8; ///< that fit into one answer
  std::int64_t wall_offset_ms = 0;
  bool forgets_eagerly = true; ///< pruned views are lost immediately instead of never
};

class process {
public:
  process(world& home, std::size_t id, node_index node, bool honest, process_traits traits,
          consensus::settings agreement, mempool::settings lanes);

  void start();
  void crash();
  /// Crashes after `commits` more commits and then `sends` more messages to a peer.
  void arm_crash(int commits, int sends);
  void disarm();

  // Called by the world.
  void receive(node_index sender, const packet_ptr& packet, std::uint32_t epoch);
  void happen(agreement_event event);
  void happen(lanes_event event);
  void ring(part which, std::uint64_t generation);
  void flush(part which);
  void execute();

  void submit(const operation& operation);
  /// A linearizable read, as the gateway makes it. It must see the block at `written_height`.
  void read_latest(block_height written_height);
  void link_changed(node_index peer, bool up);

  std::size_t id() const { return id_; }
  node_index node() const { return node_; }
  bool honest() const { return honest_; }
  bool running() const { return running_; }
  std::uint64_t life() const { return life_; }
  model_disk& disk() { return disk_; }
  const model_disk& disk() const { return disk_; }
  process_traits& traits() { return traits_; }
  /// It has stored the last block that it may read (S28.3).
  bool has_left() const {
    return !disk_.voters().find(node_) && disk_.members().is(node_, node_role::retired);
  }
  /// S21: the chain should get a new vote key from this node.
  bool must_offer() const;
  void lose_vote_log();
  /// The last epoch in which it has stored a vote; 0 if there is none.
  std::uint32_t voted_epoch() const { return voted_epoch_; }
  consensus::snapshot take_snapshot() const { return agreement_->take_snapshot(); }
  std::optional<node_index> source() const { return agreement_->source(); }
  /// True if a lane has a known fork above the final cut.
  bool knows_fork() const {
    return std::ranges::any_of(lanes_->take_snapshot().lanes, &mempool::lane_snapshot::forked);
  }
  /// Why the node is not idle, as the end of a sentence. Empty if it has no work and did
  /// nothing for `for_us`. Only while it runs.
  std::string why_not_quiet(std::int64_t now_us, std::int64_t for_us) const;
  std::int64_t last_activity_us() const { return last_activity_us_; }
  /// Operations that must become final, because their batch is stored.
  const std::set<operation_id>& promised_operations() const { return promised_; }
  const std::set<operation_id>& accepted_operations() const { return accepted_; }
  /// The last thing that an idle node would not do.
  const std::string& last_deed() const { return last_deed_; }
  /// Number of status and have messages since count_talk().
  std::int64_t talk() const { return talk_; }
  void count_talk() { talk_ = 0; }
  bool side_a = true;   ///< of a twin
  bool dormant = false; ///< not started yet, or switched off

  /// Crashes before its `nth` commit from now; 0: before every commit.
  void fail_stores(int nth) { failing_stores_ = nth; }
  void repair_disk() { failing_stores_.reset(); }
  /// Replaces the disk by an older copy. Only while it does not run.
  void put_back(const model_disk& copy, bool with_votes);
  /// S30. Only while it does not run.
  statement prepare_recovery();
  void accept_recovery(const recovery::computed_plan& computed);
  void arm_crash_at_send(int sends) { crash_after_sends_ = sends; }

private:
  template <class Effect>
  struct outbox {
    std::vector<Effect> waiting;
  };

  std::uint32_t epoch_of(part which) const {
    return (which == part::agreement ? agreement_settings_.nodes : lanes_settings_.nodes).epoch;
  }
  checker& checks(part which = part::agreement);
  template <class Settings>
  void enter_epoch(Settings& configuration);
  void make_agreement();
  void make_lanes();
  void replace(const mempool::void_batches& old);
  void switch_later(part which);
  void switch_machine(part which);
  /// The number of the vote key that this node offers for the next epoch; see `quick_vote_key`.
  /// It changes with each loss of keys, so that the node never makes a lost key again.
  std::uint32_t next_key() const { return losses_ << 16 | (disk_.voters().epoch + 1); }
  void offer_key();
  bool may_receive(node_index peer, const wire_message& message) const;
  machines::peer_up report_of(node_index peer, part which) const;

  instant clock() const;
  template <class Effect>
  void absorb(std::vector<Effect> effects, outbox<Effect>& out, part which);
  template <class Effect>
  void flush(outbox<Effect>& out);
  void carry(const consensus::effect& effect);
  void carry(const mempool::effect& effect);
  void store(const consensus::persist& effect);
  void store(const mempool::persist& effect);
  void commit_happened();
  bool fails_to_store();
  void transmit(node_index to, const packet_ptr& packet);
  void send_all(wire_message content);
  void send_each(const machines::multicast& effect);
  void set_alarm(part which, std::int64_t at_monotonic_ms);
  void pass(agreement_event event);
  void pass(lanes_event event);
  void queue_execution(const consensus::deliver& delivery);
  void serve(const consensus::serve_range& effect);
  void serve(const mempool::serve_batches& effect);
  void settle_admission(const mempool::admitted& answer);
  void start_read_round();
  void end_read_round();
  void active(std::string_view deed);

  world& home_;
  const std::size_t id_;
  const node_index node_;
  const bool honest_;
  process_traits traits_;
  consensus::settings agreement_settings_;
  mempool::settings lanes_settings_;
  model_disk disk_;
  random_source chance_;

  bool running_ = false;
  std::uint64_t life_ = 0;
  std::optional<consensus::machine> agreement_;
  std::optional<mempool::machine> lanes_;
  outbox<consensus::effect> agreement_out_;
  outbox<mempool::effect> lanes_out_;
  /// For each `part`, the generation of its newest alarm. Older alarms stay in the queue of the
  /// world, and are ignored when they ring.
  std::uint64_t alarms_[2] = {0, 0};
  /// For each `part`, when the last message to it arrives. The next one must arrive later.
  std::int64_t passed_us_[2] = {0, 0};
  std::int64_t monotonic_offset_ms_ = 0;
  std::deque<consensus::deliver> to_execute_;
  bool executing_ = false, offering_ = false;
  std::uint32_t losses_ = 0; ///< of the vote log; later keys differ from the lost ones
  std::uint32_t voted_epoch_ = 0;
  std::vector<recovery_plan> accepted_plans_;
  std::set<node_index> linked_;
  std::int64_t last_activity_us_ = 0, talk_ = 0;
  std::string last_deed_;

  std::optional<int> crash_after_commits_, crash_after_sends_;
  int armed_sends_ = 0;
  std::optional<int> failing_stores_;
  /// What the reads of the open round, and those of the next one, must see.
  std::vector<block_height> reads_, next_reads_;
  std::uint64_t read_rounds_ = 0;
  std::uint64_t next_ticket_ = 1;
  std::map<std::uint64_t, operation_id> tickets_;
  std::set<operation_id> accepted_;
  std::set<operation_id> promised_;
};

} // namespace tallymesh::simulation
