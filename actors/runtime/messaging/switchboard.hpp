// Connects consensus, mempool, contract executor and `history` with their counterparts at other
// nodes. When a link comes up, it gives each of them (up_atom, peer, handle of the remote
// actor). It passes each incoming frame to the actor that peer_protocol.hpp names. Owned by the
// node's supervisor; scheduled.
//
// Peer links report a link only once, so an actor that restarts would not know its peers. The
// switchboard remembers them, and tells the new actor. So links stay up while actors restart.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::node {

/// S28.5: whether a frame of a peer that does not vote in this epoch is worth decoding.
bool may_decode(std::optional<contracts::node_role> sender, bytes_view frame);

/// The sink of peer links. Also understands (wired_atom, wiring_ptr).
caf::actor spawn_switchboard(caf::actor_system& system, context_ptr context);

} // namespace tallymesh::node
