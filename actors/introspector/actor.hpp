// The introspector answers operators who inspect this node with `tally shell`. Owned by the
// node's supervisor, which restarts it alone; detached, because it reads from disk.
//
// Operators of other members may ask, too, and a question can read megabytes. So that they
// cannot slow the node down, questions wait in a bounded queue for each session. The sessions
// take turns, and share a tenth of a core. Actions such as `restart` do not wait. The actor
// never blocks on another one, because operators need it most when an actor hangs: it asks with
// a timeout, and can read that actor's meter without asking.
#pragma once

#include "actors/runtime/context.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>

namespace tallymesh::introspector {

/// Understands (wired_atom, wiring_ptr), and what messages/protocol/caf_types.hpp lists of
/// operators.
caf::actor spawn_introspector(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::introspector
