// The task that asks for the steps in which old rows and finished deliveries retire (S42.3).
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty retiring();

} // namespace tallymesh::maintenance
