// The consensus actor. It runs the consensus machine and carries out its effects. Owned by the
// supervisor; runs on its own thread, because it waits for the disk.
//
// The actor decides nothing about the protocol. It builds a machine from the ledger and the
// vote log, passes all messages to it, and stores its votes before it sends them
// (runtime/messaging/machine_actor.hpp). A restart of the actor and a new epoch both build a
// new machine in this way, just as the start of the process does.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::consensus {

/// Handles events of the machine, (frame_atom, from, frame), (up_atom, peer, handle) and
/// (down_atom, peer).
caf::actor spawn_consensus(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::consensus
