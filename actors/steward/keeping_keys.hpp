// Publishes this node's keys for encrypted fields, and counts which nodes have the data keys
// (contracts/encryption.md). Steward's thread.
#pragma once

#include "actors/steward/duty.hpp"

namespace tallymesh::steward {

duty publishing_keys();
/// It submits nothing.
duty surveying_keys(node::context& context);

} // namespace tallymesh::steward
