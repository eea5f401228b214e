// The task that asks for the steps in which old rows and finished deliveries retire (S42.3).
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task retiring();

} // namespace tallymesh::maintenance
