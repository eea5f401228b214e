// Asks for the next step of each contract that changes in steps, as soon as this node has
// stored the previous one (CONTRACTS.md, "Large tables"). While the change waits for rows that
// do not fit, it asks only when one of them is resolved. The maintenance actor's thread.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task advance_changes();

} // namespace tallymesh::maintenance
