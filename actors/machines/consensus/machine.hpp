// Consensus in one epoch: the nodes agree on one chain of blocks, although up to f of them are
// faulty. actors/consensus/PROTOCOL.md has the rules and their proof, and the source names the
// rule at each check. Pure: events in, effects out. Owned by the consensus actor or the
// simulator, which replaces it in each epoch; one thread.
//
// `handle` has two steps. First `on` or `read` checks the event, and records what it says in
// `views_`, `blocks_` and `peers_`. Then `advance` tries the rules (`try_notarize` and so on)
// until none applies. The rules read only this state, so votes and blocks can arrive in any
// order. A proposal that comes before its parent stays in its view, and is examined again after
// each event.
//
// A block passes these stages:
// - held: it is in `blocks_`. That alone does not mean that it is valid.
// - notarized: a quorum has accepted it. This clears its view, and `frontier_` moves on.
// - final: it or a descendant has a finalization. It enters `final_chain_` when all its
//   ancestors are here, so that chain can end far below `finalized_block_`.
// - delivered: its batches are stored, and the executor has got it.
// - executed: it is in the ledger, and becomes `executed_`. Its view is forgotten.
//
// The node is in one of four states, and signs only in the second:
// - listening: after a start, until a quorum has greeted it (`greeted_`).
// - voting.
// - observing: it is no voter, its votes were lost, or a recovery ends the epoch
//   (`observe_only_`). It still follows the chain.
// - halted: it has proof that more than f nodes are faulty, or that its own tables are wrong
//   (`halted_`). It ignores all further events.
//
// Invariants between two events, unless it has halted:
// - The view of `executed_` <= `finalized_view_` < `frontier_`.
// - `final_chain_` continues `executed_` without a gap, and all its blocks are in `blocks_`.
//   The executor has got the first `delivered_` of them.
// - In one view, the node signs at most one proposal and one vote of each kind, and never both
//   `nullify` and `finalize`.
//
// The last one must also hold across crashes. So the owner must carry out the effects in order:
// each `persist` comes before the sends that depend on it (S15). Suppose that a node sent
// finalize(7) and crashed before this vote was on disk. After the restart, its timer could
// expire in view 7, and it would sign nullify(7). Together with f faulty nodes, it could
// complete both certificates. Some nodes would then execute the block of view 7, while the next
// leader leaves it out.
#pragma once

#include "actors/machines/consensus/pace.hpp"
#include "actors/machines/events.hpp"
#include "messages/proofs/signed_head.hpp"
#include "messages/protocol/epoch.hpp"
#include "messages/protocol/vote_record.hpp"

#include <deque>
#include <map>
#include <set>
#include <unordered_map>

namespace tallymesh::introspection {
struct consensus_report;
}

namespace tallymesh::consensus {

using namespace machines; // common events and effects

struct settings {
  validator_set nodes;
  credentials keys;
  std::int64_t delta_ms = 500; ///< Δ: expected upper bound of a message delay
  /// How long a busy leader waits for more batches; also limited to Δ/4 (S11 W1).
  std::int64_t gather_ms = 20;
  /// Between status messages without work; also limited to 2Δ (S14.1).
  std::int64_t idle_status_ms = 1000;
  std::int64_t clock_tolerance_ms = 30'000; ///< how far a block's time may be ahead (S7.6)
  std::size_t undelivered_blocks = 64;      ///< passed to the executor, not yet executed
  bool trusts_every_vote = false;           ///< ignores S16.4; for attackers in the simulator
  bool retired = false; ///< this node has left the mesh, so it asks for no more blocks (S28)
  /// The accepted plan that ends this epoch. The node only catches up to its block (S30.5).
  std::optional<recovery_plan> recovery = {};
};

using tallymesh::kept_block;
using tallymesh::own_proposal;
using record = vote_record;

/// The last block that was executed and stored; genesis for a new mesh.
struct ledger_tip {
  block_ptr block;
  std::vector<lane_tip> full_cut;          ///< one tip for each of nodes.lanes
  digest execution;                        ///< as in `executed`
  std::optional<certificate> finalization; ///< of this block itself, if there is one
};

struct recovered {
  ledger_tip tip;
  std::vector<record> records;
  /// The vote log is missing, damaged or old: never vote or propose with this key (S16.2).
  bool observe_only = false;
  std::optional<digest> sealed = {};                ///< as in `executed`
  std::optional<std::int64_t> resume_after_ms = {}; ///< as in `executed`
  std::optional<std::uint64_t> read_round =
      {}; ///< S35.6: open at the machine of the last epoch
};

// --- events

/// A delivered block was executed and is stored in the ledger (S10.3). After a closing block,
/// the owner replaces the machine instead (S24).
struct executed {
  block_height height = 0;
  digest execution; ///< covers the results of all blocks: the root of the log (S37.3)
  std::optional<digest> sealed = {}; ///< the next voter set, once the tables have it (S21)
  /// From the time of this block until another one can run a deferred operation (S33.5).
  std::optional<std::int64_t> resume_after_ms = {};
  std::size_t operations = 0; ///< that the block has executed
};

/// S35.1: reads have arrived before this event. It replaces an open round. The node must never
/// have used the number before, also not before a restart.
struct read_round_started {
  std::uint64_t round = 0;
};

/// `received` is a consensus_message. Other messages are ignored.
struct event {
  instant at;
  std::variant<started, received, peer_up, peer_down, work_changed, cut_built, batches_ready,
               batches_invalid, evidence_found, executed, alarm_rang, read_round_started>
      payload;
};

// --- effects

struct persist {
  std::vector<record> records;
};
/// To the contract executor, in order of height: the block is final, and its batches are
/// stored.
struct deliver {
  block_ptr block;
  std::vector<lane_tip> full_cut;
  std::optional<certificate> finalization;
  std::optional<fetched_range> proof = {}; ///< of a closing block, for its handover
};
/// S17.2: the actor reads a fetched_range from the ledger, starting at height `from`, and sends
/// it.
struct serve_range {
  node_index to = 0;
  block_height from = 0;
};
struct prune {
  view_number through = 0;
}; ///< S10.4: the vote log may forget these views
struct observed {
  evidence proof;
}; ///< S18
/// S16.4: votes of this node are missing in its vote log, or contradict each other. It never
/// signs with this key again, also after a restart.
struct stop_voting {
  std::string reason;
};
/// S10.6: the node takes no further part in consensus.
struct halted {
  std::string reason;
};
/// S35.4: the tables have all changes that any honest node had when the round started.
struct read_round_ended {
  std::uint64_t round = 0;
};

using effect = std::variant<persist, send, broadcast, set_alarm, cut_wanted, batches_wanted,
                            deliver, serve_range, prune, observed, stop_voting, halted,
                            read_round_ended, pace_changed, multicast, subscriptions_changed>;

/// The most important values, for status, shell and simulator.
struct snapshot {
  std::uint32_t epoch = 0;
  view_number frontier = 0, finalized_view = 0;
  block_height finalized_height = 0, executed_height = 0, attested_height = 0;
  node_index leader = 0;
  bool pending = false, observing = false, halted = false, catching_up = false;
  std::uint64_t views_given_up = 0; ///< k of S12.2
  std::size_t evidence = 0, views_held = 0, blocks_held = 0;
  std::size_t pending_evidence = 0; ///< not yet in a final block (S18.3)
  std::string waiting_for; ///< what the current view waits for, as a phrase; empty without work
  block_height claimed_height = 0; ///< final at f+1 peers, as they report
  bool is_up_to_date = false;      ///< as far as peers can confirm it (S16.7)
  /// S36.1, on the monotonic clock. None until a quorum has reported to this machine.
  std::optional<std::int64_t> in_sync_at_ms;
  proofs::head_ptr head = {}; ///< S37.4: the newest of this machine; null until it has one
};

class machine {
public:
  machine(settings configuration, recovered from_storage);

  std::vector<effect> handle(const event& happened);
  snapshot take_snapshot() const;
  std::optional<std::uint64_t> open_read_round() const;
  /// S31.5: the voter that this node follows; none for a voter.
  std::optional<node_index> source() const;
  /// Everything the shell shows (describe.cpp).
  introspection::consensus_report describe(std::int64_t now_ms) const;

private:
  void describe_views(introspection::consensus_report& report) const;
  void describe_peers(introspection::consensus_report& report, std::int64_t now_ms) const;
  /// `wait`: something is missing that can still arrive. `never`: the block is invalid.
  enum class validity : std::uint8_t { valid, wait, never };
  /// What the mempool has been asked about the batches of a block, and its answer; see
  /// `require`.
  enum class batches_state : std::uint8_t { unknown, asked, asked_certified, ready, invalid };

  /// A block that is not yet executed, or the last executed one.
  struct held_block {
    block_ptr block;
    std::vector<lane_tip>
        full_cut; ///< empty until all ancestors that are not executed are here
    batches_state batches = batches_state::unknown;
    bool persisted = false;
  };

  /// Everything known about one view above the last executed one.
  struct view_record {
    block_ptr proposal; ///< S7.2: the first one that the leader signed
    std::optional<bool>
        valid_evidence; ///< S7.6: whether its evidence is genuine; none: not checked yet
    std::map<node_index, vote> notarize, nullify, finalize;
    std::map<node_index, vote> late; ///< S4.4: `notarize` votes that are not verified
    std::optional<certificate> notarization, nullification, finalization;
    std::set<node_index> offenders; ///< S18.3: nodes with evidence in this view
    bool proposed_here = false;     ///< this node made `proposal`
  };

  struct height_report {
    block_height height = 0;
    std::int64_t at_ms = 0;
  };

  struct read_round {
    std::uint64_t number = 0;
    std::int64_t ask_ms = 0;                   ///< when the request is sent next
    std::map<node_index, view_number> views{}; ///< the replies, by voter

    void keep_lowest(node_index voter, view_number view);
  };

  struct peer_record {
    bool up = false;
    bool is_observer = false;
    std::uint32_t epoch = 0; ///< of its last message; 0: none yet
    bool greeted = false;    ///< S16.3: it has sent this node's votes back, and then its status
    std::int64_t heard_ms = 0;        ///< see `heard_lately`
    std::int64_t pushed_ms = 0;       ///< when `push_to` last sent it something; 0: never
    std::int64_t range_served_ms = 0; ///< when it was last served a range; 0: never
    status last;
    std::optional<block_height> reported_height; ///< of `last`, but never forgotten (S17.4)
    /// Its attestations of heights that are not executed here; bounded.
    std::map<block_height, signed_item> early;
    std::map<block_height, signature> agreeing; ///< S37.4: attestations above the head; bounded
    std::int64_t range_failed_ms = 0;           ///< when a range request timed out; 0: never
    std::int64_t range_free_ms = 0;             ///< no range request before that
    std::uint64_t bad_signatures = 0;           ///< on the current link (S3.2)
    block_height attested = 0; ///< the highest height attested with this node's own digest
    std::optional<std::pair<block_height, digest>>
        differing;                    ///< attested, but not with this node's digest
    block_height first_differing = 0; ///< for operators
    /// S36.1: the arrival of its last status whose height this node has stored.
    std::optional<std::int64_t> in_sync_at_ms;
    std::optional<height_report> unreached; ///< its first status that is ahead of this node
    exponential_backoff source_backoff;     ///< S31.7: after it has failed as the source
    std::int64_t next_subscription_ms = 0;  ///< S31.5: it cannot subscribe before
  };

  /// How a node that does not vote follows its source (S31.6).
  struct subscription {
    /// S31.7: what f + 1 voters have reported, and when the source must have passed it on.
    struct deadline {
      block_height height = 0, head_height = 0;
      block_height lag = 0; ///< blocks up to `height` that could not be delivered then
      std::int64_t at_ms = 0;
    };
    node_index source = 0;
    block_height passed_height = 0; ///< the highest block that the source has sent
    std::map<block_height, proofs::signed_head> heads = {}; ///< not verified yet; bounded
    std::optional<deadline> due = {};
    bool is_late = false;
  };

  /// A missing block that is requested by its digest, from one peer after the other.
  struct wanted_block {
    std::int64_t asked_ms = 0;
    node_index next_peer = 0;
    std::size_t attempts = 0;
  };

  /// Who broke the rules at which position. The chain needs one proof for each (S18.3).
  struct offence {
    node_index signer = 0;
    bool of_lane = false;
    std::uint64_t position = 0; ///< number in the lane, or view
    auto operator<=>(const offence&) const = default;
  };

  /// The result of `next_range_source`. Both members are empty if no peer claims more blocks.
  struct range_source {
    std::optional<node_index> peer;
    std::optional<std::int64_t> free_ms; ///< no peer now; try again then
  };

  struct parent_choice {
    view_number view = 0;
    digest block;
  };

  struct proposal_time {
    view_number view = 0;
    std::int64_t at_ms = 0;
    std::vector<lane_tip> cut;
    /// When the whole cut became available: `at_ms`, unless the proposal is early (S6.5).
    std::optional<std::int64_t> available_ms = {};
  };

  // events
  void on(const started&);
  void on(const received&);
  void on(const peer_up&);
  void on(const peer_down&);
  void on(const work_changed&);
  void on(const cut_built&);
  void on(const batches_ready&);
  void on(const batches_invalid&);
  void on(const evidence_found&);
  void on(const executed&);
  void on(const alarm_rang&);
  void on(const read_round_started&);

  void read(node_index sender, const proposal&);
  void read(node_index sender, const vote&);
  void read(node_index sender, const certificate&);
  void read(node_index sender, const status&);
  void read(node_index sender, const fetch_block&);
  void read(node_index sender, const fetched_block&);
  void read(node_index sender, const fetch_range&);
  void read(node_index sender, const fetched_range&);
  void read(node_index sender, const attestation&);
  void read(node_index sender, const head_message&);
  void read(node_index sender, const read_request&);
  void read(node_index sender, const read_reply&);
  template <class Other>
  void read(node_index, const Other&) {}

  // the rules
  void restore(const record& entry);
  void advance();
  bool advance_frontier();
  std::size_t lanes_beyond(const std::vector<lane_tip>& tips) const;
  std::int64_t gather_until_ms() const;
  bool gathers(const held_block& parent) const;
  bool try_propose();
  void propose(const parent_choice& parent, std::vector<lane_tip> cut);
  bool try_notarize();
  bool try_nullify();
  bool try_finalize();
  bool try_deliver();
  void cast(item_kind kind, view_number view, const digest& block, const held_block* keep);
  void count_own_votes();
  void add_vote(const vote& ballot);
  void add_certificate(const certificate& certificate);
  void note_vote(view_record& at, const vote& ballot);
  bool is_late(const view_record& at, const vote& ballot) const;
  void verify_late_vote(view_record& at, node_index signer);
  void check_consistent(view_number view, const view_record& at);
  void follow_finalization();
  void extend_final_chain(const digest& final_block);
  void halt(std::string reason);
  void check_own_log(const signed_item& item);
  void observe_from_now_on(std::string reason);

  // epochs
  peer_record* find_peer(node_index index);
  void greet(node_index peer);
  void read_other_epoch(const received& event);
  std::optional<closing> closing_after(const sealed_block& parent) const;
  validity judge_closing(const block& content, const sealed_block& parent) const;
  /// False for the block from which this epoch started.
  bool ends_epoch(const block& content) const {
    return content.closes && content.epoch == settings_.nodes.epoch;
  }
  bool must_resume(const parent_choice& choice) const;
  void plan_resume();
  bool must_close(const parent_choice& parent) const;
  digest last_to_deliver(const digest& final_block);
  bool is_planned(const sealed_block& block) const;
  bool proves_final(node_index sender, const fetched_range& range);
  bool serves_blocks(node_index peer) const;

  // evidence (S18)
  void observe(const evidence& evidence);
  void keep_for_the_chain(const evidence& evidence);
  std::vector<evidence> evidence_for_block(const held_block& parent) const;
  void settle_evidence(const block& final_block);
  bool may_be_observed(const offence& key) const;
  static offence offence_of(const evidence& proof);

  // reads (reads.cpp)
  view_number read_view() const;
  void advance_read_round();
  void note_reported_height(peer_record& peer, block_height height);
  void note_reached_height(peer_record& peer);
  std::optional<std::int64_t> in_sync_at_ms() const;

  // subscriptions (observers.cpp)
  void set_subscription(node_index peer, bool subscribes);
  void pass_on(const deliver& delivered);
  void compare_passed_head();
  bool can_be_source(node_index voter) const;
  bool lags(node_index voter) const;
  std::optional<node_index> best_source() const;
  block_height reported_by_voters(block_height status::*height) const;
  void check_source();
  void follow_source();

  // skipped leaders and missing links (leaders.cpp)
  bool heard_lately(node_index peer) const;
  bool hears_quorum() const;
  std::vector<node_index> unheard_voters() const;
  bool reports_unheard(node_index peer, node_index voter) const;
  std::size_t witnesses_of(node_index voter) const;
  bool is_absent(node_index voter) const;
  bool is_far_behind() const;
  bool is_slow(std::int64_t lead_ms) const;
  bool declines() const;
  bool is_skipped(view_number view) const;
  void skip_views_after(view_number view);
  bool others_gave_up(const view_record& at) const;
  void measure_lead_time(view_number first);
  void relay(const block_ptr& block);
  void hasten_status();

  // early proposals (leaders.cpp)
  bool may_propose_early() const;
  bool has_early_batches(const held_block& parent) const;
  void note_available_cut();
  void suspend_early_proposals();

  // blocks
  held_block* find_block(const digest& id);
  held_block& hold(const block_ptr& block);
  bool resolve_cut(held_block& block); ///< if an ancestor is missing, requests it
  validity judge(const sealed_block& block, const held_block& parent) const;
  bool evidence_is_valid(const block& content) const;
  validity examine_proposal(view_number view);
  bool parent_is_certified(const block& content) const;
  bool gap_is_nullified(const block& content) const;
  void require(held_block& block, bool certified);
  void want_block(const digest& id, node_index first_peer);
  void retry_wanted_blocks();

  // work and time
  parent_choice highest_notarized(view_number below) const;
  parent_choice best_parent() const { return highest_notarized(frontier_); } // S6.1
  bool has_new_batches(const parent_choice& parent) const;                   // S11 W1
  bool has_open_suffix(const parent_choice& parent) const;                   // S11 W2
  void measure_work();
  void report_pace(std::size_t operations);
  std::int64_t backoff(std::int64_t base_ms) const; // S12.2: base_ms * β
  std::int64_t nullify_deadline() const;
  void schedule();

  // status and repetition
  void emit(effect x) { out_.push_back(std::move(x)); }
  void send_status();
  status own_status() const;
  void push_to(node_index peer, const status& theirs); // S14.2
  proposal with_justification(const block_ptr& block) const;
  std::string waiting_for() const;
  void catch_up(); // S17
  range_source next_range_source() const;
  block_height claimed_height() const;
  bool is_up_to_date() const;
  bool note_signature(node_index sender, bool is_valid);
  bool ignored(node_index sender) const;
  bool is_by_its_leader(const sealed_block& block) const;
  void attest(block_height height, const digest& execution, std::int64_t block_gap_ms);
  void send_due_attestation();
  void attest_again();
  void compare_attestation(node_index sender, const signed_item& attested);
  void add_to_head(const signed_item& attested);
  block_height head_height() const { return head_ ? head_->height : 0; }

  view_record& view_at(view_number view) { return views_[view]; }
  const view_record* find_view(view_number view) const;
  const digest& final_tip() const;
  block_height final_height() const;
  bool voted(item_kind kind, view_number view) const;
  bool in_window(view_number view) const;
  node_index self() const { return settings_.keys.self; }
  /// True while the node must not vote or propose: S10.6, S16.2, S16.3.
  bool silent() const { return observe_only_ || halted_ || !greeted_; }

  settings settings_;
  instant now_;
  std::vector<effect> out_;

  ledger_tip executed_;                          ///< the newest block in the ledger
  std::map<block_height, digest> executions_;    ///< digests of the last heights (S7.6, S10.6)
  view_number finalized_view_ = 0;               ///< highest finalized view
  digest finalized_block_;                       ///< of finalized_view_
  std::optional<certificate> last_finalization_; ///< the highest one, for S14.2
  std::deque<digest> final_chain_; ///< final blocks above executed_, in order of height
  std::size_t delivered_ = 0;      ///< how many of final_chain_ the executor has got

  std::map<view_number, view_record> views_;
  std::map<digest, held_block> blocks_;
  std::map<digest, wanted_block> wanted_;
  std::vector<peer_record> peers_; ///< by number; grows with peers that are no voters

  view_number frontier_ = 1;
  std::int64_t entered_ms_ = 0;               ///< when the frontier was reached
  std::optional<std::int64_t> work_since_ms_; ///< none: no work (S11)
  std::int64_t nullify_repeat_ms_ = 0;
  std::optional<std::int64_t> attest_ms_;      ///< when the executed height must be attested
  std::optional<signed_item> own_attestation_; ///< the newest
  proofs::head_ptr head_;
  std::uint64_t slow_views_ = 0;    ///< k of S12
  std::vector<lane_tip> available_; ///< S1.5: one tip for each lane, seq 0 if there is none
  std::vector<lane_tip> early_;     ///< S6.5: of some lanes, above `available_`
  std::size_t busy_lanes_ = 0;      ///< in the last executed block, or waiting at that time
  bool cut_asked_ = false;          ///< cut_wanted was sent for this view and `available_`

  std::optional<proposal_time> proposed_; ///< by this node, in a view that has not ended
  lead_times lead_times_;
  exponential_backoff pause_;      ///< S13.3
  std::int64_t early_from_ms_ = 0; ///< S6.6: no early proposal before that
  load_meter load_;
  pace_changed pace_; ///< as the mempool knows it

  bool reported_declines_ = false;    ///< in the last status for all peers
  std::int64_t skipped_until_ms_ = 0; ///< until then, peers may act on an earlier status
  std::vector<node_index> reported_unheard_;
  std::int64_t next_status_ms_ = 0, next_early_status_ms_ = 0;
  std::int64_t alarm_ms_ = -1;
  std::optional<std::int64_t> range_asked_ms_;
  std::optional<std::int64_t>
      range_due_ms_; ///< S17: all peers that can help are paused until then
  node_index range_peer_ = 0;
  std::optional<std::int64_t> behind_since_ms_;
  bool greeted_ = false;         ///< S16.3: by a quorum, since the start
  std::optional<digest> sealed_; ///< the next voter set (S22)
  /// S11 W3: as the executor has reported it, and then as a time of the monotonic clock.
  std::optional<std::int64_t> resume_after_ms_, resume_ms_;
  std::optional<fetched_range>
      closed_; ///< the last block of the closing proof, and its finalization
  std::optional<read_round> read_round_;
  std::optional<subscription> subscription_;
  block_height voters_height_ = 0; ///< S31.7: executed by f + 1 voters, as they report
  std::vector<node_index> subscribers_;
  std::vector<block_ptr> unproven_; ///< delivered, and not yet passed on
  std::size_t evidence_ = 0;
  std::map<offence, evidence>
      pending_evidence_; ///< S18.3: not yet in a final block; bounded for each node
  /// Evidence in final blocks since the start, as far as it could be observed again. It is not
  /// stored: repeating it once after a restart is cheaper.
  std::set<offence> evidence_on_chain_;
  bool observe_only_ = false;
  std::optional<halted> halted_;
  std::optional<stop_voting> stopped_; ///< why, if it happened since the start (S16.4)
};

} // namespace tallymesh::consensus
