#include "actors/runtime/messaging/switchboard.hpp"

#include "actors/runtime/log.hpp"
#include "actors/runtime/messaging/remote_actor.hpp"

namespace tallymesh::node {

namespace {

struct switchboard_state {
  static inline const char* name = "switchboard";
  context_ptr context;
  wiring_ptr wired = std::make_shared<const wiring>();
  std::map<node_index, std::map<peer_actor, caf::actor>> peers; ///< their remote actors
};
value_map describe(const switchboard_state& state) {
  value_map out;
  value_list up;
  for (const auto& [peer, handles] : state.peers)
    up.emplace_back(state.context->name_of(peer));
  put(out, "peers_up", std::move(up));
  return out;
}

/// If it is idle, it handles a frame on the sender's thread: waking another thread would take
/// much longer than passing the frame on. The frame still goes through the mailbox.
class switchboard : public introspector::inspected_actor<switchboard_state> {
public:
  using inspected_actor::enqueue;
  using inspected_actor::inspected_actor;

  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) override {
    const bool is_frame =
        element->content().match_elements<frame_atom, node_index, shared_frame>();
    inspected_actor::enqueue(std::move(element), is_frame ? &at_once_ : unit);
  }

private:
  /// CAF calls `exec_later` when a message wakes an idle actor. This runs the switchboard at
  /// once instead, and passes other actors, and what is left after a few messages, to the
  /// scheduler.
  struct calling_thread : caf::execution_unit {
    explicit calling_thread(switchboard* switchboard)
        : execution_unit(&switchboard->home_system()), owner(switchboard) {}
    void exec_later(caf::resumable* job) override {
      constexpr std::size_t max_messages = 8;
      // `job` comes with a reference for whoever runs it. We release that if the switchboard
      // has finished its messages here; otherwise the scheduler takes it over.
      if (job == owner && job->resume(this, max_messages) != resume_later)
        intrusive_ptr_release(job);
      else
        system().scheduler().enqueue(job);
    }
    caf::resumable* const owner;
  } at_once_{this};
};
using self_ptr = switchboard*;

/// Logs only when the clock becomes wrong or right.
void compare_clocks(self_ptr self, node_index peer, std::int64_t ahead_ms) {
  auto& registry = self->state.context->registry;
  const bool was_wrong = !registry.current().clock.empty();
  registry.clock(peer, ahead_ms);
  const auto problem = registry.current().clock;
  if (!problem.empty() && !was_wrong)
    spdlog::error(
        "{}: operations expire, and its blocks get no votes; synchronise the clock, for "
        "example by NTP",
        problem);
  if (problem.empty() && was_wrong) spdlog::info("this node's clock is correct again");
}

const caf::actor& local_actor(const wiring& wired, peer_actor receiver) {
  if (receiver == peer_actor::consensus) return wired.core.consensus;
  if (receiver == peer_actor::mempool) return wired.core.mempool;
  if (receiver == peer_actor::contract_executor) return wired.core.contract_executor;
  return wired.history;
}

/// True for a `fetched_batches` that is larger than any honest node sends. The limit on decoded
/// values applies to each batch, not to the whole answer. So only its size bounds the time to
/// decode it.
bool is_oversized(const bytes& frame) {
  static const auto answer_kind = wire_message(fetched_batches()).index();
  // Signatures, lengths, and the digests of erased arguments come on top.
  return frame.size() > limits::max_served_bytes * 3 / 2 && frame.front() == answer_kind;
}

void route_frame(self_ptr self, node_index peer, const shared_frame& frame) {
  const auto receiver = frame->empty() ? std::nullopt : receiver_of_kind(frame->front());
  if (!receiver || is_oversized(*frame)) return;
  const auto& node = *self->state.context;
  if (node.epoch()->nodes.votes(peer) || may_decode(node.role_of(peer), *frame))
    self->send(local_actor(*self->state.wired, *receiver), frame_atom::value, peer, frame);
}

/// Gives each actor the handle of its counterpart at `peer`. `previous` is the last wiring:
/// actors that are in it have not restarted, and have the handle already.
void introduce(self_ptr self, node_index peer, const wiring& previous = {}) {
  for (const auto& [receiver, handle] : self->state.peers.at(peer))
    if (const auto& local = local_actor(*self->state.wired, receiver);
        local != local_actor(previous, receiver))
      self->send(local, up_atom::value, peer, handle);
}

caf::behavior behaviour(self_ptr self, context_ptr context) {
  self->state.context = std::move(context);
  prepare_for_wiring(self);
  return {
      [=](wired_atom, const wiring_ptr& wired) {
        auto& state = self->state;
        const auto before = std::exchange(state.wired, wired);
        for (const auto& [peer, handles] : state.peers)
          introduce(self, peer, *before);
      },
      [=](frame_atom, node_index peer, const shared_frame& frame) {
        route_frame(self, peer, frame);
      },
      [=](up_atom, node_index peer, const caf::actor& link) {
        auto& state = self->state;
        for (const auto receiver : peer_actors)
          state.peers[peer][receiver] = make_remote_actor(link, receiver);
        state.context->registry.peer(peer, /*up=*/true, now().wall_ms);
        introduce(self, peer);
      },
      [=](clock_atom, node_index peer, std::int64_t ahead_ms) {
        compare_clocks(self, peer, ahead_ms);
      },
      [=](down_atom, node_index peer) {
        auto& state = self->state;
        state.peers.erase(peer);
        state.context->registry.peer(peer, /*up=*/false, now().wall_ms);
        for (const auto receiver : peer_actors)
          self->send(local_actor(*state.wired, receiver), down_atom::value, peer);
      },
  };
}

} // namespace

bool may_decode(std::optional<contracts::node_role> sender, bytes_view frame) {
  using enum contracts::node_role;
  // A later voter is a candidate or unknown in the tables of a node that lags.
  if (frame.empty() || (sender != observer && sender != invited && sender != retired))
    return true;
  if (sender == retired && frame.front() == carry_kind) return false;
  return frame.size() <= observer_frame_bytes(frame.front());
}

caf::actor spawn_switchboard(caf::actor_system& system, context_ptr context) {
  return system.spawn(behaviour, std::move(context));
}

} // namespace tallymesh::node
