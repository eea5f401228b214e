// The duty to erase rows: deletes their content from ledger and batch store, and then confirms
// it to the mesh. Progress follows from the tables and a mark in the ledger, so it continues
// after a crash.
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty erasing(node::context& context);

} // namespace tallymesh::maintenance
