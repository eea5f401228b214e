// The task that verifies proposed contracts and submits the result
// (contracts/builtin/mesh/lifecycle.hpp).
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

/// Verifies each proposal once, which takes seconds, and keeps the result until the chain has
/// it.
task verify_proposals();

} // namespace tallymesh::maintenance
