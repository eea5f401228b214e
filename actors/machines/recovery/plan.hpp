// Computes the plan of a recovery from the statements of its participants (S30.2, S30.3). The
// statements are hostile input, and their order does not matter. Pure; any thread.
//
// A recovery is needed when more than f voters are lost, so that no block can become final.
// Each remaining voter signs a statement with the end of its ledger, and with the certificates,
// blocks and batches above it. Every operator computes the plan from the same statements, and
// must get the same one. The plan names the next voters, and the *base*: the block from which
// the chain continues.
//
// The longest ledger would be the wrong base. Suppose that one node collects the finalization
// of a block, sends the receipts, and is then destroyed. No participant has executed this
// block, but those who voted for it have stored it with its notarization. So the base is the
// certified block with the highest view that some participant can execute. If at most f
// participants have kept their votes, it can also be a later block of that participant's ledger
// (see `base_of`).
// actors/consensus/MEMBERSHIP.md (S30) says when this is sure to include all final blocks.
#pragma once

#include "messages/protocol/statement.hpp"

namespace tallymesh::recovery {

/// The epoch that the plan ends.
struct last_epoch {
  voter_set members;
  block_ptr start; ///< genesis, or the block that closed the epoch before
  credentials keys;
  digest previous_recovery; ///< the last recovery block up to `start`; zero if there is none
  std::vector<voter_set> earlier = {}; ///< of all epochs before
};

/// The longest list of handovers, verified from genesis. Errors: those of verify(handover);
/// conflict (another mesh, or two histories). Each names the author of the statement.
result<std::vector<handover>> max_history(std::span<const statement> statements,
                                          const voter_set& first, const digest& chain,
                                          std::span<const recovery_plan> accepted);

struct computed_plan {
  recovery_plan plan;
  std::vector<block_ptr> executed; ///< by the source, up to the base
  std::vector<block_ptr> pending;  ///< from there to the base; no participant has executed them
  std::vector<batch_ptr> batches;  ///< that `pending` adds

  /// S30.7: false if a ledger that ends with this block of the last epoch would have to go
  /// back.
  bool continues(const sealed_block& head) const;
};

/// `excluded`: the names of absent voters that must not return. Errors: forbidden (no voter, or
/// too few), conflict, malformed, bad_signature, not_found.
result<computed_plan> make_plan(std::span<const statement> statements, const last_epoch& epoch,
                                std::span<const std::string> excluded = {});

} // namespace tallymesh::recovery
