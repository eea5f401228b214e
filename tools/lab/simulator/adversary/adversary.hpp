// Controls all Byzantine nodes in one epoch. They share their knowledge and keys. Each runs the
// normal machines, and the adversary changes what they send, as its strategies say. Owned by
// the world, or by tools/lab/faults/real/byzantine_nodes.hpp for real nodes. One thread.
//
// Random messages alone would fail the first check of an honest node, and never reach the rules
// behind it. The normal machines keep a Byzantine node in the protocol, so its messages are
// almost right. Besides, the adversary learns blocks and votes from all that its nodes send and
// receive, and makes its own proposals and certificates from them. For example, it completes a
// certificate with its own votes before any honest node has it, and shows it to only some.
#pragma once

#include "tools/lab/simulator/node/disk.hpp"
#include "tools/lab/simulator/packet.hpp"
#include "tools/lab/simulator/random.hpp"
#include "tools/lab/simulator/simulation.hpp"

#include <functional>
#include <map>
#include <set>
#include <unordered_map>
#include <unordered_set>

namespace tallymesh::simulation {

/// What the adversary needs from its environment.
struct adversary_environment {
  validator_set nodes;
  std::uint16_t all_nodes = 0; ///< with those that do not vote
  block_ptr base;              ///< genesis, or the block that closed the last epoch
  full_cut base_cut;
  std::function<void(std::int64_t delay_us, std::function<void()> callback)> after;
  /// Sends a message in the name of `from`. `promptly`: faster than honest nodes can.
  std::function<void(node_index from, node_index to, const packet_ptr& packet, bool promptly)>
      post;
  std::function<void(fault fault)> count;
  std::function<std::int64_t()> wall_ms; ///< milliseconds since 1970
  /// Writes a line into the trace. `text` is called only if there is a trace.
  std::function<void(const std::function<std::string()>& text)> note;
};

class adversary {
public:
  adversary(adversary_environment home, random_source chance);

  /// `strategies` as bits of simulation::strategy.
  void enlist(node_index node, std::uint32_t strategies, credentials keys);
  /// Adds strategies.
  void take_up(node_index node, std::uint32_t strategies);
  bool has(node_index node) const { return members_.contains(node); }
  std::uint32_t strategies_of(node_index node) const { return members_.at(node).strategies; }
  const credentials& keys_of(node_index node) const { return members_.at(node).keys; }
  bool is_twin(node_index node) const;
  /// Which twin of `node` talks to `peer`.
  bool side(node_index node, node_index peer) const;

  /// A message that the machines of `from` send. `side_a`: which of two twins it is.
  void outgoing(node_index from, bool side_a, node_index to, const packet_ptr& packet);
  void incoming(node_index sender, node_index at, const packet_ptr& packet);
  /// S31: what the machines of `at` get instead of a request to carry operations.
  packet_ptr tamper(node_index at, const packet_ptr& packet);
  void start();
  /// Its nodes are silent from now on.
  void stop();
  bool active() const { return active_; }

private:
  struct member {
    std::uint32_t strategies = 0;
    credentials keys;
    std::set<node_index> victims; ///< nodes that it treats worse; they change from time to time
    std::vector<bool> sides;      ///< for twins
    /// By number, the second versions of its own batches, which its victims get.
    std::map<std::uint64_t, batch_ptr> forks;
    /// The views for which the adversary has made its own proposals in the name of this node.
    std::set<view_number> proposed;
    std::map<view_number, packet_ptr> replaced; ///< proposals of its own machine
    bool flooded = false;
    bool boasts = false; ///< announces only batches that do not exist
  };
  struct vote_key {
    view_number view = 0;
    item_kind kind{};
    digest subject;
    auto operator<=>(const vote_key&) const = default;
  };

  bool does(const member& attacker, strategy::bit strategy_bit) const {
    return (attacker.strategies & strategy_bit) != 0;
  }
  void tick();
  void reshuffle(member& attacker);

  // changing messages
  packet_ptr bend(node_index self, member& attacker, node_index to, const packet_ptr& packet);
  packet_ptr lie(const member& attacker, const wire_message& message);
  packet_ptr fork(member& attacker, const batch_ptr& honest);
  void equivocate(node_index self, member& attacker, node_index to, const vote& honest);
  packet_ptr garbage(const member& attacker);
  wire_message odd_message(const member& attacker);
  certificate random_certificate(const member& attacker);

  // learning from messages
  void learn(const wire_message& message);
  void learn(const vote& ballot);
  void learn(const certificate& certificate);
  void learn(const block_ptr& block);
  void learn(const batch_ptr& batch);
  void react_to(const block_ptr& block);
  void react_to(const certificate& certificate);

  // rogue proposals
  void propose_if_leading();
  void propose(node_index self, member& attacker, view_number view);
  void falsify(const member& attacker, block& content);
  void forge(node_index self, const block_ptr& honest);
  block_ptr pick_parent(view_number below);
  const full_cut* cut_after(const digest& block);
  std::vector<lane_tip> build_cut(const full_cut& below);
  std::vector<certificate> justify(const block& content);

  // forged messages (forgeries.cpp)
  packet_ptr forge_answer(const member& attacker, const wire_message& honest);
  packet_ptr mislead(const member& attacker, node_index to, const packet_ptr& packet);
  void forge_range(const member& attacker, fetched_range& range);
  void forge_batches(const member& attacker, fetched_batches& reply);
  void answer_with_own_block(node_index self, const member& attacker, node_index to,
                             block_height height);
  block_ptr own_block_on(node_index self, const member& attacker, const sealed_block& parent);
  certificate forged_finalization(const member& attacker, const sealed_block& block);
  void overreach(node_index self, member& attacker, view_number view);
  void reach_too_far(const member& attacker, block& content, const full_cut& below);
  std::optional<lane_tip> beside(const member& attacker, const full_cut& below);
  std::vector<lane_tip> known_tips(node_index lane) const;
  void flood(node_index self, member& attacker);
  fork_evidence accuse(const member& attacker);
  block_ptr best_certified(view_number below) const;

  // attacks on handovers (forgeries.cpp)
  bool refuses_to_close(const member& attacker, const block& honest) const;
  packet_ptr misclose(const member& attacker, block content);
  bool build_on_closing(node_index self, const member& attacker, view_number view);

  void cast(node_index self, item_kind kind, view_number view, const digest& block,
            std::uint64_t share);
  /// Sends to each other node with a chance of `share` per mille.
  void send_some(node_index self, const wire_message& content, std::uint64_t share);
  digest random_digest();

  adversary_environment home_;
  random_source chance_;
  /// For attacks that were added later, and for strategies beyond `all`. So they do not change
  /// the other random numbers of a seed.
  random_source malice_;
  std::map<node_index, member> members_;
  bool active_ = true;
  /// The fingerprints of the messages that its nodes have received.
  std::unordered_set<std::uint64_t> seen_;
  std::vector<packet_ptr> heard_; ///< for replays; bounded
  /// By view. The entry 0 has `base`, whatever its real view is.
  std::map<view_number, std::vector<block_ptr>> blocks_;
  std::unordered_map<digest, block_ptr, digest_hash> by_digest_;
  std::unordered_map<digest, full_cut, digest_hash> cuts_;
  std::map<vote_key, std::map<node_index, signature>> votes_;
  std::map<view_number, certificate> notarizations_, nullifications_, finalizations_;
  std::map<std::pair<node_index, digest>, std::vector<lane_tip>> next_in_lane_; ///< by parent
  std::vector<lane_tip> phantoms_; ///< in a proposal, although the batches do not exist
  /// One above the highest view of which it knows a certificate.
  view_number frontier_ = 1;
};

} // namespace tallymesh::simulation
