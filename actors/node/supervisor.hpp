// The supervisor of a node: lists its actors, keeps them running (supervision.hpp), and tells
// them each other's handles. Runs on its own thread, so that it notices a blocked scheduler.
#pragma once

#include "actors/runtime/context.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>
#include <filesystem>
#include <functional>

namespace tallymesh::node {

/// Starts the actor that connects this node with its peers. It must behave as peer links do,
/// see messages/protocol/caf_types.hpp.
using link_factory =
    std::function<caf::actor(caf::actor_system&, const context&, caf::actor sink)>;

/// Starts peer links over TLS.
caf::actor tcp_links(caf::actor_system& system, const context& context, caf::actor sink);

/// What the process provides for a node. The functions are called on the supervisor's thread.
struct host {
  std::filesystem::path job_program = {};   ///< for the jobs of the console
  std::function<void()> listening = [] {};  ///< each time the gateway has started to listen
  std::function<void()> responsive = [] {}; ///< each second, unless an essential actor hangs
  /// On the thread of `history`: the node has loaded a checkpoint, and must start anew (S40.5).
  std::function<void()> joined = [] {};
};

/// Runs until it receives an exit message. Then the gateway finishes its requests, and all
/// actors end. Its exit reason is user_shutdown, or request_timeout if an actor has not ended
/// in time. Answers (introspect_atom) with the current wiring_ptr.
caf::actor spawn_node(caf::actor_system& system, context_ptr context,
                      link_factory links = tcp_links, host process = {});

} // namespace tallymesh::node
