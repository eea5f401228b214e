// The duty to confirm deliveries to this node (CONTRACTS.md, "Distribute rows").
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

/// One operation confirms a delivery as received and applied, because its row is already
/// stored.
duty confirm_deliveries();

} // namespace tallymesh::maintenance
