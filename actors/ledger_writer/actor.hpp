// The ledger writer stores executed blocks, all that are waiting in one transaction. Then it
// notifies the other actors, and clients get their receipts (S10.3). Owned by the supervisor;
// runs on its own thread, because it waits for the disk.
//
// Each transaction costs a sync. Blocks that arrive during one sync share the next, so the
// writer keeps up when the load rises. Nobody learns of a block from this actor before it is on
// disk. Otherwise a client could get its receipt, the power could fail, and the restarted node
// would show tables without that write.
//
// Between blocks, the writer also merges the ledger's sorted runs (storage/README.md), and
// stores the newest head that a quorum has signed. If the ledger fails, it ends the process.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::ledger_writer {

/// Handles commit_ptr in order of heights.
caf::actor spawn_ledger_writer(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::ledger_writer
