// A round of erasures: deletes the content of many rows from ledger and batch store, in short
// steps. It stays in the free pages of the files. After a restart, the round begins again. On
// the maintenance actor's thread.
#pragma once

#include "actors/runtime/context.hpp"

namespace tallymesh::maintenance {

/// Does one step, and returns true after the last one. After an error for which is_archived
/// holds, it can be called again.
using erasure_step = std::function<result<bool>()>;
/// For the orders and refusals above erasure_store::erased_through.
result<erasure_step> begin_erasure_round(node::context& context);

/// Whether a block above `height` has an order to erase.
result<bool> has_orders_after(const node::context& context, block_height height);
constexpr block_height no_height = UINT64_MAX;
/// The first block after `height` with an erased refusal. `subject`: from subject_of_refusals.
result<block_height> next_refusals(const storage::ledger& ledger, bytes subject,
                                   block_height height);
/// 0 if the cut lacks the lane.
std::uint64_t seq_of(const std::vector<lane_tip>& cut, node_index lane);

} // namespace tallymesh::maintenance
