// The subcommands that make a partner the writer, and the former writer a receiver. Main
// thread.
#pragma once

#include "tools/sync/commands/common.hpp"

namespace tallymesh::tally::sync {

/// hand-over and take-over
void add_switch_over(command& parent);

} // namespace tallymesh::tally::sync
