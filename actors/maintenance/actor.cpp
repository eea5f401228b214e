#include "actors/maintenance/actor.hpp"

#include "actors/runtime/log.hpp"
#include "actors/runtime/messaging/background.hpp"
#include <algorithm>

namespace tallymesh::maintenance {

/// The mempool's answer to operations that the maintenance actor submitted.
struct admission_answer {
  std::vector<operation_id> ids;
  std::vector<mempool::admission> verdicts;
};
using answer_ptr = std::shared_ptr<const admission_answer>;

} // namespace tallymesh::maintenance

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::maintenance::answer_ptr)

namespace tallymesh::maintenance {

namespace {

using answered_atom = caf::atom_constant<caf::atom("answered")>;
using continue_atom = caf::atom_constant<caf::atom("continue")>;
using poll_atom = caf::atom_constant<caf::atom("poll")>;
using rested_atom = caf::atom_constant<caf::atom("rested")>;

/// The most operations that one task returns in one pass.
constexpr std::size_t max_pending_per_run = 256;

/// Pause before the maintenance actor checks again whether the node has caught up.
constexpr std::int64_t behind_retry_ms = 200;
constexpr std::int64_t archive_retry_ms = 1000;

struct actor_state {
  static inline const char* name = "maintenance";
  node::context_ptr context;
  node::wiring_ptr wired;
  std::optional<class machine> machine;
  std::vector<task> tasks;
  std::vector<bool> due;     ///< for each task, whether it must be checked
  std::vector<bool> resting; ///< for each task, see task::rests
  node::alarm alarm;
  std::optional<contracts::node_role>
      acts_as;             ///< at the last check; none: it submitted nothing
  block_height height = 0; ///< of the last block that it got
  bool flush_due = false;
  bool continue_due = false; ///< a task is unfinished, and the maintenance actor rests
};
value_map describe(const actor_state& state) {
  value_map out;
  put(out, "tasks", value(static_cast<std::int64_t>(state.tasks.size())));
  put(out, "due",
      value(static_cast<std::int64_t>(std::count(state.due.begin(), state.due.end(), true))));
  return out;
}
using self_ptr = introspector::inspected_actor<actor_state>*;

settings machine_settings(const node::context& context) {
  settings configuration;
  configuration.chain = context.genesis().chain;
  configuration.self = context.self();
  configuration.account = node_account;
  return configuration;
}

/// Schedules a pass. It is queued behind the waiting messages, so that it covers many blocks.
void run_tasks_soon(self_ptr self) {
  auto& state = self->state;
  if (state.flush_due) return;
  state.flush_due = true;
  self->send(self, node::flush_atom::value);
}

/// The receipt of an operation of this node; none if it was not executed.
std::optional<receipt> fate_of(const node::context& context, const operation_id& id) {
  const account_id self{node_account, context.self()};
  const auto executed = context.ledger->receipts.executed(self, std::span(&id, 1));
  if (!executed) node::end_process(executed.error(), "ledger");
  if (!executed->front()) return std::nullopt;
  auto found = context.ledger->receipts.find(id, self);
  // The receipt is in the archive, which does not answer. We treat the operation as not
  // executed. That is safe: it is sent again, and the executor skips it.
  if (!found && storage::is_archived(found.error())) return std::nullopt;
  if (!found) node::end_process(found.error(), "ledger");
  return std::move(*found);
}

/// The mempool answers on its own thread, possibly after this actor has ended.
void submit(self_ptr self, std::vector<operation> operations) {
  if (operations.empty()) return;
  std::vector<operation_id> ids;
  for (const auto& each : operations)
    ids.push_back(each.id);
  auto submission = std::make_shared<node::submission>();
  submission->operations = std::move(operations);
  submission->answer = [to = caf::actor_cast<caf::actor>(self),
                        ids = std::move(ids)](const std::vector<mempool::admission>& verdicts) {
    caf::anon_send(to, answered_atom::value,
                   std::make_shared<const admission_answer>(admission_answer{ids, verdicts}));
  };
  self->send(self->state.wired->core.mempool, node::submission_ptr(std::move(submission)));
}

void set_alarm(self_ptr self) {
  auto& state = self->state;
  const auto now = node::now();
  constexpr std::int64_t min_delay_ms = 100;
  std::optional<std::int64_t> next;
  if (const auto at = state.machine->next_run_ms())
    next = now.monotonic_ms + std::max<std::int64_t>(*at - now.wall_ms, min_delay_ms);
  for (const auto& each : state.tasks)
    if (const auto at_ms = each.resume_at_ms()) next = std::min(next.value_or(*at_ms), *at_ms);
  if (next) state.alarm.set(self, *next, now.monotonic_ms);
}

void continue_after(self_ptr self, std::int64_t pause_ms) {
  if (self->state.continue_due) return;
  self->state.continue_due = true;
  self->delayed_send(self, std::chrono::milliseconds(pause_ms), continue_atom::value);
}

bool is_behind(const node::context& context) {
  const auto epoch = context.epoch();
  return context.registry.current().consensus.catching_up
         || epoch->newest.epoch > epoch->members.epoch;
}

/// None if the tables do not have this node with its link key, or it has retired.
std::optional<contracts::mesh_facts::party> own_entry(const node::context& context) {
  const auto rules = context.in_force.current();
  const auto& all = rules->mesh().parties;
  if (context.self() >= all.size()) return std::nullopt;
  const auto& local_member = all[context.self()];
  if (local_member.role == contracts::node_role::retired
      || local_member.link_key != context.link_key.public_part())
    return std::nullopt;
  return local_member;
}

void continue_unfinished(self_ptr self) {
  auto& state = self->state;
  state.continue_due = false;
  for (std::size_t i = 0; i < state.tasks.size(); ++i)
    if (state.tasks[i].is_unfinished()) state.due[i] = true;
  run_tasks_soon(self);
}

void poll(self_ptr self) {
  auto& state = self->state;
  for (std::size_t i = 0; i < state.tasks.size(); ++i)
    if (state.tasks[i].is_polled) state.due[i] = true;
  if (state.wired) run_tasks_soon(self);
  self->delayed_send(self, std::chrono::seconds(1), poll_atom::value);
}

/// Keeps a task from running for as long as it has just worked, and `more_ms` longer.
void rest(self_ptr self, std::uint32_t task_index, std::int64_t began_ms,
          std::int64_t more_ms = 1) {
  const std::chrono::milliseconds pause(node::now().monotonic_ms - began_ms + more_ms);
  self->state.resting[task_index] = true;
  self->delayed_send(self, pause, rested_atom::value, task_index);
}

void end_rest(self_ptr self, std::uint32_t task_index) {
  auto& state = self->state;
  state.resting[task_index] = false;
  if (state.tasks[task_index].is_unfinished()) state.due[task_index] = true;
  if (state.due[task_index]) run_tasks_soon(self);
}

/// One pass: runs the tasks that are due, and submits their operations. A task that fails
/// because of the archive is tried again later. Any other error ends the process.
void run_due_tasks(self_ptr self) {
  auto& state = self->state;
  state.flush_due = false;
  const auto& context = *state.context;
  const auto began_ms = node::now().monotonic_ms;
  auto local_member = own_entry(context);
  // Without `local_member`, the node submits nothing, and only tasks with local work run.
  if (local_member
      && is_behind(context)) { // old tables would cause operations that are no longer due
    local_member.reset();
    continue_after(self, behind_retry_ms);
  }
  const auto role = local_member ? std::optional(local_member->role) : std::nullopt;
  // Tasks that were skipped in the former role may have operations in the new one.
  if (state.acts_as != role) {
    state.acts_as = role;
    state.due.assign(state.due.size(), true);
  }
  // Only a pass that runs every task can tell which operations no task wants any more.
  const bool all_tasks_run =
      std::find(state.due.begin(), state.due.end(), false) == state.due.end()
      && std::ranges::count(state.resting, true) == 0;
  for (std::size_t i = 0; i < state.tasks.size(); ++i) {
    if (!state.due[i] || state.resting[i]) continue;
    state.due[i] = false;
    const bool submits = local_member && state.tasks[i].is_for(*local_member);
    if (!submits && !state.tasks[i].has_local_work) continue;
    const auto task_began_ms = node::now().monotonic_ms;
    const auto pending = state.tasks[i].run(context, submits ? max_pending_per_run : 0);
    if (!pending && storage::is_archived(pending.error())) {
      state.due[i] = true;
      rest(self, static_cast<std::uint32_t>(i), task_began_ms, archive_retry_ms);
      continue;
    }
    if (state.tasks[i].rests) rest(self, static_cast<std::uint32_t>(i), task_began_ms);
    if (!pending) node::end_process(pending.error(), state.tasks[i].name);
    submit(self, state.machine->take(
                     *pending, [&](const operation_id& id) { return fate_of(context, id); },
                     node::now().wall_ms));
  }
  if (all_tasks_run) state.machine->forget_stale(node::now().wall_ms);
  for (const auto& [action, why] : state.machine->take_given_up())
    spdlog::error("this node's own operation for {} was refused: {}", action,
                  describe(why.result));
  set_alarm(self);
  // Rests as long as it has worked, so that a long task takes at most half a core.
  if (local_member && std::ranges::any_of(state.tasks, [](const task& x) {
        return !x.rests && x.is_unfinished();
      }))
    continue_after(self, node::now().monotonic_ms - began_ms + 1);
}

/// Marks the tasks to which a stored block gives work. The ledger writer skips blocks while
/// this actor is busy (block_feed.hpp). After such a gap any table may have changed, so all are
/// due.
void learn(self_ptr self, const execution& block) {
  auto& state = self->state;
  const bool has_gap = state.height + 1 != block.height;
  state.height = block.height;
  if (has_gap)
    state.machine->missed_blocks(
        [&](const operation_id& id) { return fate_of(*state.context, id); });
  const bool has_refusal = state.machine->executed(block);
  bool is_any_due = has_refusal || has_gap;
  if (is_any_due) state.due.assign(state.due.size(), true);
  const auto has_changed = [&](const std::string& table) {
    return std::ranges::any_of(block.changes,
                               [&](const change& each) { return each.table == table; });
  };
  for (std::size_t i = 0; i < state.tasks.size(); ++i) {
    if (!has_gap && std::ranges::none_of(state.tasks[i].tables, has_changed)
        && !state.tasks[i].has_work_in(block))
      continue;
    state.tasks[i].on_change();
    state.due[i] = true;
    is_any_due = true;
  }
  if (is_any_due) run_tasks_soon(self);
}

void pass_on(self_ptr self, const background::event& happened) {
  auto& state = self->state;
  for (std::size_t i = 0; i < state.tasks.size(); ++i) {
    if (!state.tasks[i].receive) continue;
    state.tasks[i].receive(happened);
    state.due[i] = true;
  }
  run_tasks_soon(self);
}

caf::behavior behaviour(self_ptr self, node::context_ptr context) {
  auto& state = self->state;
  state.context = std::move(context);
  state.machine.emplace(machine_settings(*state.context));
  state.tasks = tasks_of(*state.context);
  state.due.assign(state.tasks.size(), true);
  state.resting.assign(state.tasks.size(), false);
  node::prepare_for_wiring(self);
  storage::allow_archive_reads();
  poll(self);
  return {
      [=](node::wired_atom, const node::wiring_ptr& wired) {
        self->state.wired = wired;
        pass_on(self, background::actors_restarted{});
      },
      [=](const node::execution_ptr& x) { learn(self, *x); },
      [=](answered_atom, const answer_ptr& answer) {
        self->state.machine->answered(answer->ids, answer->verdicts, node::now().wall_ms);
        set_alarm(self);
      },
      [=](node::alarm_atom, std::int64_t at_ms) {
        auto& now_state = self->state;
        if (!now_state.alarm.rang(self, at_ms, node::now().monotonic_ms)) return;
        // The alarm does not say for which task or operation it was set, so all tasks run.
        now_state.due.assign(now_state.tasks.size(), true);
        run_tasks_soon(self);
      },
      [=](node::epoch_atom) { // a new epoch has begun, or the vote key is lost
        self->state.due.assign(self->state.due.size(), true);
        run_tasks_soon(self);
      },
      [=](const background::archive_changed& archive) { pass_on(self, archive); },
      [=](node::tokens_atom) {
        self->state.due.assign(self->state.due.size(), true);
        if (self->state.wired) run_tasks_soon(self);
      },
      [=](node::flush_atom) { run_due_tasks(self); },
      [=](continue_atom) { continue_unfinished(self); },
      [=](poll_atom) { poll(self); },
      [=](rested_atom, std::uint32_t task_index) { end_rest(self, task_index); },
  };
}

} // namespace

caf::actor spawn_maintenance(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behaviour, std::move(context));
}

} // namespace tallymesh::maintenance
