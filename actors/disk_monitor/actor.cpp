#include "actors/disk_monitor/actor.hpp"

#include "actors/machines/health/disk_trend.hpp"
#include "actors/runtime/log.hpp"
#include "messages/introspection/fields.hpp"
#include "storage/snapshot.hpp"

#include <fstream>
#include <sys/stat.h>

namespace tallymesh::disk_monitor {

namespace {

namespace fs = std::filesystem;
using introspection::disk_report;
using measure_atom = caf::atom_constant<caf::atom("measure")>;

constexpr std::chrono::seconds interval{2};

struct actor_state {
  static inline const char* name = "disk_monitor";
  node::context_ptr context;
  health::disk_trend trend;

  fs::path trend_file() const { return context->config.data_directory / "disk_trend"; }
};
value_map describe(const actor_state& state) {
  return introspection::to_map(state.context->reports.disk.get());
}

/// The space that the files directly in a directory use. It counts allocated blocks, because
/// the files of stores are sparse. It leaves out subdirectories, and so the copy of a rewrite.
std::int64_t bytes_in(const fs::path& directory) {
  constexpr std::int64_t block_bytes = 512;
  std::int64_t sum = 0;
  std::error_code failed;
  for (fs::directory_iterator at(directory, failed); !failed && at != end(at);
       at.increment(failed))
    if (struct stat file{}; ::stat(at->path().c_str(), &file) == 0)
      sum += file.st_blocks * block_bytes;
  return sum;
}

disk_report measure(const node::context& context) {
  const auto& directory = context.config.data_directory;
  disk_report out{directory.string()};
  std::error_code failed;
  if (const auto space = fs::space(directory, failed); !failed) {
    out.free_bytes = space.available;
    // Free blocks that only root may use count neither as free nor in the total.
    out.total_bytes = space.capacity - space.free + space.available;
  }
  out.ledger_bytes = bytes_in(directory / "ledger");
  out.batches_bytes = bytes_in(directory / "batches");
  out.votes_bytes = bytes_in(directory / "votes");
  out.archive_bytes = bytes_in(directory / "archive");
  out.audit_bytes = bytes_in(directory / "audit");
  if (std::int64_t at_ms = 0;
      std::ifstream(directory / storage::last_backup_name) >> at_ms && at_ms > 0)
    out.last_backup_ms = at_ms;
  return out;
}

void save_trend(const actor_state& state) {
  std::string text;
  for (const auto& [at_ms, used_bytes] : state.trend.samples)
    text += fmt::format("{} {}\n", at_ms, used_bytes);
  if (const auto saved = configs::replace_file(state.trend_file(), text); !saved)
    spdlog::warn("{}", saved.error().context);
}

void publish(actor_state& state) {
  auto disk = measure(*state.context);
  const auto now_ms = node::now().wall_ms;
  const auto used_bytes = disk.ledger_bytes + disk.batches_bytes + disk.votes_bytes
                          + disk.archive_bytes + disk.audit_bytes;
  const bool has_new_sample = state.trend.add(now_ms, used_bytes);
  if (has_new_sample && state.trend.samples.size() > 1) save_trend(state);
  disk.bytes_per_day = state.trend.bytes_per_day(now_ms, used_bytes);
  state.context->reports.disk.set(std::move(disk));
}

caf::behavior behavior(introspector::inspected_actor<actor_state>* self,
                       node::context_ptr context) {
  auto& state = self->state;
  state.context = std::move(context);
  node::prepare(self);
  std::ifstream saved(state.trend_file());
  for (std::int64_t at_ms = 0, used_bytes = 0;
       saved >> at_ms >> used_bytes && at_ms > 0 && used_bytes >= 0;)
    state.trend.samples[at_ms] = used_bytes;
  self->send(self, measure_atom::value);
  return {[self](measure_atom) {
    const auto began_us = node::processor_us();
    publish(self->state);
    // An archive of many years has many files, so measuring can take long. The pause grows with
    // it, so that it takes at most 1 % of a processor.
    self->delayed_send(
        self, interval + std::chrono::microseconds(100 * (node::processor_us() - began_us)),
        measure_atom::value);
  }};
}

} // namespace

caf::actor spawn_disk_monitor(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behavior, std::move(context));
}

} // namespace tallymesh::disk_monitor
