// The duty to sign certificates of consistency: for each order, this node computes the digest
// of the table as it was after the given block, in parts, so that other duties do not wait.
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty certifying();

} // namespace tallymesh::maintenance
