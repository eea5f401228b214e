// The actor `audit`: writes the sums of the audit log, syncs and removes its files, and copies
// them to syslog. Requests do not wait for it.
#include "actors/audit/syslog.hpp"
#include "actors/gateway/actors/messages.hpp"
#include "actors/runtime/log.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

namespace {

using second_atom = caf::atom_constant<caf::atom("second")>;

struct audit_state {
  static inline const char* name = "audit";
  assembly_ptr parts;
  std::optional<audit::syslog_forwarder> syslog;
  std::int64_t minute = 0; ///< of the last flush, since 1970
  std::string problem;     ///< that was logged last

  void store(bool with_sums) {
    auto& log = *parts->api.node.audit;
    if (with_sums) log.flush();
    log.sync();
    auto new_problem = log.problem();
    if (const auto sent = syslog ? syslog->forward() : result<void>();
        !sent && new_problem.empty())
      new_problem = sent.error().context;
    if (new_problem != problem && !new_problem.empty()) spdlog::error("audit: {}", new_problem);
    problem = std::move(new_problem);
  }
  void tick() {
    const auto& node = parts->api.node;
    const auto now_ms = wall_clock_ms();
    const auto present_minute = now_ms / 60'000;
    const bool is_new_minute = present_minute != minute;
    minute = present_minute;
    // A file must be old both by our clock and by the time of the last block. Otherwise a clock
    // that is set far ahead would remove the whole log.
    if (is_new_minute)
      node.audit->remove_expired(std::min(now_ms, node.status().last_block_ms));
    // The sums are written once a minute. After a failed write, we try each second.
    store(is_new_minute || !node.audit->problem().empty());
  }
  ~audit_state() {
    if (parts) store(/*with_sums=*/true);
  }
};
value_map describe(const audit_state& state) {
  value_map out;
  put(out, "problem", state.problem);
  return out;
}

caf::behavior audit_behavior(introspector::inspected_actor<audit_state>* self,
                             assembly_ptr parts) {
  const auto& log = *parts->api.node.audit;
  if (!log.settings.syslog.empty()) self->state.syslog.emplace(log);
  self->state.parts = std::move(parts);
  node::prepare(self);
  self->delayed_send(self, std::chrono::seconds(1), second_atom::value);
  return {[self](second_atom) {
    self->state.tick();
    self->delayed_send(self, std::chrono::seconds(1), second_atom::value);
  }};
}

} // namespace

caf::actor spawn_audit(caf::actor_system& system, assembly_ptr parts) {
  return system.spawn<caf::detached>(audit_behavior, std::move(parts));
}

} // namespace tallymesh::gateway
