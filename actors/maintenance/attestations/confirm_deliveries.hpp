// The duty to confirm deliveries to this node (CONTRACTS.md, "Distribute rows").
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

/// One operation confirms all deliveries so far, at most every ten seconds.
duty confirm_deliveries();

} // namespace tallymesh::maintenance
