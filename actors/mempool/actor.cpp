#include "actors/mempool/actor.hpp"

#include "actors/runtime/messaging/machine_actor.hpp"

namespace tallymesh::mempool {

namespace {

struct actor_state : node::machine_state<machine, effect, persist> {
  static inline const char* name = "mempool";
  std::shared_ptr<lasting_state> lasting;
  /// Submissions that are not answered yet, by ticket.
  struct client {
    std::function<void(const std::vector<admission>&)> answer;
    std::size_t operations = 0;
  };
  std::map<std::uint64_t, client> clients;
  std::uint64_t last_ticket = 0;

  actor_state() = default;
  actor_state(const actor_state&) = delete;
  actor_state& operator=(const actor_state&) = delete;
  ~actor_state() { // clients must not wait for an actor that has ended
    for (const auto& [ticket, each] : clients)
      each.answer(std::vector<admission>(each.operations, admission::overloaded));
  }
};
introspection::mempool_report describe(const actor_state& state) {
  introspection::mempool_report report;
  if (state.machine) report = state.machine->describe(node::now().monotonic_ms);
  report.clients_waiting = std::ssize(state.clients);
  return report;
}
using self_ptr = introspector::inspected_actor<actor_state>*;

/// Reads what a new machine starts from. It also replaces the batches of earlier epochs in the
/// store (S25), in one transaction, so that a crash cannot lose their operations.
recovered load(const actor_state& state, const settings& configuration) {
  const auto& context = *state.context;
  auto& store = *context.batches;
  auto own_lane = lane_trust::known;
  if (!state.epoch->has_key)
    own_lane = lane_trust::lost;
  else if (state.lasting->own_lane_in_doubt)
    own_lane = lane_trust::unsure;
  recovered recovered{
      with_all_lanes(node::value_or_end(context.ledger->head(), "mempool").full_cut,
                     configuration.nodes.lanes),
      {},
      own_lane};
  recovered.usage = node::value_or_end(context.ledger->blocks.usage(), "mempool");
  recovered.mesh = context.mesh();
  recovered.stored = node::value_or_end(store.headers_after(recovered.final_cut), "mempool");
  const auto old = replace_void_batches(recovered, configuration, [&](const lane_tip& x) {
    return node::value_or_end(store.get(x), "batch store");
  });
  if (old.removed.empty()) return recovered;
  if (const auto own_removed = std::ranges::count(old.removed, context.self(), &lane_tip::lane);
      own_removed > 0
      && (!state.epoch->has_key || configuration.first_own_epoch >= configuration.nodes.epoch))
    spdlog::warn("{} batches of this node were not ordered before it lost its lane; clients "
                 "without a receipt must send their operations again",
                 own_removed);
  if (const auto done = store.replace(old.removed, old.resealed); !done)
    node::end_process(done.error(), "batch store");
  return recovered;
}

void serve(self_ptr self, const serve_batches& order) {
  const auto& state = self->state;
  auto found = state.context->batches->descend(order.request.tip, order.request.after_seq,
                                               limits::max_served_bytes, node::served_batches,
                                               storage::batch_store::contents::sealed);
  if (found) return state.peers.send(self, order.to, fetched_batches{std::move(*found)});
  node::serve_from_archive(self, order.to, order.request, found.error());
}

/// S15: stores all waiting batches in one commit, then carries out the other effects.
void flush(self_ptr self) {
  auto& state = self->state;
  auto& context = *state.context;
  const auto store = [&](const std::vector<batch_ptr>& batches) {
    if (const auto stored = context.batches->put(batches); !stored)
      node::end_process(stored.error(), "batch store");
  };
  node::flush(self, &persist::batches, store,
              overload{
                  node::common_effects(self),
                  [](persist&) {},
                  [&](admitted& answer) {
                    const auto at = state.clients.find(answer.ticket);
                    at->second.answer(answer.verdicts);
                    state.clients.erase(at);
                  },
                  [&](serve_batches& x) { serve(self, x); },
                  [&](evidence_found& found) {
                    node::keep_evidence(context, found.proof);
                    self->send(state.wired->core.consensus, std::move(found));
                  },
                  // All other effects are events of consensus (machines/events.hpp).
                  [&](auto& x) { self->send(state.wired->core.consensus, std::move(x)); },
              });
  auto current = state.machine->take_snapshot();
  // Once the doubt has ended (S16.5), a restart of the actor within this process does not bring
  // it back, because the disk is still the same.
  if (!current.own_lane_in_doubt) state.lasting->own_lane_in_doubt = false;
  context.registry.set(std::move(current));
}

settings machine_settings(const node::context& context, const node::epoch_state& epoch) {
  const auto& mempool_config = context.config.mempool;
  const auto& limits = context.genesis().limits;
  settings settings;
  settings.nodes = epoch.nodes;
  settings.keys = epoch.keys;
  settings.retired = epoch.retired;
  // A plan is found by the epoch that it ends.
  settings.follows_recovery = find_plan(context.genesis().recoveries, epoch.nodes.epoch - 1);
  settings.first_own_epoch = epoch.first_own_epoch;
  for (const auto& voter : epoch.newest.voters)
    settings.newest_voters.push_back(voter.number);
  if (const auto* plan = find_plan(context.genesis().recoveries, epoch.newest.epoch - 1);
      plan && plan->terms.shared_height && epoch.nodes.epoch < epoch.newest.epoch
      && plan->terms.next.find(context.self()))
    settings.single_witness = plan->terms.source;
  settings.sign_as_origin = [key = context.link_key](bytes_view message) {
    return key.sign(message);
  };
  settings.link_key = context.link_key.public_part();
  settings.forwarded_batch_bytes = limits.batch_bytes;
  settings.batch_bytes = limits.batch_bytes;
  settings.queue_bytes = mempool_config.queue_bytes;
  settings.queue_operations = mempool_config.queue_operations;
  settings.block_batches = limits.block_batches;
  settings.block_payload_bytes = limits.block_payload_bytes;
  return settings;
}

caf::behavior behaviour(self_ptr self, node::context_ptr context,
                        std::shared_ptr<lasting_state> lasting) {
  self->state.context = std::move(context);
  self->state.lasting = std::move(lasting);
  node::prepare_for_wiring(self);
  const auto make_machine = [](actor_state& state) {
    const auto configuration = machine_settings(*state.context, *state.epoch);
    // S16.5: a node that catches up may have been in this epoch before it lost data. Then peers
    // have batches of it that its disk lacks, so each new epoch begins in doubt.
    if (state.machine) state.lasting->own_lane_in_doubt = true;
    machine next(configuration, load(state, configuration));
    if (state.machine) next.take_over(std::move(*state.machine));
    state.machine.emplace(std::move(next));
  };
  using node::epoch_number, node::receive;
  return node::common_messages(self, make_machine, flush)
      .or_else(
          // From the mempools of peers.
          [=](batch_message& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](have_message& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetch_batches& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetched_batches& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fork_evidence& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](carry_request& message, epoch_number epoch) { receive(self, message, epoch); },
          // From the actors of this node.
          [=](const node::submission_ptr& submission) {
            auto& state = self->state;
            ++state.last_ticket;
            state.clients.emplace(
                state.last_ticket,
                actor_state::client{submission->answer, submission->operations.size()});
            node::apply(self, operations_submitted{state.last_ticket,
                                                   std::move(submission->operations),
                                                   submission->is_ordered});
          },
          [=](cut_wanted& x) { node::apply(self, std::move(x)); },
          [=](batches_wanted& x) { node::apply(self, std::move(x)); },
          [=](pace_changed x) { node::apply(self, x); },
          [=](subscriptions_changed& x) { node::apply(self, std::move(x)); },
          [=](cut_finalized& x) { node::apply(self, std::move(x)); },
          [=](own_lane_doubted x) { node::apply(self, x); },
          [=](introspector::locate_atom, const operation_id& id) {
            return self->state.machine->waits(id);
          });
}

} // namespace

caf::actor spawn_mempool(caf::actor_system& system, node::context_ptr context,
                         std::shared_ptr<lasting_state> lasting) {
  return system.spawn<caf::detached>(behaviour, std::move(context), std::move(lasting));
}

} // namespace tallymesh::mempool
