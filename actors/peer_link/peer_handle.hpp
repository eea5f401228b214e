// The caf::actor handle of a connection: frames that are sent to it go into the link's queue.
// Other messages and requests get an error. The handles of remote actors are built on it
// (runtime/messaging/remote_actor.hpp). Any thread can send to it. It ends with its connection.
#pragma once

#include "actors/peer_link/queues.hpp"

#include <caf/actor.hpp>
#include <caf/actor_proxy.hpp>

namespace tallymesh::peer_link {

/// From a handle to the hub: (wake_atom, serial): the queue of this connection is no longer
/// empty.
using wake_atom = caf::atom_constant<caf::atom("wake")>;

class peer_handle : public caf::actor_proxy {
public:
  /// `name`: of the peer, for traces.
  peer_handle(caf::actor_config& config, caf::actor links, std::string name,
              std::uint64_t serial, std::shared_ptr<send_queue> queue,
              std::shared_ptr<std::atomic<std::uint64_t>> dropped);

  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* context) override;
  using caf::actor_proxy::enqueue;
  void kill_proxy(caf::execution_unit* context, caf::error reason) override;

private:
  void push(const shared_frame& frame, caf::execution_unit* context);

  const caf::actor links_;
  const std::string name_;
  const std::uint64_t serial_;
  const std::shared_ptr<send_queue> queue_;
  const std::shared_ptr<std::atomic<std::uint64_t>> dropped_;
};

} // namespace tallymesh::peer_link
