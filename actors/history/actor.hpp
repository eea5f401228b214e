// The actor `history`: serves checkpoints and old blocks to peers, joins from a checkpoint, and
// fetches what the archive lacks (README.md). It has its own thread, which waits for the
// archive.
#pragma once

#include "actors/runtime/wiring.hpp"

namespace tallymesh::history {

/// `joined`: see node::host.
caf::actor spawn_history(caf::actor_system& system, node::context_ptr context,
                         std::function<void()> joined);

} // namespace tallymesh::history
