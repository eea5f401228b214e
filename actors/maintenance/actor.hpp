// The maintenance actor submits the node's own operations. It runs its tasks when
// their tables change, and passes their operations to the mempool. Owned by the node's
// supervisor, which restarts it alone; detached, because tasks read and write the disk.
//
// Contracts run only when an operation calls them, and cannot see a node's disk or keys. So a
// proposed contract would wait for ever for its verdicts, and an erasure for its confirmations,
// if the nodes did not act by themselves. README.md lists the tasks.
//
// A task is idle, due, or resting. Messages only mark tasks as due, and one pass
// (`run_due_tasks`) then runs all that are due and do not rest. So a burst of blocks causes one
// pass. All tasks share this thread, so long work is done in parts. What is due follows from
// the tables, so neither a restart nor a missed block loses work: all tasks simply run again.
//
// While the node catches up, it submits nothing, because its tables ask for operations that are
// long done. machines/maintenance/machine.hpp explains why repeating an operation is safe.
#pragma once

#include "actors/maintenance/task.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::maintenance {

/// Also understands execution_ptr, which the ledger writer sends when a block is stored.
caf::actor spawn_maintenance(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::maintenance
