#include "actors/history/actor.hpp"

#include "actors/history/joiner.hpp"
#include "actors/history/restorer.hpp"
#include "actors/history/server.hpp"
#include "actors/machines/history/holdings.hpp"
#include "actors/maintenance/stores/checkpointing.hpp"
#include "actors/runtime/messaging/background.hpp"
#include "actors/runtime/messaging/peer_handles.hpp"
#include "messages/introspection/fields.hpp"

namespace tallymesh::history {

namespace {

using tick_atom = caf::atom_constant<caf::atom("tick")>;
using work_atom = caf::atom_constant<caf::atom("work")>;
using serve_atom = caf::atom_constant<caf::atom("serve")>;

/// For timeouts, new offers, and the report.
constexpr std::chrono::seconds tick_interval{1};

struct actor_state {
  static inline const char* name = "history";
  node::context_ptr context;
  node::wiring_ptr wired;
  node::epoch_ptr epoch;
  std::function<void()> joined;
  node::peer_handles peers;
  class download download;
  std::optional<class server> server;
  // At most one of these two.
  std::optional<class joiner> joiner;
  std::optional<class restorer> restorer;
  class holdings holdings;
  std::optional<std::vector<height_range>>
      lacking;                                   ///< of this node, once the archiver has told
  bool works_soon = false, serves_later = false; ///< the atom is on its way
};
value_map describe(const actor_state& state) {
  return introspection::to_map(state.context->checkpoints());
}
using self_ptr = introspector::inspected_actor<actor_state>*;

std::set<node_index> linked_voters(const actor_state& state) {
  std::set<node_index> voters;
  for (const auto& [peer, handle] : state.peers.all())
    if (state.epoch->newest.find(peer)) voters.insert(peer);
  return voters;
}

/// Calls `work` after the messages that already wait, so that one commit covers all their
/// chunks.
void work_soon(self_ptr self) {
  if (self->state.works_soon) return;
  self->state.works_soon = true;
  self->send(self, work_atom::value);
}

void send_offer(self_ptr self, node_index peer) {
  const auto& state = self->state;
  state.peers.send(self, peer,
                   fetched_checkpoints{state.context->served_checkpoints.get(), state.lacking});
}

/// S41.7: tells all peers which blocks this node lacks. If the list is too long, only its
/// newest ranges are sent.
void announce(self_ptr self, std::vector<height_range> lacking) {
  auto& state = self->state;
  if (lacking.size() > max_lacking_ranges)
    lacking.erase(lacking.begin(), lacking.end() - max_lacking_ranges);
  state.holdings.set(state.context->self(), lacking);
  state.lacking = std::move(lacking);
  for (const auto& [peer, handle] : state.peers.all())
    send_offer(self, peer);
}

/// S40.1: the node does not join from a checkpoint, so the executor may begin at genesis.
void execute_all_blocks(self_ptr self) {
  auto& state = self->state;
  state.joiner.reset();
  state.context->may_join = false;
  state.restorer.emplace(*state.context, state.download);
  announce(self, {});
  self->send(state.wired->core.contract_executor, node::execute_atom::value);
}

void continue_joining(self_ptr self, std::int64_t now_ms) {
  auto& state = self->state;
  switch (state.joiner->work(/*has_peer=*/!state.peers.all().empty(), now_ms)) {
  case joiner::stage::waits:
    return;
  case joiner::stage::has_more:
    return work_soon(self);
  case joiner::stage::finished:
    state.joiner.reset();
    return state.joined();
  case joiner::stage::unavailable:
    return execute_all_blocks(self);
  }
}

void work(self_ptr self) {
  auto& state = self->state;
  state.works_soon = false;
  state.epoch = state.context->epoch();
  const auto now_ms = node::now().monotonic_ms;
  if (state.joiner) continue_joining(self, now_ms);
  if (state.restorer) state.restorer->work(linked_voters(state), now_ms);
  for (const auto peer : state.download.take_faulty())
    spdlog::warn("history: {} has sent false data; other nodes are asked instead",
                 state.context->name_of(peer));
  for (const auto& each : state.download.poll(node::now().monotonic_ms))
    state.peers.send(self, each.to, each.content);
}

void publish_history(const actor_state& state) {
  auto& context = *state.context;
  std::set<node_index> voters;
  for (const auto& each : state.epoch->newest.voters)
    voters.insert(each.number);
  const auto given_up = node::value_or_end(context.horizon("history"), "ledger");
  const auto number = [](std::uint64_t amount) { return static_cast<std::int64_t>(amount); };
  introspection::history_report report;
  report.stuck_at = number(state.restorer->stuck_at(node::now().monotonic_ms));
  // Blocks are scarce if at most f voters hold them, or only one (S41.7). With fewer than four
  // voters, f + 1 is 1, which alone would not report a last copy.
  if (const auto [heights, copies] = state.holdings.scarcest(voters, given_up);
      copies < std::max<std::size_t>(witnesses_of(context), 2)) {
    report.scarce_first = number(heights.first);
    report.scarce_last = number(heights.last);
    report.copies = heights.size() > 0 ? number(copies) : 0;
  }
  for (const auto& [voter, heights] : state.holdings.last_copies(voters, given_up))
    report.last_copies.push_back(
        {context.name_of(voter), number(heights.first), number(heights.last)});
  context.reports.history.set(std::move(report));
}

void tick(self_ptr self) {
  auto& state = self->state;
  if (state.restorer) publish_history(state);
  if (state.joiner)
    for (const auto voter : linked_voters(state))
      state.peers.send(self, voter, fetch_checkpoints{});
  work_soon(self);
  self->delayed_send(self, tick_interval, tick_atom::value);
}

/// One request at a time, so that answers and other peers get their turn.
void serve_later(self_ptr self) {
  auto& state = self->state;
  const auto pause = state.server->wait_time();
  if (!pause || state.serves_later) return;
  state.serves_later = true;
  if (pause->count() == 0) return self->send(self, serve_atom::value);
  self->delayed_send(self, *pause, serve_atom::value);
}

void serve(self_ptr self) {
  auto& state = self->state;
  state.serves_later = false;
  if (!state.server->wait_time()) return;
  auto [peer, answer] = state.server->answer_next();
  state.peers.send(self, peer, std::move(answer));
  serve_later(self);
}

void begin(self_ptr self) {
  auto& state = self->state;
  state.epoch = state.context->epoch();
  state.server.emplace(*state.context);
  if (const auto done = maintenance::publish_checkpoints(*state.context); !done)
    node::end_process(done.error(), "ledger");
  if (state.context->may_join)
    state.joiner.emplace(*state.context, state.download);
  else
    state.restorer.emplace(*state.context, state.download);
  tick(self);
}

caf::behavior behaviour(self_ptr self, node::context_ptr context,
                        std::function<void()> joined) {
  self->state.context = std::move(context);
  self->state.joined = std::move(joined);
  node::prepare_for_wiring(self);
  storage::allow_archive_reads();
  using node::epoch_number;
  auto& state = self->state;
  // Messages of peers reach their handlers only through `dispatch`, which knows the sender.
  const auto sender = [self] { return self->state.peers.current_peer(self).value(); };
  return {
      [=, &state](node::wired_atom, const node::wiring_ptr& wired) {
        const bool is_first_wiring = !state.wired;
        state.wired = wired;
        if (is_first_wiring) begin(self);
        // If the executor was restarted just before the decision, its predecessor has got the
        // message. So it is repeated with each wiring.
        if (!state.context->may_join)
          self->send(wired->core.contract_executor, node::execute_atom::value);
      },
      [=, &state](frame_atom, node_index peer, const shared_frame& frame) {
        state.peers.dispatch(self, peer, frame);
      },
      [=](const fetch_checkpoints&, epoch_number) { send_offer(self, sender()); },
      [=, &state](fetched_checkpoints& answer, epoch_number) {
        if (answer.lacking) state.holdings.set(sender(), std::move(*answer.lacking));
        if (state.joiner && state.epoch->newest.find(sender()))
          state.joiner->set_offer(sender(), std::move(answer.checkpoints));
        work_soon(self);
      },
      [=, &state](background::lacking_changed& changed) {
        // A node that is joining announces nothing: the archiver still reports on its empty
        // ledger.
        if (state.restorer) announce(self, std::move(changed.lacking));
      },
      [=, &state](const background::fetch_blocks& order) {
        if (state.restorer) state.restorer->fetch_from(order.from, node::now().monotonic_ms);
        work_soon(self);
      },
      [=, &state](const background::give_up_blocks& order) {
        if (state.restorer) state.restorer->give_up(order.heights, node::now().monotonic_ms);
        work_soon(self);
      },
      [=, &state](const fetch_history& asked, epoch_number) {
        state.server->add(sender(), asked);
        serve_later(self);
      },
      [=, &state](fetched_history& answer, epoch_number) {
        state.download.take(sender(), std::move(answer), node::now().monotonic_ms);
        work_soon(self);
      },
      [=, &state](up_atom, node_index peer, const caf::actor& handle) {
        state.peers.up(peer, handle);
        state.peers.send(self, peer, fetch_checkpoints{});
        work_soon(self);
      },
      [=, &state](down_atom, node_index peer) {
        state.peers.down(peer);
        state.server->forget(peer);
        if (state.joiner) state.joiner->forget(peer);
        work(self);
      },
      [=](tick_atom) { tick(self); },
      [=](work_atom) { work(self); },
      [=](serve_atom) { serve(self); },
  };
}

} // namespace

caf::actor spawn_history(caf::actor_system& system, node::context_ptr context,
                         std::function<void()> joined) {
  return system.spawn<caf::detached>(behaviour, std::move(context), std::move(joined));
}

} // namespace tallymesh::history
