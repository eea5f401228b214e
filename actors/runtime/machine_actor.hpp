// What the actors of consensus and the mempool have in common. Each runs a machine, and carries
// out its effects in order. From the first one that persists something, effects wait until all
// messages in the mailbox are handled, so that one commit stores all of it (S15).
#pragma once

#include "actors/machines/events.hpp"
#include "actors/runtime/context.hpp"
#include "actors/runtime/wiring.hpp"
#include "messages/base/overload.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::node {

template <class Machine, class Effect, class Persist>
struct machine_state {
  context_ptr context;
  wiring_ptr wired;
  epoch_ptr epoch;                ///< of the machine
  std::optional<Machine> machine; ///< none until the actor is wired
  peer_handles peers;
  class alarm alarm;
  std::vector<Effect> effects; ///< not carried out yet
  bool flush_due = false;
  std::function<void()> flush;

  bool needs_commit() const {
    return std::ranges::any_of(
        effects, [](const auto& x) { return std::holds_alternative<Persist>(x); });
  }
};

template <class Self, class Event>
void apply(Self* self, Event x) {
  auto& state = self->state;
  if (!state.machine) return; // peers repeat what matters
  auto effects = state.machine->handle({now(), std::move(x)});
  std::move(effects.begin(), effects.end(), std::back_inserter(state.effects));
  if (state.flush_due) return;
  if (!state.needs_commit()) return state.flush();
  state.flush_due = true;
  self->send(self, flush_atom::value);
}

/// Passes all items of the `Persist` effects to `store`, then each effect to `carry_out`.
template <class Self, class Persist, class Item, class Store, class CarryOut>
void flush(Self* self, std::vector<Item> Persist::*items, Store store, CarryOut carry_out) {
  auto& state = self->state;
  state.flush_due = false;
  auto effects = std::exchange(state.effects, {});
  std::vector<Item> all;
  for (auto& each : effects)
    if (auto* kept = std::get_if<Persist>(&each))
      std::move((kept->*items).begin(), (kept->*items).end(), std::back_inserter(all));
  if (!all.empty()) store(all);
  for (auto& each : effects)
    std::visit(carry_out, each);
}

/// Carries out the effects that both machines have.
template <class Self>
auto common_effects(Self* self) {
  return overload{
      [self](machines::send& x) { self->state.peers.send(self, x.to, x.message); },
      [self](machines::broadcast& x) { self->state.peers.broadcast(self, x.message); },
      [self](machines::set_alarm& x) {
        self->state.alarm.set(self, x.at_monotonic_ms, now().monotonic_ms);
      },
  };
}

template <class Self>
void report_peer(Self* self, node_index peer) {
  using enum contracts::node_role;
  const auto role = self->state.context->role_of(peer);
  apply(self, machines::peer_up{
                  peer, role == observer || role == invited
                            || (role == retired && !self->state.epoch->nodes.votes(peer))});
}

/// Handles the messages that both actors get. `make_machine` creates the machine from what is
/// stored.
template <class Self, class MakeMachine, class Flush>
caf::message_handler common_messages(Self* self, MakeMachine make_machine, Flush flush) {
  self->state.flush = [=] { flush(self); };
  const auto start = [=] {
    self->state.epoch = self->state.context->epoch();
    make_machine(self->state);
    apply(self, machines::started{});
    for (const auto& each : self->state.peers.all())
      report_peer(self, each.first);
  };
  return {
      [=](wired_atom, const wiring_ptr& wired) {
        auto& state = self->state;
        state.wired = wired;
        if (!state.machine) start(); // otherwise only the gateway is new
      },
      [=](epoch_atom) {
        flush(self);
        start();
      },
      [=](frame_atom, node_index from, const shared_frame& frame) {
        auto message = open_frame(*frame);
        if (message)
          apply(self, machines::received{from, std::move(*message), epoch_of(*frame)});
        else
          spdlog::debug("{}: dropped a frame of node {}: {}", self->name(), from,
                        message.error().context);
      },
      [=](up_atom, node_index peer, const caf::actor& handle) {
        self->state.peers.up(peer, handle);
        report_peer(self, peer);
      },
      [=](down_atom, node_index peer) {
        self->state.peers.down(peer);
        apply(self, machines::peer_down{peer});
      },
      [=](alarm_atom, std::int64_t at_ms) {
        if (self->state.alarm.rang(self, at_ms, now().monotonic_ms))
          apply(self, machines::alarm_rang{});
      },
      [=](flush_atom) { flush(self); },
  };
}

} // namespace tallymesh::node
