// Epochs: who votes with which key, and the proofs that lead from genesis to the voters of
// today (rules S19 to S29). Value types; any thread.
#pragma once

#include "messages/wire.hpp"

namespace tallymesh {

/// A version of the VM that runs contracts. Another one can compute different results.
struct vm_id {
  std::string version; ///< "Lua 5.4.4, gas table 3, x86_64"
  digest prices;       ///< of gas prices and limits

  template <class Archive>
  void serialize(Archive& a) {
    a(version, prices);
  }
  bool operator==(const vm_id&) const = default;
};

/// The voters of one epoch.
struct roster {
  struct voter {
    node_index number = 0;
    std::string name;
    /// "host:port" when the roster was sealed. Empty: the one in the genesis file.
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
  bool operator==(const roster&) const = default;

  digest id() const;
  /// Null if this node does not vote.
  const voter* find(node_index number) const;
  validator_set validators(const digest& chain) const;
  /// Verifies with the vote keys. Its `sign` is not set.
  credentials verifier(const digest& chain) const;
};

/// What an epoch leaves behind (S29).
struct handover {
  roster next;
  fetched_range proof; ///< the closing block, and a flush block if that has the finalization

  /// Of the closing block, the last one of the old epoch.
  block_height height() const { return proof.blocks.front()->content.height; }
  template <class Archive>
  void serialize(Archive& a) {
    a(next, proof);
  }
};

/// Checks that the voters of `before` have closed their epoch with `x.next`. Errors: malformed,
/// bad_signature.
result<void> verify(const handover& x, const roster& before, const digest& chain);

/// S29: true if the final block `x` closes its epoch differently than `trusted`, or continues
/// it beyond its end. `trusted`: ascending.
bool departs_from(std::span<const handover> trusted, const sealed_block& x);

/// S25.2: the first epoch in which `node` has a vote key that it offered with `link_key`.
/// UINT32_MAX if there is none.
std::uint32_t first_epoch_of(node_index node, const public_key& link_key, const roster& first,
                             std::span<const handover> ended);

/// One line of hexadecimal digits for each handover.
std::string write_handovers(std::span<const handover> all);
/// Reads such lines, and verifies that they follow `first` and each other. Errors: malformed,
/// too_large, bad_signature; each names the line.
result<std::vector<handover>> read_handovers(std::string_view text, const roster& first,
                                             const digest& chain);

} // namespace tallymesh
