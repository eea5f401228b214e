// Epochs: who votes with which key, and the proofs that lead from genesis to the voters of
// today (rules S19 to S30). Value types; any thread.
//
// A verifier trusts only the voters of genesis. A quorum of each epoch finalizes a block that
// names the next voters, and these proofs form a chain (`handover`). Without them, a node that
// was offline could not tell the present voters from any group that claims to be them. Only a
// `recovery_plan` ends an epoch without a quorum, so it counts only where the operator has
// accepted it.
#pragma once

#include "messages/protocol/block.hpp"
#include "messages/protocol/release.hpp"

namespace tallymesh {

/// A version of the VM that runs contracts. Another one can compute different results.
struct vm_id {
  std::string version; ///< "mesh version 1, Lua 5.4.4"
  digest prices;       ///< of gas prices and limits

  template <class Archive>
  void serialize(Archive& a) {
    a(version, prices);
  }
  bool operator==(const vm_id&) const = default;

  static constexpr std::string_view prefix = "mesh version ";
  /// The mesh version that `version` names, even if this program lacks its VM. 0 if it names
  /// none.
  mesh_version number() const;
};

/// The voters of one epoch.
struct voter_set {
  struct voter {
    node_index number = 0;
    std::string name;
    /// "host:port" when the voter set was sealed. Empty: the one in the genesis file.
    std::string address;
    public_key link_key, vote_key;

    template <class Archive>
    void serialize(Archive& a) {
      a(number, name, address, link_key, vote_key);
    }
    bool operator==(const voter&) const = default;
  };
  std::uint32_t epoch = 1;
  vm_id vm;
  std::uint16_t lanes = 0;   ///< see validator_set
  std::vector<voter> voters; ///< ascending by number

  template <class Archive>
  void serialize(Archive& a) {
    a(epoch, vm, lanes, voters);
  }
  bool operator==(const voter_set&) const = default;

  digest id() const;
  /// Null if this node does not vote.
  const voter* find(node_index number) const;
  validator_set validators(const digest& chain) const;
  /// Verifies with the vote keys. Its `sign` is not set.
  credentials verifier(const digest& chain) const;
};

/// The voters of the next epoch, with the proof that the previous voters have named them (S29).
struct handover {
  voter_set next;
  fetched_range proof; ///< the closing block, and a flush block if that has the finalization

  /// Of the closing block, the last one of the old epoch.
  block_height height() const { return proof.blocks.front()->content.height; }
  template <class Archive>
  void serialize(Archive& a) {
    a(next, proof);
  }
};

/// The limit for the time of a statement. After a recovery, the numbers of deliveries are
/// computed from that time, and they must be small enough to be exact in JSON.
constexpr std::int64_t max_prepared_ms = 8'000'000'000'000;

/// What the operators agree on in a recovery (S30).
struct recovery_terms {
  digest previous;       ///< the last recovery block on this chain; zero if there is none
  voter_set next;        ///< the participants, with new vote keys
  node_index source = 0; ///< the participant whose ledger leads to the base
  /// Up to here the chain has a finalization. Above, the plan alone says what is final.
  block_height final_height = 0;
  /// Up to here a quorum has certified the chain. The blocks above rest on the source alone.
  block_height certified_height = 0;
  /// S30.5: above it, the source alone gives the results of blocks with erased arguments.
  std::optional<block_height> shared_height = {};
  bool is_lossless = false;              ///< S30.8
  std::int64_t prepared_ms = 0;          ///< of the newest statement
  std::vector<node_index> excluded = {}; ///< retire (S30.6); ascending

  template <class Archive>
  void serialize(Archive& a) {
    a(previous, next, source, final_height, certified_height, shared_height, is_lossless,
      prepared_ms, excluded);
  }
};

/// S30: a closing block that nobody signs. It is final at the nodes whose operators accept it.
struct recovery_plan {
  block_ptr block; ///< its parent is the base
  recovery_terms terms;

  static recovery_plan make(const sealed_block& base, recovery_terms terms);
  /// From the body of the block. Errors: malformed, too_large.
  static result<recovery_plan> open(bytes body);

  block_height base_height() const { return block->content.height - 1; }
  std::string fingerprint() const { return block->id.fingerprint(); }
  const std::string& source_name() const { return terms.next.find(terms.source)->name; }
  /// Its finalization has no votes.
  handover as_handover() const;
};

/// Null if no plan ends this epoch.
const recovery_plan* find_plan(std::span<const recovery_plan> accepted, std::uint32_t epoch);

/// Checks that the voters of `before` have closed their epoch with `ended.next`, or that an
/// accepted plan does. Errors: malformed, bad_signature, forbidden (a plan that is not
/// accepted).
result<void> verify(const handover& ended, const voter_set& before, const digest& chain,
                    std::span<const recovery_plan> accepted = {});

/// S30.7: true if `final_block` is in the part of its epoch that a plan has given up, or
/// is the block of another plan.
bool departs_from(std::span<const recovery_plan> accepted, const sealed_block& final_block);

/// S29: true if `final_block` closes its epoch differently than `trusted`, or continues
/// it beyond its end. `trusted`: ascending.
bool departs_from(std::span<const handover> trusted, const sealed_block& final_block);

/// S25.2: the first epoch in which `node` has a vote key that it offered with `link_key`.
/// UINT32_MAX if there is none.
std::uint32_t first_epoch_of(node_index node, const public_key& link_key,
                             const voter_set& first, std::span<const handover> ended);

/// One line of hexadecimal digits for each handover.
std::string write_handovers(std::span<const handover> all);
/// Reads such lines, and verifies that they follow `first` and each other. Errors: malformed,
/// too_large, bad_signature, forbidden (they do not agree with `accepted`); each names the
/// line.
result<std::vector<handover>> read_handovers(std::string_view text, const voter_set& first,
                                             const digest& chain,
                                             std::span<const recovery_plan> accepted = {});

} // namespace tallymesh
