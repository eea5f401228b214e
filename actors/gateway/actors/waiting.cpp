// The actors `submissions` and `subscriptions`, at which clients wait for blocks.
//
// Their logic is in api/submissions.hpp and api/subscriptions.hpp. This file connects it with
// the mempool, consensus, stored blocks and the clock, and groups the operations of many
// clients into few messages.
#include "actors/gateway/actors/messages.hpp"
#include "actors/runtime/log.hpp"
#include "storage/ledger/ledger.hpp"

#include <numeric>

namespace tallymesh::gateway {

namespace {

using std::chrono::steady_clock;
using sample_atom = caf::atom_constant<caf::atom("sample")>;

std::int64_t in_ms(steady_clock::time_point time) {
  return std::chrono::ceil<std::chrono::milliseconds>(time.time_since_epoch()).count();
}

/// Call it after each message that can add a deadline.
void set_alarm(auto* self) {
  if (const auto deadline = self->state.waiting->next_deadline())
    self->state.alarm.set(self, in_ms(*deadline), in_ms(steady_clock::now()));
}

void expire(auto* self, std::int64_t alarm_ms) {
  const auto now = steady_clock::now();
  self->state.alarm.rang(self, alarm_ms, in_ms(now));
  // The alarm counts in whole milliseconds, so it can ring just before the deadline. We round
  // up, or we would set it again and again with a delay of 0.
  self->state.waiting->expire(std::chrono::ceil<std::chrono::milliseconds>(now));
  set_alarm(self);
}

/// The operations of several clients of one account, for one message to the mempool.
struct client_group {
  std::vector<waiting_client_ptr> clients;
  std::vector<operation> operations;
};

struct submissions_state {
  static inline const char* name = "submissions";
  assembly_ptr parts;
  caf::actor mempool;
  client_group outgoing;
  node::alarm alarm;
  std::optional<submissions> waiting;

  void publish() const {
    parts->api.counters.waiting_operations = waiting->waiting_operations();
  }
};
value_map describe(const submissions_state& state) {
  value_map out;
  put(out, "waiting_operations",
      value(static_cast<std::int64_t>(state.waiting->waiting_operations())));
  return out;
}
using submissions_actor = introspector::inspected_actor<submissions_state>;

void send_outgoing(submissions_actor* self) {
  auto group = std::exchange(self->state.outgoing, {});
  if (group.clients.empty()) return;
  auto sent = std::make_shared<node::submission>();
  sent->operations = std::move(group.operations);
  sent->is_ordered = group.clients.front()->is_ordered;
  sent->answer = [address = self->address(),
                  clients = std::move(group.clients)](const std::vector<admission>& verdicts) {
    if (const auto handle = caf::actor_cast<caf::actor>(address))
      caf::anon_send(handle, clients, verdicts);
  };
  self->send(self->state.mempool, std::move(sent));
}

/// Adds the operations to the group that goes to the mempool next. The first client of a group
/// queues a `flush_atom` behind the messages in the mailbox. So the clients that are already
/// there join the group, and nobody waits for a timer.
///
/// The mempool answers a message only when it has stored all of it. If two accounts shared a
/// message, one whose operations have to wait would delay the other. So a group has one
/// account.
void forward_to_mempool(submissions_actor* self, const waiting_client_ptr& client,
                        std::vector<operation> operations) {
  constexpr std::size_t max_group_operations = 256;
  auto& group = self->state.outgoing;
  if (client->is_ordered) { // alone, so that a refusal concerns no other client
    send_outgoing(self);
    group = {{client}, std::move(operations)};
    return send_outgoing(self);
  }
  if (!group.clients.empty()
      && (group.clients.front()->account != client->account
          || group.operations.size() + operations.size() > max_group_operations))
    send_outgoing(self);
  if (group.clients.empty()) {
    group.operations = std::move(operations);
    self->send(self, node::flush_atom::value);
  } else {
    std::ranges::move(operations, std::back_inserter(group.operations));
  }
  group.clients.push_back(client);
}

/// Records the last step of the load history. While the node is not ready, the step gets no
/// throughput: blocks that it executes to catch up are not the present load of the mesh.
void sample_load(submissions_actor* self) {
  auto& api = self->state.parts->api;
  const auto status = api.node.status();
  const auto& counts = status.operations_by_outcome;
  const auto executed = std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
  const auto now = steady_clock::now();
  api.load.record(now, status.ready ? std::optional(executed) : std::nullopt,
                  self->state.waiting->take_latencies());
}

void schedule_sample(submissions_actor* self) {
  const auto now = steady_clock::now();
  self->delayed_send(self, load_history::start_of_step(now) + load_history::step - now,
                     sample_atom::value);
}

caf::behavior submissions_behavior(submissions_actor* self, assembly_ptr parts) {
  auto& state = self->state;
  state.parts = parts;
  node::prepare_for_wiring(self);
  state.waiting.emplace(parts->api.node.ledger, parts->api.limits.submissions,
                        std::bind_front(forward_to_mempool, self));
  state.publish();
  schedule_sample(self);
  return {
      [self](sample_atom) {
        sample_load(self);
        schedule_sample(self);
      },
      [&state](node::wired_atom, const node::wiring_ptr& wired) {
        // A restarted mempool has lost the operations that it had not stored. Their clients get
        // "pending", and can send them again.
        const auto former = std::exchange(state.mempool, wired->core.mempool);
        if (former && former != state.mempool)
          state.waiting->expire(steady_clock::time_point::max());
        state.publish();
      },
      [self, &state](const waiting_client_ptr& client) {
        state.waiting->enter(client);
        set_alarm(self);
        state.publish();
      },
      [self](node::flush_atom) { send_outgoing(self); },
      [&state](const std::vector<waiting_client_ptr>& clients,
               const std::vector<admission>& all) {
        // The mempool answers for a whole group, in the order in which its clients joined.
        std::span verdicts = all;
        for (const auto& client : clients) {
          const auto count = client->forwarded.size();
          state.waiting->admitted(client, verdicts.first(count));
          verdicts = verdicts.subspan(count);
        }
        state.publish();
      },
      [&state](const node::execution_ptr& block) {
        state.waiting->executed(*block);
        state.publish();
      },
      [self, &state](node::alarm_atom, std::int64_t alarm_ms) {
        expire(self, alarm_ms);
        state.publish();
      },
      [&state](release_atom) { state.waiting->stop_waiting(); },
  };
}

struct subscriptions_state {
  static inline const char* name = "subscriptions";
  assembly_ptr parts;
  caf::actor consensus;
  node::alarm alarm;
  std::optional<subscriptions> waiting;
  contracts::contract_set_ptr rules; ///< after the last block

  /// Has a worker delete the credentials of parties that have moved. A move always changes the
  /// rules, so other blocks cost only a comparison of pointers.
  void follow_moves() {
    auto& api = parts->api;
    const auto in_force = api.node.rules();
    if (in_force == rules) return;
    rules = in_force;
    api.run(workload::login, "(moves)", callback<void>(), [&node = api.node] {
      if (const auto done = node.forget_moved_parties(); !done)
        spdlog::error("gateway: cannot delete the credentials of parties that have moved: {}",
                      done.error().context);
    });
  }
};
value_map describe(const subscriptions_state& state) {
  value_map out;
  put(out, "waiting_subscribers", value(static_cast<std::int64_t>(state.waiting->size())));
  return out;
}

caf::behavior subscriptions_behavior(introspector::inspected_actor<subscriptions_state>* self,
                                     assembly_ptr parts) {
  auto& state = self->state;
  state.parts = parts;
  node::prepare(self);
  state.waiting.emplace(
      parts->api.limits.subscriptions, parts->api.node.height(), [self](std::uint64_t round) {
        self->send(self->state.consensus, consensus::read_round_started{round});
      });
  const auto enter = [self, &state](auto& waiting) {
    state.waiting->enter(std::move(waiting));
    // `release_atom` comes only once, so whoever arrives after it is released here.
    if (state.parts->api.is_stopping) state.waiting->stop_waiting();
    set_alarm(self);
  };
  return {
      [&state](node::wired_atom, const node::wiring_ptr& wired) {
        const auto former = std::exchange(state.consensus, wired->core.consensus);
        if (former != state.consensus) state.waiting->repeat_round();
      },
      [enter](waiting_subscriber& subscriber) { enter(subscriber); },
      [enter](waiting_read& read) { enter(read); },
      [&state](consensus::read_round_ended ended) { state.waiting->round_ended(ended.round); },
      [&state](const node::execution_ptr& block) {
        // The block goes into the cache first, where the subscribers that we wake will look for
        // it.
        state.parts->api.events.executed(block);
        state.waiting->executed(*block);
        state.follow_moves();
      },
      [self](node::alarm_atom, std::int64_t alarm_ms) { expire(self, alarm_ms); },
      [&state](release_atom) { state.waiting->stop_waiting(); },
  };
}

} // namespace

caf::actor spawn_submissions(caf::actor_system& system, assembly_ptr parts) {
  auto handle = system.spawn<caf::detached>(submissions_behavior, parts);
  parts->submissions.set(handle.address());
  return handle;
}

caf::actor spawn_subscriptions(caf::actor_system& system, assembly_ptr parts) {
  auto handle = system.spawn<caf::detached>(subscriptions_behavior, parts);
  parts->subscriptions.set(handle.address());
  return handle;
}

} // namespace tallymesh::gateway
