// The task that confirms deliveries to this node (CONTRACTS.md, "Distribute rows").
//
// An operation for each delivery would load the chain with far too many. So the task waits for
// the next multiple of ten seconds, and then confirms the newest number of each inbox. That
// confirmation stays the same until the chain has it; later deliveries wait for the next one.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

/// One operation confirms all deliveries so far, at most every ten seconds.
task confirm_deliveries();

} // namespace tallymesh::maintenance
