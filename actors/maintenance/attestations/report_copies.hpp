// Reports on the chain how the copies of this node's parties are doing. This file gathers the
// facts; machines/health/copy_reporter.hpp explains what is reported when.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task report_copies(node::context& context);

} // namespace tallymesh::maintenance
