// The counterparts of an actor at the nodes that are up: consensus holds the handles of their
// consensus actors, the mempool those of their mempools. Applies the rules of who may receive
// what (S28, S31). Owned by an actor whose state has `context` and `epoch`; its thread only.
#pragma once

#include "actors/machines/events.hpp"
#include "actors/runtime/context.hpp"
#include "actors/runtime/log.hpp"
#include "actors/runtime/messaging/remote_actor.hpp"

#include <map>

namespace tallymesh::node {

class peer_handles {
public:
  void up(node_index peer, caf::actor handle) { handles_[peer] = std::move(handle); }
  void down(node_index peer) { handles_.erase(peer); }
  const auto& all() const { return handles_; }

  template <class Self>
  void send(Self* self, node_index peer, wire_message content) const {
    const auto& state = self->state;
    if (const auto at = handles_.find(peer);
        at != handles_.end() && allows(state, peer, content))
      self->send(at->second, to_message(std::move(content), state.epoch->members.epoch));
  }

  template <class Self>
  void broadcast(Self* self, const wire_message& content) const {
    const auto& state = self->state;
    const auto& nodes = state.epoch->nodes;
    const auto message = to_message(content, state.epoch->members.epoch);
    for (const auto voter : nodes.voters) // first, because consensus waits for them
      if (const auto at = handles_.find(voter); at != handles_.end())
        self->send(at->second, message);
    if (!machines::concerns_observers(content)) return;
    for (const auto& [peer, handle] : handles_)
      if (!nodes.votes(peer) && allows(state, peer, content)) self->send(handle, message);
  }

  template <class Self>
  void multicast(Self* self, const std::vector<node_index>& peers,
                 const wire_message& content) const {
    const auto& state = self->state;
    const auto message = to_message(content, state.epoch->members.epoch);
    for (const auto peer : peers)
      if (const auto at = handles_.find(peer);
          at != handles_.end() && allows(state, peer, content))
        self->send(at->second, message);
  }

  /// The node that has sent the current message; nothing if the sender is no peer.
  template <class Self>
  std::optional<node_index> current_peer(Self* self) const {
    const auto& sender = self->current_sender();
    for (const auto& [peer, handle] : handles_)
      if (caf::actor_cast<caf::actor_control_block*>(handle) == sender.get()) return peer;
    return std::nullopt;
  }

  /// Passes a frame of `peer` to the handler for its type.
  template <class Self>
  void dispatch(Self* self, node_index peer, const shared_frame& frame) const {
    const auto at = handles_.find(peer);
    if (at == handles_.end()) return; // peers repeat what matters
    if (const auto handled = dispatch_frame(*self, at->second, *frame); !handled)
      spdlog::debug("{}: dropped a frame of node {}: {}", self->name(), peer,
                    handled.error().context);
  }

private:
  static bool allows(const auto& state, node_index peer, const wire_message& content) {
    const auto rules = state.context->in_force.current();
    const auto& nodes = rules->mesh().parties;
    // While this node lags, its tables can lack a new peer. Such a peer has not retired there,
    // so it may receive everything.
    return peer >= nodes.size() || may_receive(nodes[peer], content, *state.epoch);
  }

  std::map<node_index, caf::actor> handles_;
};

} // namespace tallymesh::node
