// The subcommands that make a contract and a file from the catalog, and keep all three in step.
// Main thread.
#pragma once

#include "tools/sync/commands/common.hpp"

namespace tallymesh::tally::sync {

/// adopt and join
void add_adoption(command& parent);

/// draft and accept
void add_schema_changes(command& parent);

} // namespace tallymesh::tally::sync
