#include "actors/consensus/actor.hpp"

#include "actors/runtime/bootstrap.hpp"
#include "actors/runtime/messaging/machine_actor.hpp"

namespace tallymesh::consensus {

namespace {

struct actor_state : node::machine_state<machine, effect, persist> {
  static inline const char* name = "consensus";
  std::optional<block_height> caught_up_height; ///< see try_end_bootstrap
  proofs::head_ptr head;                        ///< the last one announced to the ledger writer
};
introspection::consensus_report describe(const actor_state& state) {
  introspection::consensus_report report;
  if (state.machine) report = state.machine->describe(node::now().monotonic_ms);
  const auto registry = state.context->registry.current();
  report.halted_why = registry.halted;
  report.evidence = registry.consensus.evidence;
  report.effects_waiting = std::ssize(state.effects);
  return report;
}
using self_ptr = introspector::inspected_actor<actor_state>*;

/// Reads what a new machine starts from. That includes whether deferred operations wait: in an
/// idle mesh, no later block would tell the machine.
recovered load(const node::context& context, const node::epoch_state& epoch) {
  recovered recovered;
  const auto height = node::value_or_end(context.ledger->head(), "consensus").height;
  if (height == 0) {
    recovered.tip = {genesis_block(epoch.keys.domain),
                     {},
                     genesis_execution(epoch.keys.domain.chain),
                     std::nullopt};
  } else {
    auto tip = node::value_or_end(context.ledger->blocks.at(height), "consensus");
    recovered.tip = {tip.block, std::move(tip.full_cut),
                     node::value_or_end(context.ledger->log.root(height), "consensus"),
                     std::move(tip.finalization)};
  }
  recovered.tip.full_cut = with_all_lanes(recovered.tip.full_cut, epoch.nodes.lanes);
  recovered.observe_only = !epoch.has_key;
  recovered.sealed = context.sealed();
  if (std::ranges::any_of(node::value_or_end(context.ledger->blocks.usage(), "consensus"),
                          [](const node_usage& each) { return !each.backlog.empty(); })) {
    auto last = context.ledger->blocks.execution_of(height);
    // A node that has just joined from a checkpoint lacks this execution, and so does not know
    // how long they must wait. It assumes 0, because an empty block that comes too early does
    // no harm.
    recovered.resume_after_ms =
        !last && storage::is_archived(last.error())
            ? 0
            : node::value_or_end(std::move(last), "consensus").resume_after_ms;
  }
  context.votes->enter(epoch.nodes.epoch);
  recovered.records = node::value_or_end(context.votes->load(), "consensus");
  return recovered;
}

void serve(self_ptr self, const serve_range& request) {
  const auto& state = self->state;
  auto range = state.context->ledger->blocks.range(request.from, node::served_blocks,
                                                   node::served_block_bytes);
  if (range) return state.peers.send(self, request.to, std::move(*range));
  node::serve_from_archive(self, request.to, fetch_range{request.from}, range.error());
}

/// S16.4: the machine has found votes of this node that its log lacks, so the data directory is
/// probably an old copy. We destroy the vote keys, and serve no clients until we have caught
/// up. The maintenance actor offers a new key. The disk probably lacks batches, too, so the
/// mempool must sign no more of them (S16.6).
void observe_from_now_on(self_ptr self, const std::string& why) {
  const auto& state = self->state;
  spdlog::error(
      "{}; this node observes only, until the mesh has accepted a new vote key from it", why);
  if (const auto done = node::give_up_vote(*state.context, why); !done)
    node::end_process(done.error(), "vote log");
  if (const auto done = node::begin_bootstrap(*state.context); !done)
    node::end_process(done.error(), "bootstrap");
  self->send(state.wired->maintenance, node::epoch_atom::value);
  self->send(state.wired->core.mempool, mempool::own_lane_doubted{});
}

void log_source(const node::context& context, std::optional<node_index> source) {
  if (source) spdlog::info("follows the voter {}", context.name_of(*source));
}

/// S15: stores all waiting records in one commit, then carries out the other effects.
void flush(self_ptr self) {
  auto& state = self->state;
  auto& context = *state.context;
  const auto& core = state.wired->core;
  const auto store = [&](const std::vector<record>& records) {
    if (const auto stored = context.votes->append(records); !stored)
      node::end_process(stored.error(), "vote log");
  };
  node::flush(self, &persist::records, store,
              overload{
                  node::common_effects(self),
                  [](persist&) {},
                  [&](cut_wanted& x) { self->send(core.mempool, std::move(x)); },
                  [&](batches_wanted& x) { self->send(core.mempool, std::move(x)); },
                  [&](pace_changed& x) { self->send(core.mempool, x); },
                  [&](subscriptions_changed& changed) {
                    log_source(context, changed.source);
                    self->send(core.mempool, std::move(changed));
                  },
                  [&](deliver& x) { self->send(core.contract_executor, std::move(x)); },
                  [&](serve_range& x) { serve(self, x); },
                  [&](prune& x) { state.context->votes->prune(x.through); },
                  [&](observed& x) { node::keep_evidence(context, x.proof); },
                  [&](read_round_ended& x) { self->send(state.wired->subscriptions, x); },
                  [&](stop_voting& x) { observe_from_now_on(self, x.reason); },
                  [&](halted& halt) {
                    spdlog::critical("consensus stopped: {}", halt.reason);
                    context.registry.stopped(halt.reason);
                  },
              });
  auto current = state.machine->take_snapshot();
  // S16.7: a node that may have lost blocks serves clients again when its peers confirm that it
  // has caught up. The height of that confirmation is forgotten afterwards, because the node
  // can begin another bootstrap (`observe_from_now_on`).
  if (!context.is_bootstrapping) state.caught_up_height.reset();
  if (context.is_bootstrapping && current.is_up_to_date)
    if (const auto done = node::try_end_bootstrap(context, state.caught_up_height); !done)
      node::end_process(done.error(), "bootstrap");
  const bool has_new_head = current.head && current.head != state.head;
  if (has_new_head) state.head = current.head;
  context.registry.set(std::move(current));
  if (has_new_head) self->send(core.ledger_writer, node::head_atom::value);
  context.evidence->flush(std::chrono::steady_clock::now());
}

settings machine_settings(const node::context& context, const node::epoch_state& epoch) {
  settings configuration;
  configuration.nodes = epoch.nodes;
  configuration.keys = epoch.keys;
  configuration.retired = epoch.retired;
  if (const auto* plan = find_plan(context.genesis().recoveries, epoch.nodes.epoch))
    configuration.recovery = *plan;
  configuration.delta_ms = context.config.consensus.delta.count();
  return configuration;
}

caf::behavior behaviour(self_ptr self, node::context_ptr context) {
  self->state.context = std::move(context);
  node::prepare_for_wiring(self);
  const auto make_machine = [self](actor_state& state) {
    // If a machine exists, a new epoch begins. The mempool must then build a new machine too,
    // and our new one takes over the open read round (S35.6).
    if (state.machine) self->send(state.wired->core.mempool, node::epoch_atom::value);
    auto stored = load(*state.context, *state.epoch);
    if (state.machine) stored.read_round = state.machine->open_read_round();
    state.machine.emplace(machine_settings(*state.context, *state.epoch), std::move(stored));
  };
  using node::epoch_number, node::receive;
  return node::common_messages(self, make_machine, flush)
      .or_else(
          // From the consensus actors of peers.
          [=](proposal& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](vote& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](certificate& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](status& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetch_block& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetched_block& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetch_range& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](fetched_range& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](attestation& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](head_message& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](read_request& message, epoch_number epoch) { receive(self, message, epoch); },
          [=](read_reply& message, epoch_number epoch) { receive(self, message, epoch); },
          // From the actors of this node.
          [=](const read_round_started& x) { node::apply(self, x); },
          [=](work_changed& x) { node::apply(self, std::move(x)); },
          [=](cut_built& x) { node::apply(self, std::move(x)); },
          [=](const batches_ready& x) { node::apply(self, x); },
          [=](const batches_invalid& x) { node::apply(self, x); },
          [=](const evidence_found& x) { node::apply(self, x); },
          [=](const executed& x) { node::apply(self, x); });
}

} // namespace

caf::actor spawn_consensus(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behaviour, std::move(context));
}

} // namespace tallymesh::consensus
