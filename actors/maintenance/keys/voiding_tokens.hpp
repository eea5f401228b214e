// Records on the chain which access tokens this node has replaced, so that they stay void if an
// older tokens file is restored. Any thread.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task voiding_tokens();

} // namespace tallymesh::maintenance
