// What the actors of consensus and the mempool have in common. Each runs a machine, and carries
// out its effects in order. From the first one that persists something, effects wait until all
// messages in the mailbox are handled, so that one commit stores all of it (S15).
//
// A sync for each vote or batch would limit a node to the rate of its disk. So `apply` collects
// the effects, and sends `flush_atom` to the actor itself. That arrives behind the messages
// that wait now, and `flush` then stores the records of all of them before it carries out the
// other effects.
//
// While a flush is due, the machine is ahead of the disk. So even the effects of events that
// store nothing must wait. Otherwise a peer's status could make the machine repeat a vote that
// is not stored yet, and a crash would leave the peer with a vote that this node has forgotten.
#pragma once

#include "actors/machines/events.hpp"
#include "actors/runtime/context.hpp"
#include "actors/runtime/messaging/frame_pacer.hpp"
#include "actors/runtime/messaging/peer_handles.hpp"
#include "actors/runtime/wiring.hpp"
#include "messages/base/overload.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::node {

/// From an actor to itself, delayed: (paced_atom, peer): frames of the peer can be read again.
using paced_atom = caf::atom_constant<caf::atom("paced")>;

template <class Machine, class Effect, class Persist>
struct machine_state {
  context_ptr context;
  wiring_ptr wired;
  epoch_ptr epoch;                ///< of the machine
  std::optional<Machine> machine; ///< none until the actor is wired
  peer_handles peers;
  std::map<node_index, frame_pacer> pacers;
  class alarm alarm;
  std::vector<Effect> effects; ///< not carried out yet; empty unless `flush_due`
  bool flush_due = false;
  std::function<void()> flush;

  bool needs_commit() const {
    return std::ranges::any_of(
        effects, [](const auto& x) { return std::holds_alternative<Persist>(x); });
  }
};

template <class Self, class Event>
void apply(Self* self, Event event) {
  auto& state = self->state;
  auto effects = state.machine->handle({now(), std::move(event)});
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
    if (auto* to_persist = std::get_if<Persist>(&each))
      std::move((to_persist->*items).begin(), (to_persist->*items).end(),
                std::back_inserter(all));
  if (!all.empty()) store(all);
  for (auto& each : effects)
    std::visit(carry_out, each);
}

/// Carries out the effects that both machines have.
template <class Self>
auto common_effects(Self* self) {
  return overload{
      [self](machines::send& x) { self->state.peers.send(self, x.to, std::move(x.message)); },
      [self](machines::broadcast& x) { self->state.peers.broadcast(self, x.message); },
      [self](machines::multicast& x) { self->state.peers.multicast(self, x.to, x.message); },
      [self](machines::set_alarm& effect) {
        self->state.alarm.set(self, effect.at_monotonic_ms, now().monotonic_ms);
      },
  };
}

/// Tells the machine that a link is up, and whether that peer is only served (S31.1).
template <class Self>
void report_peer(Self* self, node_index peer) {
  using enum contracts::node_role;
  const auto role = self->state.context->role_of(peer);
  const bool is_observer = role == observer || role == invited
                           || (role == retired && !self->state.epoch->nodes.votes(peer));
  apply(self, machines::peer_up{peer, is_observer});
}

/// Moves a message of the current sender into the machine, if the sender is a peer.
template <class Self, peer_message Message>
void receive(Self* self, Message& message, epoch_number epoch) {
  if (const auto peer = self->state.peers.current_peer(self))
    apply(self, machines::received{*peer, std::move(message), epoch});
}

/// S3.3: handles the waiting frames of the peer, as far as its time allows.
template <class Self>
void read_frames(Self* self, node_index peer) {
  auto& pacer = self->state.pacers.at(peer);
  const auto now_us = [] { return now().monotonic_ms * 1000; };
  while (const auto frame = pacer.take(now_us())) {
    const auto began_us = processor_us();
    self->state.peers.dispatch(self, peer, frame);
    // An observer gets everything from its source, which has three times the share of a voter.
    const auto shares = self->state.machine->source() == peer ? 3 : 1;
    pacer.charge((processor_us() - began_us) / shares, now_us());
  }
  const auto wait_us = pacer.wait_us(now_us());
  pacer.has_timer = wait_us.has_value();
  if (wait_us)
    self->delayed_send(self, std::chrono::milliseconds(*wait_us / 1000 + 1), paced_atom::value,
                       peer);
}

template <class Self>
void receive_frame(Self* self, node_index peer, const shared_frame& frame) {
  auto& pacer = self->state.pacers[peer];
  pacer.add(frame, self->state.context->role_of(peer));
  if (!pacer.has_timer) read_frames(self, peer);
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
        if (!state.machine) start(); // otherwise only an actor outside the core is new
      },
      [=](epoch_atom) {
        // The effects of the old machine are carried out before the new one replaces it.
        flush(self);
        start();
      },
      [=](frame_atom, node_index sender, const shared_frame& frame) {
        receive_frame(self, sender, frame);
      },
      [=](archive_answer& answer) {
        self->state.peers.send(self, answer.peer, std::move(answer.content));
      },
      [=](paced_atom, node_index peer) { read_frames(self, peer); },
      [=](up_atom, node_index peer, const caf::actor& handle) {
        self->state.peers.up(peer, handle);
        report_peer(self, peer);
      },
      [=](down_atom, node_index peer) {
        self->state.peers.down(peer);
        if (const auto at = self->state.pacers.find(peer); at != self->state.pacers.end())
          at->second.drop_waiting();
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
