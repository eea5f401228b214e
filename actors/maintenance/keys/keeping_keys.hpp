// Publishes this node's keys for encrypted fields, and counts which nodes have the data keys
// (contracts/encryption.md). Maintenance actor's thread.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task publishing_keys();
/// Counts the data keys for `why`. It submits nothing.
task surveying_keys(node::context& context);

} // namespace tallymesh::maintenance
