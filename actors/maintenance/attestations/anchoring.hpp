// Records digests and sums of the node's audit log on the chain. Any thread.
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty anchoring(const node::context& context);

} // namespace tallymesh::maintenance
