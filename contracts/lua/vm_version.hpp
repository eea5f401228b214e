// The versions of the VM that this program carries: one for each mesh version. Each epoch names
// one, and a block is always executed with that of its epoch (contracts/internals.md). Any
// thread.
#pragma once

#include "messages/protocol/epoch.hpp"

namespace tallymesh::contracts {

/// The VMs of the mesh versions 1, 2, …, in that order.
const std::vector<vm_id>& carried_vms();
bool carries(const vm_id& vm);

} // namespace tallymesh::contracts
