// Checks the rules of the protocol after each event of an honest node: agreement, no
// contradicting votes, storing before sending, and more (README.md). The world has one for each
// epoch.
//
// It sees what no node can: the disks and messages of all nodes, also from before their
// crashes. It keeps its own record of what each node has signed and stored, instead of trusting
// the machine under test for that.
//
// Checking only for agreement would find few bugs. A vote that is sent before it is stored
// leads to a fork only if the node crashes right then, signs the opposite later, and faulty
// nodes use both votes. So the checker tests the rules on which agreement rests, and the first
// such vote fails the run.
#pragma once

#include "tools/lab/simulator/checker/witness.hpp"
#include "tools/lab/simulator/node/disk.hpp"
#include "tools/lab/simulator/packet.hpp"
#include "tools/lab/simulator/simulation.hpp"

#include <unordered_map>
#include <unordered_set>

namespace tallymesh::simulation {

class checker {
public:
  /// `epoch_ms`: the wall clock at virtual time 0. `base`: the block from which the epoch
  /// starts.
  checker(const options& options, const validator_set& nodes, const credentials& any_keys,
          std::int64_t epoch_ms, const ledger_entry& base, std::uint16_t all_nodes);

  /// `first` collects the violations of all epochs.
  void follow(checker& first);

  /// A recovery plan ends this epoch (S30). Nodes may then lose votes and blocks, so `report`
  /// drops most violations of single nodes from now on. The checker still requires that all
  /// nodes reach the block of the plan by the same chain.
  void end_by(const recovery_plan& plan);
  bool is_ended() const { return is_ended_; }

  void set_honest(node_index node) { honest_[node] = true; }
  /// Limits of a block (S2).
  void set_limits(std::size_t batches, std::size_t payload_bytes) {
    block_batches_ = batches;
    block_payload_bytes_ = payload_bytes;
  }
  bool is_honest(node_index node) const { return node < honest_.size() && honest_[node]; }

  // The checker gets each event of an honest consensus machine before the machine does, and its
  // effects before they are carried out. `now` takes a snapshot only if a check needs one.
  void note_event(node_index node, const decltype(consensus::event::payload)& payload,
                  const std::function<consensus::snapshot()>& now);
  /// `now` returns the state of the machine after the event.
  void resolved(node_index node, const std::vector<consensus::effect>& effects,
                const std::function<consensus::snapshot()>& now);
  // The same for the mempool.
  void note_event(node_index node, const decltype(mempool::event::payload)& payload,
                  const model_disk& disk);
  void resolved(node_index node, const std::vector<mempool::effect>& effects);

  // Actions of an honest node.
  void committed(node_index node, const std::vector<consensus::record>& records,
                 const model_disk& disk);
  void committed(node_index node, const std::vector<batch_ptr>& batches);
  void sent(node_index node, const packet_ptr& packet, const model_disk& disk);
  void received(const packet_ptr& packet);
  void delivered(node_index node, const consensus::deliver& delivery);
  void executed(node_index node, block_height height, const digest& execution,
                const std::optional<digest>& sealed);
  void pruned(node_index node, view_number through, const model_disk& disk);
  void observed(node_index node, const evidence& evidence);
  void halted(node_index node, const std::string& reason);
  void accepted(node_index node, const operation_id& id, bool is_stored);
  void started(node_index node, const model_disk& disk);
  void lost_vote_log(node_index node) {
    nodes_[node].observes_only = true;
    witnesses_[node].forget();
  }

  /// Allowed only for a node with an old vote log (S16.4).
  void stopped_voting(node_index node, const std::string& reason);

  /// The node gets an older copy of its disk. `elsewhere`: true if an honest peer has the
  /// batch.
  void put_back(node_index node, const model_disk& disk, bool with_votes,
                const std::function<bool(const digest&)>& elsewhere);

  void report(int node, std::string rule, std::string text);
  /// For a rule that belongs to no epoch, and so still holds after `end_by`.
  void report_for_run(int node, std::string rule, std::string text);
  bool failed() const { return !first_->found_.empty(); }
  const std::vector<violation>& found() const { return found_; }
  /// Nodes that halted as S10.6 requires.
  std::uint64_t halts_at_contradictions() const { return halts_at_contradictions_; }
  void set_time(std::int64_t now_ms) { now_ms_ = now_ms; }

private:
  struct ballot {
    std::optional<digest> proposed, notarized, finalized;
    bool nullified = false;
  };
  struct node_view {
    std::map<view_number, ballot> promised; ///< stored or sent, also before crashes
    std::map<view_number, ballot> stored;
    std::set<view_number> nullified;      ///< views with a nullification
    bool must_halt = false;               ///< it receives a finalization for one of them
    std::set<view_number> cleared;        ///< views with a certificate on its disk
    full_cut final_cut;                   ///< as its mempool knows it
    view_number finalized = 0;            ///< highest finalized view on its disk
    std::map<std::uint64_t, digest> lane; ///< its own batches
    std::unordered_set<digest, digest_hash> announced; ///< tips whose chains are stored
    std::unordered_set<digest, digest_hash> kept;      ///< blocks on its disk
    std::unordered_set<digest, digest_hash> judged;    ///< blocks that it proposed or voted for
    block_height delivered = 0;
    digest delivered_block;
    block_height executed = 0;   ///< as consensus knows it, since the last start
    block_height started_at = 0; ///< height of its ledger at the last start
    /// The evidence that it has, and the evidence in final blocks, since its last start.
    std::set<offence> found, seen;
    bool observes_only = false;
    bool has_old_votes = false; ///< it has an older disk and cannot know it
    packet_ptr last_sent;       ///< a broadcast is reported once for each peer
  };
  struct certified {
    std::vector<certificate> verified;
    std::optional<digest> notarized, finalized;
    bool nullified = false;
  };
  struct decision {
    digest block;
    std::optional<digest> execution;
    full_cut cut;
  };

  // Checks of sent messages.
  void check_sent(node_index node, const vote& item, const model_disk& disk);
  void check_sent(node_index node, const certificate& certificate, const model_disk& disk);
  void check_sent(node_index node, const proposal& message, const model_disk& disk);
  void check_sent(node_index node, const fetched_range& range, const model_disk& disk);
  void check_sent(node_index node, const batch_message& message, const model_disk& disk);
  void check_sent(node_index node, const have_message& message, const model_disk& disk);
  template <class Other>
  void check_sent(node_index, const Other&, const model_disk&) {}

  /// Notes a proposal or vote of the node, and reports it if it contradicts an earlier one.
  void promise(node_index node, const signed_item& item);
  void store(node_index node, const signed_item& item);
  bool is_stored(const node_view& node, const signed_item& item) const;
  void check_vote(node_index node, const vote& item, const model_disk& disk);
  void check_batches_stored(node_index node, const vote& item, const model_disk& disk);
  void check_reported(node_index node, const std::function<view_number()>& final_view);
  void check_valid(node_index node, const digest& block_digest, const model_disk& disk);
  std::string why_cut_is_invalid(const block& content, const full_cut& below,
                                 const model_disk& disk) const;
  std::string why_closing_is_invalid(const block& content, const sealed_block& parent) const;
  void check_handover(node_index node, const consensus::deliver& delivery);
  void check_tips(node_index node, const std::vector<lane_tip>& tips, const model_disk& disk);
  void check_new_block(node_index node, const block& content);
  void check_claim(node_index node, const vote& item);
  void check_final_block(node_index node, const sealed_block& block);
  bool contradicts_what_it_holds(node_index node, const certificate& certificate,
                                 const consensus::snapshot& before) const;
  /// The offences in `block` and its ancestors above the height `after`.
  std::set<offence> offences_in_chain(const digest& block, block_height after) const;
  void check_codec(node_index node, const packet& packet);
  /// An honest node has sent, stored or delivered this certificate. It must be valid, and fit
  /// those of all other nodes in its view.
  void hold(node_index node, const certificate& certificate);
  void learn(const block_ptr& block);
  void learn(const wire_message& message);
  const full_cut* cut_after(const digest& block);

  const bool check_order_, treason_;
  validator_set nodes_set_;
  const credentials keys_;
  const std::int64_t epoch_ms_;
  std::size_t block_batches_ = 0, block_payload_bytes_ = 0;
  std::int64_t now_ms_ = 0;
  std::vector<bool> honest_;
  std::vector<node_view> nodes_;
  std::vector<witness> witnesses_;
  std::map<view_number, certified> certified_;
  std::map<block_height, decision> decided_;
  std::unordered_map<digest, block_ptr, digest_hash> blocks_;
  std::unordered_map<digest, full_cut, digest_hash> cuts_;
  std::optional<digest> sealed_; ///< the next voter set, as honest nodes have computed it
  bool is_ended_ = false;
  checker* first_ = this;
  std::vector<violation> found_;
  std::uint64_t halts_at_contradictions_ = 0;
};

} // namespace tallymesh::simulation
