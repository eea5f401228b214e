#include "actors/ledger_writer/actor.hpp"

#include "actors/ledger_writer/block_feed.hpp"

#include "actors/runtime/log.hpp"
#include "contracts/model/table_change.hpp"

namespace tallymesh::ledger_writer {

namespace {

/// S37.4: storing a signed head costs a sync. So the writer waits, and stores only the newest.
constexpr std::chrono::milliseconds head_delay{500};
using store_head_atom = caf::atom_constant<caf::atom("store_head")>;
/// How many entries one turn of `merge_runs` merges. It delays the next block by about 20 ms.
constexpr std::size_t merge_turn_entries = 4'000;
/// Sorted runs save writes only if many entries gather in them before they are merged into the
/// tree. So the writer begins to empty them only when no block has added a run for this long.
constexpr std::chrono::seconds drain_delay{1};
using merge_atom = caf::atom_constant<caf::atom("merge")>;

struct actor_state {
  static inline const char* name = "ledger_writer";
  node::context_ptr context;
  node::wiring_ptr wired;
  std::vector<storage::ledger_commit> waiting; ///< limited by the executor
  std::vector<std::shared_ptr<block_feed>> feeds;
  bool flush_due = false, is_head_due = false, is_merge_due = false;
  caf::actor_clock::time_point drain_at{};
};
value_map describe(const actor_state& state) {
  value_map out;
  put(out, "blocks_waiting", value(static_cast<std::int64_t>(state.waiting.size())));
  put(out, "first_waiting",
      state.waiting.empty()
          ? value()
          : value(static_cast<std::int64_t>(state.waiting.front().result->height)));
  return out;
}
using self_ptr = introspector::inspected_actor<actor_state>*;

/// S24: the last block of an epoch is stored. Enters the next epoch, and tells the other
/// actors. The mempool learns it from consensus: see `node::epoch_atom`.
void begin_epoch(self_ptr self) {
  auto& context = *self->state.context;
  if (const auto done = node::enter_epoch(context); !done)
    node::end_process(done.error(), "epoch");
  const auto now = context.epoch();
  const char* participation = "does not vote";
  if (now->has_key)
    participation = "votes";
  else if (now->retired)
    participation = "has left the mesh";
  spdlog::info("epoch {} begins after height {}: {} voters; this node {}", now->nodes.epoch,
               now->ends.rbegin()->second, now->nodes.size, participation);
  for (const auto& each : {self->state.wired->core.contract_executor,
                           self->state.wired->core.consensus, self->state.wired->maintenance})
    self->send(each, node::epoch_atom::value);
}

/// The indexes that a contract's change has made useless. While the change is finishing, these
/// are the ones that only the old version had. While it is being undone, they are the ones that
/// only the new version would have had.
std::vector<storage::index_name> dropped_indexes(const contracts::contract_set& rules) {
  using contracts::change_phase;
  std::vector<storage::index_name> dropped;
  for (const auto& [name, entry] : rules.contracts())
    for (const auto& table : entry.declared.tables) {
      if (!entry.change || !table.change) continue;
      const auto& plan = table.change->plan;
      for (const auto index : plan.dropped)
        if (table.change->phase == change_phase::finishing)
          dropped.push_back({table.full_name, plan.before->slot(index)});
      for (const auto index : plan.added)
        if (table.change->phase == change_phase::undoing)
          dropped.push_back({table.full_name, plan.after->slot(index)});
    }
  return dropped;
}

/// Whether the executor searches this index to enforce a constraint, for the version in force
/// or for the one that is being built.
bool is_searched(const contracts::contract_set& rules, const std::string& name,
                 std::uint8_t slot) {
  const auto enforces = [&](const contracts::table* table) {
    for (std::size_t index = 0; table != nullptr && index < table->indexes.size(); ++index)
      if (table->slot(index) == slot && table->enforces_constraint(index)) return true;
    return false;
  };
  const auto* table = rules.find_table(name);
  return enforces(table)
         || (table != nullptr && table->change && enforces(table->change->plan.after));
}

void merge_later(self_ptr self) {
  if (self->state.is_merge_due) return;
  self->state.is_merge_due = true;
  if (const auto delay = self->state.drain_at - self->clock().now(); delay.count() > 0)
    self->delayed_send(self, std::chrono::ceil<std::chrono::milliseconds>(delay),
                       merge_atom::value);
  else
    self->send(self, merge_atom::value);
}

/// Stores the waiting blocks in one transaction, and then tells the other actors.
void flush(self_ptr self) {
  auto& state = self->state;
  state.flush_due = false;
  const auto commits = std::exchange(state.waiting, {});
  if (commits.empty()) return;
  // S29: a block that contradicts the file `epochs` or an accepted recovery plan is of another
  // history. The node must stop before it stores such a block.
  const auto epoch = state.context->epoch();
  for (const auto& each : commits)
    if (const auto same = node::check_trusted(*state.context, *epoch, *each.block); !same)
      node::end_process(same.error(), "epoch");
  const auto rules_before = state.context->in_force.current();
  // `has_added_run` is an error, or else says whether there is a new sorted run to merge.
  const auto has_added_run = state.context->ledger->append(
      commits, std::bind_front(is_searched, std::cref(*rules_before)),
      dropped_indexes(*rules_before));
  if (!has_added_run) node::end_process(has_added_run.error(), "ledger");
  if (*has_added_run) {
    state.drain_at = self->clock().now() + drain_delay;
    merge_later(self);
  }
  const auto& wired = *state.wired;
  std::vector<std::optional<digest>> sealed; // after each block
  mempool::cut_finalized finalized{commits.back().full_cut};
  for (const auto& each : commits) {
    // This comes before the others are notified, because they will look up the contracts.
    state.context->in_force.stored(each.result->height);
    sealed.push_back(state.context->sealed());
    std::ranges::copy(each.result->usage, std::back_inserter(finalized.usage));
  }
  finalized.mesh = state.context->mesh();
  state.context->usage.update(finalized.usage);
  // The mempool is told before clients get their receipts, so that their next operations find
  // the lane idle.
  self->send(wired.core.mempool, std::move(finalized));
  for (std::size_t i = 0; i < commits.size(); ++i) {
    const auto& commit = commits[i];
    const auto height = commit.result->height;
    state.context->registry.executed(height, commit.result->time_ms, commit.result->receipts);
    // After the last block of an epoch, consensus builds a new machine from the ledger instead
    // (`begin_epoch`).
    if (!commit.handover) {
      const auto root = node::value_or_end(state.context->ledger->log.root(height), "ledger");
      self->send(wired.core.consensus,
                 consensus::executed{height, root, sealed[i], commit.result->resume_after_ms,
                                     commit.result->receipts.size()});
    }
    const auto size_bytes = estimated_bytes(*commit.result);
    for (const auto& feed : state.feeds)
      feed->offer(commit.result, size_bytes);
    spdlog::debug("height {}: {} operations, {} changes", height,
                  commit.result->receipts.size(), commit.result->changes.size());
  }
  self->send(wired.core.contract_executor, node::stored_atom::value,
             commits.back().result->height);
  if (const auto& last = *commits.back().block; last.content.is_recovery())
    spdlog::warn("the recovery {} takes effect", last.id.fingerprint());
  if (commits.back().handover) begin_epoch(self);
  // The contracts in force include the members with their keys and addresses, so the links may
  // have to change.
  if (commits.back().handover || state.context->in_force.current() != rules_before)
    self->send(caf::actor_cast<caf::actor>(wired.supervisor), node::members_atom::value);
}

/// Does one turn of merging, and schedules the next if work is left. Blocks that have arrived
/// during the last turn are stored first, so that merging delays them by one turn at most.
void merge_runs(self_ptr self) {
  auto& context = *self->state.context;
  // `is_merge_due` is still set during `flush`, which therefore schedules no turn. We decide on
  // the next one below.
  flush(self);
  self->state.is_merge_due = false;
  // A block may have added a run since this turn was scheduled, and we then wait again.
  // Otherwise we merge; the ledger's `merge_runs` returns false if it has no runs.
  if (self->clock().now() < self->state.drain_at
      || node::value_or_end(context.ledger->merge_runs(merge_turn_entries), "ledger"))
    merge_later(self);
}

void store_head(actor_state& state) {
  state.is_head_due = false;
  const auto head = state.context->registry.signed_head();
  if (const auto stored = state.context->ledger->log.set_signed_head(*head); !stored)
    node::end_process(stored.error(), "ledger");
}

/// Takes the new handles after an actor has restarted. A follower that has not restarted keeps
/// its feed, because a new feed would not know how much is still in its mailbox.
void rewire(self_ptr self, const node::wiring_ptr& wired) {
  self->state.wired = wired;
  auto& feeds = self->state.feeds;
  std::erase_if(feeds, [&](const auto& feed) {
    return std::ranges::count(wired->followers, feed->follower()) == 0;
  });
  for (const auto& follower : wired->followers)
    if (std::ranges::count(feeds, follower, &block_feed::follower) == 0)
      feeds.push_back(std::make_shared<block_feed>(self, follower));
}

caf::behavior behaviour(self_ptr self, node::context_ptr context) {
  self->state.context = std::move(context);
  node::prepare_for_wiring(self);
  return {
      [=](node::wired_atom, const node::wiring_ptr& wired) {
        rewire(self, wired);
        // The ledger can have runs from before a restart, and no block may come that would
        // start their merging.
        merge_later(self);
      },
      [=](const node::commit_ptr& commit) {
        auto& state = self->state;
        state.waiting.push_back(std::move(*commit));
        if (state.flush_due) return;
        state.flush_due = true;
        self->send(self, node::flush_atom::value); // after the commits in the mailbox
      },
      [=](node::flush_atom) { flush(self); },
      [=](merge_atom) { merge_runs(self); },
      [=](node::head_atom) {
        if (self->state.is_head_due) return;
        self->state.is_head_due = true;
        self->delayed_send(self, head_delay, store_head_atom::value);
      },
      [=](store_head_atom) { store_head(self->state); },
  };
}

} // namespace

caf::actor spawn_ledger_writer(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behaviour, std::move(context));
}

} // namespace tallymesh::ledger_writer
