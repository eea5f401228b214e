#include "actors/gateway/backend/sync_memory.hpp"

#include "configs/document.hpp"
#include "messages/api/json.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

namespace {

struct stored_sync {
  std::string account, name, hosted_party, state, instance, location;
  std::int64_t reported_ms = 0;
  std::uint64_t refused = 0, conflicts = 0, rejected = 0, unverified = 0;
  std::optional<std::uint64_t> applied_height;
};
BOOST_DESCRIBE_STRUCT(stored_sync, (),
                      (account, name, hosted_party, state, instance, location, reported_ms,
                       refused, conflicts, rejected, unverified, applied_height))

/// The parts of a report that must be right after a restart. If they change, the file is
/// written at once. The other parts can be a minute old.
std::string summary_of(const node::sync_state& sync) {
  return (sync.state == "stopped" ? "stopped " : "started ") + sync.instance + " "
         + sync.location;
}

} // namespace

sync_memory::sync_memory(std::filesystem::path file,
                         std::shared_ptr<node::sync_registry> registry)
    : file_(std::move(file)), registry_(std::move(registry)) {
  using namespace std::chrono;
  constexpr std::size_t max_file_bytes = 4 << 20;
  // We do not know whether the process still runs, so its report must be old enough for
  // sync_state::is_silent, whatever the file and the clock say.
  constexpr milliseconds min_age = seconds(61), max_age = days(3650);
  if (!registry_->all().empty()) return; // only the gateway has restarted
  const auto text = configs::read_bounded(file_, max_file_bytes);
  const auto stored = text ? api::parse<std::vector<stored_sync>>(*text) : text.error();
  for (const auto& each : stored ? *stored : std::vector<stored_sync>()) {
    const auto age =
        std::clamp(milliseconds(wall_clock_ms() - each.reported_ms), min_age, max_age);
    node::sync_state sync{.name = each.name,
                          .account = each.account,
                          .state = each.state,
                          .refused = each.refused,
                          .conflicts = each.conflicts,
                          .rejected = each.rejected,
                          .unverified = each.unverified,
                          .instance = each.instance,
                          .location = each.location,
                          .reported = steady_clock::now() - age,
                          .hosted_party = each.hosted_party,
                          .applied_height = each.applied_height};
    TALLYMESH_INVARIANT(sync.is_silent());
    std::ignore = registry_->set(std::move(sync));
  }
}

bool sync_memory::is_due(const node::sync_state& report) {
  if (file_.empty()) return false;
  const std::lock_guard guard(lock_);
  const auto known = saved_.find({report.account, report.name});
  return known == saved_.end() || known->second != summary_of(report)
         || std::chrono::steady_clock::now() - saved_at_ > std::chrono::minutes(1);
}

result<void> sync_memory::save() {
  if (file_.empty()) return {};
  // With the steady clock this would be pthread_mutex_clocklock, which ThreadSanitizer misses.
  const std::unique_lock writer(writing_,
                                std::chrono::system_clock::now() + std::chrono::seconds(1));
  if (!writer) return make_error(errc::overloaded, "another report is being saved; try again");
  std::vector<stored_sync> stored;
  decltype(saved_) summaries;
  for (const auto& sync : registry_->all()) {
    stored.push_back({sync.account, sync.name, sync.hosted_party, sync.state, sync.instance,
                      sync.location, wall_clock_ms() - sync.age().count(), sync.refused,
                      sync.conflicts, sync.rejected, sync.unverified, sync.applied_height});
    summaries[{sync.account, sync.name}] = summary_of(sync);
  }
  const auto written = configs::replace_file(file_, api::to_json(stored));
  const std::lock_guard guard(lock_);
  // After a failure we forget what was saved, so that the next report of any process is due.
  saved_ = written ? std::move(summaries) : decltype(saved_)();
  saved_at_ = std::chrono::steady_clock::now();
  return written;
}

} // namespace tallymesh::gateway
