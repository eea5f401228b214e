// The task that offers vote keys (S21), and reports the start of an observer. See
// contracts/membership.md.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

/// Creates a vote key before it offers it.
task taking_part(node::context& context);

} // namespace tallymesh::maintenance
