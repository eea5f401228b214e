// Finds what the chain has ordered to erase in blocks that peers have sent (S41.4, S41.5). It
// reads the present tables; errors of the disk end the process. One thread.
//
// Suppose that this node has erased a row and confirmed it, and later fetches a damaged segment
// from a peer that has not erased it yet. Stored as they come, these blocks would bring the row
// back. In the other direction, a peer could leave out a row and pretend that it was erased. In
// both cases the orders on the chain decide, not the peer.
#pragma once

#include "actors/machines/history/verifiers.hpp"
#include "actors/runtime/context.hpp"

namespace tallymesh::history {

/// Whether there is an order for each row that these blocks lack.
bool lacks_only_ordered_rows(const node::context& context,
                             std::span<const verified_block> blocks);
/// Removes the rows, events, results and arguments that the orders cover.
void erase_ordered(const node::context& context, std::span<verified_block> blocks);

} // namespace tallymesh::history
