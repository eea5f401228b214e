// The duty that converts the stores to the format of the mesh version in force, one after the
// other (storage/README.md, "Formats").
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty converting(node::context& context);

} // namespace tallymesh::maintenance
