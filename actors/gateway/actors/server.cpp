// The actor `gateway`: owns the sockets, and passes requests to the dispatcher.
//
// It begins to listen with the first `wired_atom`, when the actors that serve requests exist.
// It is the first of the gateway's actors to stop, and does so in steps, so that a client whose
// operation is about to become final gets its receipt and not a closed socket:
// 1. At the exit message, it refuses new connections and requests, and has `subscriptions` end
//    all streams and polls.
// 2. After `drain_timeout`, `submissions` answers the clients that still wait.
// 3. After `last_writes` more, or as soon as no connection is left, it quits.
#include "actors/gateway/actors/io_actor.hpp"
#include "actors/gateway/actors/messages.hpp"
#include "actors/runtime/log.hpp"

namespace tallymesh::gateway {

namespace {

/// The supervisor takes an actor for hung only if it has messages and finishes none. A handler
/// of Asio that hangs is no message, so the actor sends itself one at intervals.
using probe_atom = caf::atom_constant<caf::atom("probe")>;
using close_atom = caf::atom_constant<caf::atom("close")>;

/// For writing the last responses.
constexpr std::chrono::milliseconds last_writes{500};
/// Hourly and daily work counts probes and has no timer of its own, because a pending timer
/// keeps the thread of an actor that has ended.
constexpr std::chrono::seconds probe_interval{30};
constexpr auto probes_an_hour = std::chrono::hours(1) / probe_interval;

struct server_state {
  static inline const char* name = "gateway";
  assembly_ptr parts;
  std::optional<http_front> front;
  std::function<void()> when_drained; ///< set while it waits for the last connections
  std::int64_t probes = 0;

  /// Tasks that this thread queues wake no worker by themselves; see `defers_waking`.
  void after_events() {
    for (auto& each : parts->pools)
      each.queue.wake();
    if (when_drained && front->connections() == 0) std::exchange(when_drained, nullptr)();
  }
  /// Closing the connections runs their handlers, which can queue tasks. So we wake the workers
  /// once more.
  ~server_state() {
    when_drained = nullptr;
    front.reset();
    if (parts) after_events();
  }
};
value_map describe(const server_state& state) {
  value_map out;
  put(out, "port", value(static_cast<std::int64_t>(state.front->bound_port())));
  put(out, "connections", value(static_cast<std::int64_t>(state.front->connections())));
  return out;
}
using server_actor = io_actor<server_state>;

/// Requests that wait for operations get some time to finish.
void begin_drain(server_actor* self) {
  auto& parts = *self->state.parts;
  if (parts.api.is_stopping.exchange(true)) return;
  self->state.front->stop_accepting();
  self->state.when_drained = [self] { self->send(self, close_atom::value); };
  self->send(parts.subscriptions.get(), release_atom::value);
  self->delayed_send(self, parts.settings.drain_timeout, release_atom::value);
}

void start_listening(server_actor* self) {
  auto& front = *self->state.front;
  const auto& settings = self->state.parts->settings;
  auto started = settings.before_listening();
  if (started) started = self->state.parts->sessions->passwords.load();
  if (started) started = front.start();
  if (!started) return self->quit(exit_reason_of(started.error()));
  spdlog::info("gateway: listening on {}:{}", settings.front.host, front.bound_port());
  settings.while_listening(front);
}

void probe(server_actor* self) {
  auto& state = self->state;
  const auto& settings = state.parts->settings;
  self->delayed_send(self, probe_interval, probe_atom::value);
  ++state.probes;
  if (state.probes % probes_an_hour != 0) return;
  if (settings.save_state)
    state.parts->api.run(workload::page, {}, callback<void>(), settings.save_state);
  state.after_events(); // wakes the worker
  if (state.probes % (24 * probes_an_hour) == 0) settings.while_listening(*state.front);
}

caf::behavior server_behavior(server_actor* self, assembly_ptr parts) {
  auto& state = self->state;
  state.parts = parts;
  node::prepare(self);
  defers_waking = true;
  // The flag outlives the actor, so it can still be set after a restart.
  parts->api.is_stopping = false;
  state.front.emplace(self->io(), parts->settings.front, front_hooks_of(*parts));
  self->send(self, probe_atom::value);
  self->set_exit_handler([self](const caf::exit_msg&) { begin_drain(self); });
  return {
      // We listen only now, because the actors that serve requests did not exist before. The
      // message comes again when other actors restart; then we have a port already.
      [self](node::wired_atom, const node::wiring_ptr&) {
        if (self->state.front->bound_port() == 0) start_listening(self);
      },
      [self](probe_atom) { probe(self); },
      [self](node::reload_atom) {
        if (const auto read = self->state.front->reload_certificates(); !read)
          spdlog::error("gateway: cannot reload the certificates: {}", read.error().context);
        self->state.parts->settings.while_listening(*self->state.front);
      },
      [self](release_atom) {
        self->send(self->state.parts->submissions.get(), release_atom::value);
        self->delayed_send(self, last_writes, close_atom::value);
      },
      [self](close_atom) {
        if (const auto& save = self->state.parts->settings.save_state) save();
        self->quit(caf::exit_reason::user_shutdown);
      },
  };
}

} // namespace

front_hooks front_hooks_of(assembly& parts) {
  return {[&parts](const request& head) { return parts.dispatcher.screen(head); },
          [&counts = parts.api.counters.responses](unsigned status) {
            if (status < counts.size()) counts[status].fetch_add(1, std::memory_order_relaxed);
          },
          [&parts](const std::string& account, const callback<std::size_t>& done,
                   std::function<std::size_t()> parse) {
            parts.api.run(workload::bulk, account, done,
                          [done, parse = std::move(parse)] { done(parse()); });
          }};
}

caf::actor spawn_server(caf::actor_system& system, assembly_ptr parts) {
  return system.spawn<caf::detached>(server_behavior, std::move(parts));
}

} // namespace tallymesh::gateway
