// The duty to verify proposed contracts and to submit the result
// (contracts/builtin/mesh/lifecycle.hpp).
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

/// Looks at each candidate once, which takes seconds, and keeps what it found until the chain
/// has it.
duty verify_proposals();

} // namespace tallymesh::maintenance
