// Receives the frames of all peers and passes each to the actor that decodes it: mempool,
// consensus or contract executor. Remembers which peers are up, so that it can tell restarted
// actors. Owned by the node's supervisor; scheduled.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::node {

/// S28.5: whether a frame of a peer that does not vote in this epoch is worth decoding.
bool may_decode(std::optional<contracts::node_role> sender, bytes_view frame);

/// The sink of peer links. Also understands (wired_atom, wiring_ptr).
caf::actor spawn_switchboard(caf::actor_system& system, context_ptr context);

} // namespace tallymesh::node
