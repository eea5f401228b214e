#include "storage/archive/archiver.hpp"

#include "actors/archive/actors.hpp"
#include "actors/runtime/log.hpp"
#include "messages/introspection/fields.hpp"

namespace tallymesh::archiving {

namespace {

using work_atom = caf::atom_constant<caf::atom("work")>;

constexpr std::int64_t idle_pause_ms = 1000, max_pause_ms = 30'000;
/// After a failure, it rests so many times as long as it has tried.
constexpr std::int64_t failure_pause_factor = 10;

struct archiver_state {
  static inline const char* name = "archiver";
  node::context_ptr context;
  std::optional<storage::archiver> archiver;

  archiver_state() = default;
  archiver_state(const archiver_state&) = delete;
  archiver_state& operator=(const archiver_state&) = delete;
  ~archiver_state() { // fetched blocks would fill the stores
    auto report = context->archive.get();
    report.fetch_from = 0;
    context->archive.set(std::move(report));
  }
};
value_map describe(const archiver_state& state) {
  return introspection::to_map(state.context->archive.get());
}

void publish(node::context& context, const storage::archive_status& now) {
  const auto before = context.archive.get();
  if (now.problem.empty() != before.problem.empty())
    now.problem.empty() ? spdlog::info("archive: it works again")
                        : spdlog::error("archive: {}", now.problem);
  if (!now.first_damaged.empty() && now.first_damaged != before.first_damaged)
    spdlog::error("archive: {} is damaged or missing; see `why`", now.first_damaged);
  if (now.damaged < static_cast<std::uint64_t>(before.damaged)) {
    spdlog::info("archive: a segment is repaired");
    caf::anon_send(context.children.find("maintenance"), node::archive_atom::value);
  }
  if (now.missing_blocks == 0 && before.missing_blocks > 0)
    spdlog::info("archive: this node has the whole history now");
  const auto number = [](std::uint64_t amount) { return static_cast<std::int64_t>(amount); };
  context.archive.set({number(now.height), number(now.segments), number(now.size_bytes),
                       number(now.damaged), now.first_damaged, now.problem,
                       number(now.missing_blocks), number(now.fetch_from)});
}

/// Returns the pause.
std::chrono::milliseconds work(archiver_state& state) {
  const auto began = node::now();
  const bool has_worked = state.archiver->work(began.wall_ms);
  const auto status = state.archiver->status();
  publish(*state.context, status);
  auto pause_ms = node::now().monotonic_ms - began.monotonic_ms;
  if (!status.problem.empty()) pause_ms *= failure_pause_factor;
  return std::chrono::milliseconds(
      std::clamp<std::int64_t>(pause_ms, has_worked ? 1 : idle_pause_ms, max_pause_ms));
}

caf::behavior archiver_behavior(introspector::inspected_actor<archiver_state>* self,
                                node::context_ptr context) {
  self->state.context = context;
  node::prepare(self);
  storage::allow_archive_reads();
  const auto& config = context->config.archive;
  self->state.archiver.emplace(*context->ledger, *context->batches,
                               storage::archive_settings{std::chrono::days(config.live_days),
                                                         config.segment_bytes, kept_table});
  self->send(self, work_atom::value);
  return {[self](work_atom) { self->delayed_send(self, work(self->state), work_atom::value); }};
}

} // namespace

caf::actor spawn_archiver(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(archiver_behavior, std::move(context));
}

} // namespace tallymesh::archiving
