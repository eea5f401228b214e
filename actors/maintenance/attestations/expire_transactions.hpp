// The task with which voters end the transactions in parts whose deadline has passed. A block
// is made only for an operation, so the chain could not do that by itself. The maintenance
// actor's thread.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task expire_transactions();

} // namespace tallymesh::maintenance
