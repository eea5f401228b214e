// The mempool actor. It runs the mempool machine and carries out its effects. Owned by the
// supervisor; runs on its own thread, because it waits for the disk.
//
// The protocol is explained in machines/mempool/machine.hpp. The actor adds group commit: it
// collects effects, stores all their batches with one sync, and only then sends messages and
// answers clients (S15). If an answer left first and the power failed, a client would hold an
// "accepted" for an operation that no disk has.
//
// At each new epoch it replaces the machine. If the batch store fails, it ends the process.
#pragma once

#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"

namespace tallymesh::mempool {

/// What outlasts a restart of the actor. One mempool at a time uses it.
struct lasting_state {
  /// Whether peers may have batches of this node's lane that its own disk lacks (S16.5).
  bool own_lane_in_doubt = true;
};

/// Handles submission_ptr, events of the machine, (frame_atom, from, frame),
/// (up_atom, peer, handle) and (down_atom, peer).
caf::actor spawn_mempool(caf::actor_system& system, node::context_ptr context,
                         std::shared_ptr<lasting_state> lasting);

} // namespace tallymesh::mempool
