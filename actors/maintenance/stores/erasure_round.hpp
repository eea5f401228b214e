// A round of erasures: deletes the content of many rows from ledger and batch store, in short
// steps. The content stays in the free pages of the files until they are rewritten. On the
// maintenance actor's thread.
//
// The values of a row are in its history, and in the arguments of each operation that wrote it
// or tried to. A round has these phases:
// - `collect_orders` takes the orders and erased refusals of the next blocks.
// - `erase_histories` erases the old versions of the rows, and learns which operations wrote
//   them.
// - `find_index_entries` finds the batches with other such operations, by the erasure index.
// - `find_forks` adds the batches at forks of lanes, which no index has.
// - `erase_arguments` checks each operation in these batches, and then raises `erased_through`.
//
// Each phase can be repeated, and only the last step records progress. So after a restart, the
// round simply begins again. The ledger is synced before any arguments are erased. Otherwise a
// power loss could take blocks from the ledger that the node could no longer execute.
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
