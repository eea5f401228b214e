// The mempool: collects operations into batches, keeps the lanes of all nodes (S1), and fetches
// missing batches. Pure: events in, effects out. The owner (the mempool actor, or the
// simulator) must carry out the effects in order, because `persist` comes before all effects
// that depend on it (S15).
//
// The mempool spreads operations, so that consensus has to order only small references to them.
// Each voter puts the operations of its clients into numbered, signed batches, its lane, and
// sends them to all peers. A block then names the last batch that it includes of each lane, its
// cut. actors/mempool/README.md lists the events and limits. Each node sees a batch pass
// through these states:
// - buffered: in memory only, because batches before it are missing or its lane has no room;
// - stored: on disk, and announced to the peers;
// - available: a quorum has announced it, so a leader can expect votes for it;
// - final: a block in the ledger includes it. The machine then forgets it.
//
// Invariants:
// - A batch is on disk before this node sends it, announces it, or lets consensus vote for it.
// - This node never signs two batches with the same number in one epoch.
// - A peer cannot make it store more than the window of a lane (S32), except for batches of a
//   block that a quorum has certified.
//
// The second one needs more than a counter on disk. Suppose that a node sends batch 7, and is
// then restored from a backup that ends with batch 5. Its next operation would go into another
// batch 6. Its peers would see a fork and stop the lane. So after a start it first asks them
// what they have of its lane, and fetches that: see `lane_trust` and `check_own_lane`.
//
// A machine serves one epoch. The owner creates another one for the next epoch, and calls
// `take_over`.
#pragma once

#include "actors/machines/events.hpp"
#include "actors/machines/mempool/courier.hpp"

namespace tallymesh::introspection {
struct mempool_report;
}

namespace tallymesh::mempool {

using namespace machines; // common events and effects

struct settings {
  validator_set nodes;
  credentials keys;
  std::size_t batch_bytes =
      512 * 1024;                   ///< a batch is created when its operations reach this size
  std::int64_t batch_delay_ms = 50; ///< or when its first operation has waited this long
  bool seals_early = true;          ///< or sooner, as the load allows (README.md)
  /// How long a busy node waits at most for the clients of its last batch.
  std::int64_t regroup_ms = 16;
  std::size_t queue_bytes = 64 << 20; ///< operations accepted here and not yet final
  std::size_t queue_operations = 200'000;
  /// Own batches not yet final, and operations in them. Further operations stay queued, where
  /// accounts take turns.
  std::size_t lane_window = 64, lane_operations = 4096;
  /// S32.1: what is stored of each lane above the final cut. An owner fills half of it, and
  /// then adds one more batch. These and `lane_operations` grow with the round trip time.
  std::size_t window_weight = 8192, window_bytes = 8 << 20;
  std::size_t block_batches = limits::max_block_batches;             ///< for each cut
  std::size_t block_payload_bytes = limits::max_block_payload_bytes; ///< for each cut
  std::size_t peer_lane_window = 1024; ///< batches above the final cut kept of a peer's lane
  std::int64_t announce_ms = 1000;     ///< between repeated `have` messages
  std::int64_t fetch_retry_ms = 300;   ///< an unanswered request goes to another peer
  std::function<signature(bytes_view)> sign_as_origin = {}; ///< with the link key (S31)
  public_key link_key = {};
  /// Must be the same on all nodes and at least `batch_bytes`, because a forwarded batch is not
  /// split.
  std::size_t forwarded_batch_bytes = limits::max_batch_bytes;
  bool retired = false;          ///< this node has left the mesh and accepts no operations
  bool follows_recovery = false; ///< this epoch began with a recovery block (S30)
  /// S25.2: a thief may have signed this lane's batches of earlier epochs.
  std::uint32_t first_own_epoch = 0;
  /// S1.7: the witnesses of erased arguments, because the voters of an old epoch may be gone.
  /// Empty: those of this epoch.
  std::vector<node_index> newest_voters = {};
  std::optional<node_index> single_witness = {}; ///< until its recovery is stored (S30.5)
};

/// Whether peers may have batches of this node's lane that its disk lacks (S16.5, S16.6).
enum class lane_trust : std::uint8_t {
  known,  ///< no: this process has written them all
  unsure, ///< just started: the disk could be an older copy, but nothing indicates it
  lost,   ///< it has no vote key that it may use, so voters carry its operations
};

/// What is on disk after a restart.
struct recovered {
  std::vector<lane_tip> final_cut;  ///< from the ledger: one tip for each lane
  std::vector<batch_header> stored; ///< above the final cut, in any order
  lane_trust own_lane = lane_trust::known;
  std::vector<node_usage> usage = {};                     ///< from the ledger
  std::shared_ptr<const contracts::mesh_facts> mesh = {}; ///< null: default budgets
};

/// S25: a batch can be ordered only in its own epoch, so those that are not final when the
/// epoch ends are void. But this node has told its clients that their operations are accepted.
/// So it signs the operations of its own void batches again, as batches of the new epoch.
struct void_batches {
  std::vector<lane_tip> removed;
  std::vector<batch_ptr> resealed; ///< new batches with the operations of own void ones
};
/// Finds the void batches in `recovered.stored`, and replaces them there by the resealed ones.
/// The owner must store the result in one transaction before it creates a machine. `read`
/// returns a stored batch.
void_batches replace_void_batches(recovered& recovered, const settings& configuration,
                                  const std::function<batch_ptr(const lane_tip&)>& read);

// --- events

/// A block is stored in the ledger, so batches up to its cut are final.
struct cut_finalized {
  std::vector<lane_tip> cut;
  std::vector<node_usage> usage = {}; ///< of the blocks since the last event, oldest first
  std::shared_ptr<const contracts::mesh_facts> mesh = {}; ///< null: unchanged
};
/// Consensus has found that this disk lacks votes of this node (S16.4). So the disk is an older
/// copy, and may also lack batches of this node. The node gives up its lane (S16.6).
struct own_lane_doubted {};

/// `received` is about lanes: batch_message, have_message, fetch_batches, fetched_batches,
/// fork_evidence or carry_request. Other messages are ignored.
struct event {
  instant at;
  std::variant<started, operations_submitted, received, peer_up, peer_down, cut_wanted,
               batches_wanted, cut_finalized, own_lane_doubted, alarm_rang, pace_changed,
               subscriptions_changed>
      payload;
};

// --- effects

struct persist {
  std::vector<batch_ptr> batches;
};
/// The actor reads the batches from the store and sends fetched_batches.
struct serve_batches {
  node_index to = 0;
  fetch_batches request;
};

using effect =
    std::variant<persist, send, broadcast, set_alarm, admitted, work_changed, cut_built,
                 batches_ready, batches_invalid, serve_batches, evidence_found, multicast>;

/// The most important values, for status, shell and simulator.
struct lane_snapshot {
  lane_tip stored, final_tip, available;
  bool forked = false;    ///< above the final cut
  bool throttled = false; ///< its next batch waits for room (S32)
};
struct snapshot {
  std::size_t queued_operations = 0, queued_bytes = 0;
  lane_tip own_tip;
  bool own_lane_in_doubt = false; ///< no batches are created yet (S16.5)
  std::size_t own_unfinal_batches = 0;
  std::vector<lane_snapshot> lanes;
  std::size_t missing = 0;    ///< open requests for batches
  std::size_t wants = 0;      ///< cuts that consensus waits for
  std::size_t held_bytes = 0; ///< batches in memory that wait for the ones before them
  std::uint64_t dropped = 0;  ///< refused messages, or parts of them
  std::uint64_t evidence = 0; ///< forks seen
};

class machine {
public:
  machine(settings configuration, recovered from_storage);
  /// Takes over the waiting operations from the machine of the last epoch. Before any event.
  void take_over(machine&& old);

  std::vector<effect> handle(event happened);
  snapshot take_snapshot() const;
  /// Everything the shell shows (describe.cpp).
  introspection::mempool_report describe(std::int64_t now_ms) const;
  /// True if an operation with this id was accepted here and is not final.
  bool waits(const operation_id& id) const { return submitted_.contains(id); }
  /// S31.5: the voter that this node follows; none for a voter.
  std::optional<node_index> source() const { return subscriptions_.source; }

private:
  /// A cut whose batches consensus waits for.
  struct pending_cut {
    batches_wanted request;
    std::vector<node_index> open; ///< lanes with missing batches
    std::vector<fetcher::gap>
        gaps; ///< the first gap of each open lane, from the newest batch down
    std::size_t complete_bytes = 0; ///< of the lanes that are not open
  };
  enum class cut_state { ready, waiting, invalid };

  // events
  void on(const started&);
  void on(operations_submitted& submitted);
  void on(const received& event);
  void on(const peer_up& event);
  void on(const peer_down& event);
  void on(const cut_wanted& event);
  void on(const batches_wanted& event);
  void on(const cut_finalized& event);
  void on(const own_lane_doubted&);
  void on(const alarm_rang&);
  void on(const pace_changed& event) { pace_ = event; }
  void on(subscriptions_changed& event) { subscriptions_ = std::move(event); }
  void read(node_index sender, const batch_message& message);
  void read(node_index sender, const have_message& message);
  void read(node_index sender, const fetch_batches& message);
  void read(node_index sender, const fetched_batches& message);
  void read(node_index sender, const fork_evidence& message);
  void read(node_index sender, const carry_request& message);
  template <class Other>
  void read(node_index, const Other&) {}

  bool make_room_for(node_index peer);
  void greet(node_index peer);

  // own lane
  bool has_lane() const { return own_lane_ != lane_trust::lost; }
  forwarded_batch_limits forwarded_batch_limits_of(node_index sender) const;
  void send_forwarded_batches();
  void check_own_lane();
  std::int64_t next_own_lane_check_ms() const;
  amount in_own_lane() const;
  std::size_t own_weight() const;
  std::size_t widened(std::size_t window) const { return window * pace_.window_percent / 100; }
  bool may_create_batch() const;
  bool waits_for_quorum() const;
  std::int64_t batch_due_ms() const;
  void create_due_batches();
  void create_batch();

  // batches of all lanes
  void set_capacity(lane& lane);
  void store_throttled();
  bool is_acceptable(const batch_ptr& batch, bool certified) const;
  bool verify(node_index sender, const signed_item& item);
  bool verify(node_index sender, const lane& lane, const batch_ptr& batch);
  void store_or_buffer(lane& lane, const batch_ptr& batch);
  bool are_erasures_confirmed(node_index sender, const sealed_batch& copy);
  void store_certified(lane& lane, const batch_ptr& batch);
  void buffer(lane& lane, const batch_ptr& batch);
  std::size_t buffered_bytes() const;
  void check_for_fork(lane& lane, const batch_ptr& batch);
  void read_unrequested(node_index sender, lane& lane, const batch_ptr& batch);
  void report_fork(lane& lane, const evidence& evidence);

  // announcements
  void read_claim(node_index sender, const lane_tip& claimed);
  void send_evidence(node_index to, lane& lane, const lane_tip& claimed);
  void send_other_branch(node_index to, lane& lane, const lane_tip& claimed);
  void update_work();
  void announce();
  bool has_work() const;
  have_message all_tips() const;
  std::int64_t long_pause_ms() const { return 4 * settings_.announce_ms; }

  // cuts
  lane_tip early_tip(const lane& lane) const;
  bool is_possible(const batches_wanted& request) const;
  bool is_obsolete(const pending_cut& pending) const;
  cut_state check_cut(pending_cut& pending);
  cut_state check_lane(pending_cut& pending, node_index index, std::size_t& bytes);
  bool cuts_need_check();
  void check_cuts();

  // fetching
  bool may_serve(node_index to, fetch_batches& request);
  void fetch_missing();

  void schedule();

  settings settings_;
  std::int64_t now_ms_ = 0;
  std::vector<batch_ptr> to_persist_; ///< before all other effects of this event (S15)
  std::vector<effect> out_;

  std::vector<lane> lanes_;
  std::vector<bool> up_; ///< by number: connected, and no observer
  struct peer_record {
    rate_window served, bad_signatures;
    bool is_behind = false; ///< may have ignored this epoch's messages (S26.4)
  };
  std::vector<peer_record> peers_;
  fetcher fetcher_;
  std::vector<pending_cut> cuts_; ///< oldest first
  bool cuts_changed_ = false;
  /// For certified batches that are not final here: the positions of the operations without
  /// arguments, in the copy that each voter has sent.
  std::map<lane_tip, std::map<node_index, std::vector<std::uint32_t>>> erased_in_copies_;

  pace_changed pace_;
  subscriptions_changed subscriptions_;
  quota_tracker quotas_;
  submissions submitted_;
  courier courier_;
  /// For `batch_due_ms`: how many operations were pending when an own batch last became final.
  /// Their clients will probably send as many again, and the next batch waits for them until
  /// `expected_until_ms_`.
  std::size_t expected_operations_ = 0;
  std::int64_t expected_until_ms_ = 0;
  std::optional<std::int64_t> last_batch_ms_; ///< when this process has created its newest one
  lane_trust own_lane_;
  /// By node, the time from which we know what this peer has of our own lane (S16.5); `never`
  /// while its link is down. A peer that says nothing about the lane counts after a timeout.
  /// The entry of this node itself is the end of its wait after the start: see
  /// `check_own_lane`.
  std::vector<std::int64_t> own_lane_known_ms_;

  work_changed work_;        ///< as consensus knows it
  bool report_work_ = false; ///< send `work_` to consensus even if it has not changed
  bool has_changes_ = false; ///< something changed since the last announcement
  std::optional<std::int64_t> alarm_ms_, announce_ms_;
  std::int64_t announce_step_ms_ = 0;
  std::int64_t next_have_ms_ = INT64_MIN; ///< tips that move before then wait
  std::uint64_t dropped_ = 0, evidence_ = 0;
};

} // namespace tallymesh::mempool
