// The actions of the built-in contract `mesh` that begin and certify checkpoints (S39), and so
// move the horizon of ids (S42.1). lifecycle.lua declares them. Any thread.
//
// A checkpoint is begun by one operation, whose block it then names. Each voter computes the
// digest of the state after that block, and confirms it. When a quorum has confirmed the same
// digest, the row gets it and never changes again. A new node takes that state instead of
// executing all blocks, and needs this digest to notice a false one.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::checkpoints {

constexpr std::string_view checkpoints_table = "mesh.checkpoints",
                           votes_table = "mesh.checkpoint_votes";
constexpr std::int64_t day_ms = 86'400'000, interval_ms = 7 * day_ms;
/// Ids and finished deliveries stay at least so long.
constexpr std::uint32_t id_days = 35;

/// `checkpoint`. Refusals: forbidden, wrong_state (a contract changes in steps), and
/// refused_by_contract with the code too_often.
result<void, refusal> begin(transaction& tx);
/// `confirm_checkpoint`. Refusals: forbidden, not_found.
result<void, refusal> confirm(transaction& tx, const value_map& arguments);

/// Whether a voter's own software has sent the operation.
bool is_by_voter(const transaction& tx);

} // namespace tallymesh::contracts::checkpoints
