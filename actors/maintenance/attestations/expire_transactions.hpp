// The task with which voters end the transactions in parts whose deadline has passed. An idle
// mesh makes no blocks, so the chain could not do that by itself. Runs on the maintenance
// actor's thread.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task expire_transactions();

} // namespace tallymesh::maintenance
