// One lane as this node knows it: stored batches, forks, and what peers have announced (S1).
// A plain data structure without clock or effects. The mempool machine has one for each node.
//
// The batches of an honest owner form one chain, but they can arrive in any order, and a faulty
// owner can sign two with the same number. So a batch above the final tip is in one of these:
// - `chain`: on disk, and linked by parent digests to `final_tip`. Only these are announced.
// - `off_chain`: on disk, but on another branch, or without its parent.
// - `buffered`: in memory, until its parent arrives or the lane has room. One for each number.
//
// Invariants: `chain` has the numbers from final_tip.seq + 1 on without a gap, and each batch
// names the one before as its parent. `buffered_bytes` is the size of the buffered bodies.
// After `update_available`, `available` is the final tip, or a batch of `chain` below the first
// fork.
//
// Suppose that a faulty owner sends batch 5a to one half of the mesh and 5b to the other.
// Neither gets a quorum, and each half would wait for ever for its own to be ordered. So the
// lane offers and announces nothing from a known fork on. But a leader may have proposed 5b
// before anyone knew. If a quorum certifies that block, the nodes with 5a must execute 5b as
// well: they store it off the chain, and `follow` then exchanges the branches.
#pragma once

#include "messages/protocol/wire.hpp"

#include <deque>
#include <map>

namespace tallymesh::mempool {

lane_tip parent_of(const batch_header& header);
signed_item item_of(const batch_header& header);

/// S32.1: verifying a signature takes as long as four operations.
constexpr std::size_t weight_of(std::size_t operations, std::size_t signatures) {
  return operations + 4 * signatures;
}
inline std::size_t weight_of(const batch_header& header) {
  return weight_of(header.operations + header.more_rows, header.signatures);
}

struct lane {
  /// How much `chain` may hold of batches without a certificate (S32).
  struct capacity {
    std::size_t max_weight = SIZE_MAX, max_bytes = SIZE_MAX;
    /// The limits above are fixed. These depend on the round trip time, and on the owner's
    /// backlog and budget, so honest nodes can disagree on them for long. A batch that some
    /// have stored and others refuse would make views fail. So these limits do not apply to a
    /// batch that `witnesses` peers have announced (S32.3).
    std::size_t window_weight = SIZE_MAX, window_bytes = SIZE_MAX;
    std::size_t batches = SIZE_MAX, budget_bytes = SIZE_MAX, witnesses = 1;
  };
  /// What one peer has announced of this lane.
  struct claims {
    lane_tip latest;
    std::uint64_t supports = 0;  ///< the peer has the same chain up to this number
    std::vector<lane_tip> ahead; ///< announced tips above ours, ascending; bounded
    std::optional<std::int64_t> evidence_sent_ms; ///< of a fork
    std::optional<std::int64_t> branch_sent_ms;   ///< when it was sent our whole chain
  };
  /// A batch that waits in memory for the batches before it.
  struct buffered_batch {
    batch_header header;
    batch_ptr body; ///< null if it was dropped because memory was short
  };
  using batches = std::vector<batch_ptr>;

  lane(const lane_tip& final_cut, std::size_t nodes, std::uint64_t window);

  lane_tip tip() const { return chain.empty() ? final_tip : chain.back().tip; }
  /// The batch with this number in `chain`, or null.
  const batch_header* at(std::uint64_t seq) const;
  /// True if `target` is the final tip or in `chain`.
  bool links(const lane_tip& target) const;
  const batch_header* stored(const lane_tip& target) const;
  /// Another known batch with the same number, or null.
  const batch_header* rival(const lane_tip& target) const;
  /// The lowest forked number; the highest possible one if there is no fork.
  std::uint64_t first_fork() const;
  /// True for numbers above the final tip that this node keeps batches for.
  bool in_window(std::uint64_t seq) const;
  /// The tip to announce. Above a fork, nodes are on different branches, so their tips would
  /// not show the chain that they share. The announcement ends below the fork (S1).
  lane_tip announced_tip() const;
  /// True if batches are available or can still become available. A lane can stay forked
  /// forever, so batches after a fork do not count: they would keep the mesh awake (S11).
  bool has_work() const;
  /// True if `batch` can be stored, buffered, or prove a new fork. Otherwise its signature is
  /// verified only if it is certified, because a faulty owner can sign any number of batches.
  bool worth_verifying(const sealed_batch& batch) const;

  /// Whether `header`, the next batch, fits into `limits`.
  bool has_room_for(const batch_header& header) const;
  /// True if the next batch has arrived, and there is no room for it.
  bool is_throttled() const;

  // Functions that store batches append them to `to_persist`.

  /// The next batch of `chain`.
  void append(const batch_ptr& batch, batches& to_persist);
  /// S1: a quorum certified `batch`, so it is stored even if it forks the lane or its parent is
  /// missing.
  void store_certified(const batch_ptr& batch, batches& to_persist);
  /// Adds a batch that was on disk at the start. Call `extend` and `recover_forks` afterwards.
  void recover(const batch_header& header);
  /// S1: forks that are on disk are known again after a restart.
  void recover_forks();
  /// Keeps `batch` in memory until the batches before it arrive.
  void buffer(const batch_ptr& batch);
  void drop_last_body();
  void drop_buffered(std::uint64_t through_seq);
  /// Extends `chain` by all stored and buffered batches that link.
  void extend(batches& to_persist);
  /// S1: a certificate has selected the branch of `target`, so `chain` switches to this branch.
  /// If batches of it are missing, `extend` tries again when they have arrived.
  void follow(const lane_tip& target, batches& to_persist);
  /// Moves the final tip to `to`, which need not be stored here. Forgets all batches up to its
  /// number, and stored ones that are known not to descend from it.
  void finalize(const lane_tip& to, batches& to_persist);
  /// False if this fork is known.
  bool add_fork(const evidence& evidence);

  /// A peer has announced `claimed`.
  void add_claim(node_index peer, const lane_tip& claimed);
  /// Remembers a peer's announcement that is above our tip, so that it counts once we have
  /// `claimed`.
  void add_ahead(node_index peer, const lane_tip& claimed);
  /// Counts a peer's announcement of a batch in `chain` towards its availability.
  void add_support(node_index peer, const lane_tip& claimed);
  /// S1: a tip is available when a quorum, including this node, has announced a chain with it.
  void update_available(node_index self, const validator_set& nodes);

  lane_tip final_tip, available;
  capacity limits;
  std::deque<batch_header> chain; ///< stored and linked, from final_tip.seq + 1 to the tip
  /// Stored, but not in `chain`: other branches, and batches without their parents.
  std::map<std::uint64_t, std::vector<batch_header>> off_chain;
  std::map<std::uint64_t, buffered_batch> buffered;
  std::size_t buffered_bytes = 0;
  /// Evidence for each forked number above the final tip. The final cut can pass all forks but
  /// the last one, and peers must then learn of that one.
  std::map<std::uint64_t, evidence> forks;
  std::vector<claims> peers;        ///< by node
  std::uint64_t highest_claim = 0;  ///< of all peers, within the window
  std::uint64_t highest_stored = 0; ///< S1: the owner never reuses numbers up to this one
  std::uint64_t dropped = 0; ///< buffered batches that turned out to be on another branch

  // Set here, cleared by the machine.
  bool availability_changed = false; ///< `available` must be computed again
  bool batches_changed = false;      ///< cuts that wait for batches must be checked again
  bool announce = false;             ///< the tip must be announced

private:
  void note_stored(const batch_ptr& batch, batches& to_persist);
  bool extend_once(batches& to_persist);
  std::optional<batch_header> next_off_chain() const;
  void take_off_chain(const lane_tip& target);
  void prune_off_chain();
  void cut_back(std::uint64_t to_seq);

  std::uint64_t window_;
  std::optional<lane_tip>
      certified_tip_; ///< must be followed once the batches before it arrive
};

} // namespace tallymesh::mempool
