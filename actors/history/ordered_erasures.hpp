// Finds what the chain has ordered to erase in blocks that peers have sent (S41.4, S41.5). It
// reads the present tables; errors of the disk end the process. One thread.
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
