// The actor `webhooks`: sends events to other programs, and never waits for one of them.
#include "actors/gateway/actors/io_actor.hpp"
#include "actors/gateway/actors/messages.hpp"

namespace tallymesh::gateway {

namespace {

struct webhooks_state {
  static inline const char* name = "webhooks";
  assembly_ptr parts;
  std::optional<webhooks> hooks;

  void after_events() const { parts->api.counters.set_webhooks(hooks->counts()); }
};
value_map describe(const webhooks_state& state) {
  value_map out;
  put(out, "webhooks", value(static_cast<std::int64_t>(state.hooks->counts().size())));
  return out;
}

caf::behavior webhooks_behavior(io_actor<webhooks_state>* self, assembly_ptr parts) {
  auto& state = self->state;
  state.parts = parts;
  node::prepare(self);
  // One thread serves all webhooks, so it must not wait for a remote archive. A worker reads
  // such events instead.
  storage::allow_archive_reads(storage::archive_access::local);
  state.hooks.emplace(parts->api, parts->settings.webhooks, self->io());
  if (const auto started = state.hooks->start(); !started) {
    self->quit(exit_reason_of(started.error()));
    return {};
  }
  return {
      [&state](const node::execution_ptr&) { state.hooks->wake(); },
      [&state](const webhook_request& request) { state.hooks->handle(request); },
  };
}

} // namespace

caf::actor spawn_webhooks(caf::actor_system& system, assembly_ptr parts) {
  auto handle = system.spawn<caf::detached>(webhooks_behavior, parts);
  parts->webhooks.set(handle.address());
  return handle;
}

} // namespace tallymesh::gateway
