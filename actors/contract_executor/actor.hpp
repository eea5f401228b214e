// The contract executor actor. It executes final blocks and passes the results to the ledger
// writer. It can be some blocks ahead of the writer. Owned by the supervisor; runs on its own
// thread.
//
// For the next block, the actor is in one of these states:
// - Executing. It reads the ledger through an overlay with the results that are not stored yet.
//   Without the overlay, each block would have to wait for the sync of the one before.
// - Waiting for the ledger writer, because the overlay has reached one of its limits.
// - Fetching the result from peers, because erased data is needed to execute the block
//   (README.md, "Blocks with erased data").
// - Held, while a node with an empty ledger may still join from a checkpoint.
//
// Results go to the writer in the order of their heights, without a gap. A fetched result is
// not in the overlay. So it is taken only when all earlier blocks are stored, and nothing is
// executed until it is stored itself. Otherwise the next block would read outdated rows.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::contract_executor {

/// Handles consensus::deliver in order of heights, and (stored_atom, height) from the ledger
/// writer.
caf::actor spawn_contract_executor(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::contract_executor
