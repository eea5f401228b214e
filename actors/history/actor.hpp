// The actor `history`: serves checkpoints and old blocks to peers, joins from a checkpoint, and
// fetches what the archive lacks (README.md). It has its own thread, which waits for the
// archive.
//
// It always has a `server`. Besides, it has a `joiner` while a node with an empty ledger
// decides whether to join, and loads the checkpoint. Otherwise it has a `restorer`. The two
// share one `download`, so they never exist together. The executor waits for the joiner's
// decision (`context::may_join`), because only an empty ledger can be replaced by a checkpoint.
#pragma once

#include "actors/runtime/wiring.hpp"

namespace tallymesh::history {

/// `joined`: see node::host.
caf::actor spawn_history(caf::actor_system& system, node::context_ptr context,
                         std::function<void()> joined);

} // namespace tallymesh::history
