#include "actors/gateway/backend/comparison_registry.hpp"

#include "actors/runtime/log.hpp"
#include "configs/document.hpp"
#include "contracts/access/principal.hpp"
#include "messages/api/json.hpp"
#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

/// An ad hoc comparison is named "contract.table". The name of a recorded one has no dot.
static bool is_ad_hoc(const api::comparison& last) {
  return last.name.find('.') != std::string::npos;
}

/// Forgets the oldest comparison of a full group; the list is in the order of recording. One
/// with the result "equal" goes first, so that new comparisons cannot push a difference out of
/// sight.
static void make_room(std::vector<api::comparison>& all,
                      const std::function<bool(const api::comparison&)>& is_in_group,
                      std::ptrdiff_t max_size) {
  if (std::ranges::count_if(all, is_in_group) < max_size) return;
  const auto equal = std::ranges::find_if(all, [&](const api::comparison& last) {
    return is_in_group(last) && last.result == "equal";
  });
  all.erase(equal != all.end() ? equal : std::ranges::find_if(all, is_in_group));
}

static std::int64_t time_ago_ms(std::chrono::days age) {
  return wall_clock_ms() - std::chrono::milliseconds(age).count();
}

comparison_registry::comparison_registry(std::filesystem::path file) : file_(std::move(file)) {
  constexpr std::size_t max_file_bytes =
      2 * (max_of_node + max_with_hosted) * api::comparison::max_bytes;
  const auto load = [&]() -> result<void> {
    TALLYMESH_TRY(const auto text, configs::read_bounded(file_, max_file_bytes));
    TALLYMESH_TRY(all_, api::parse<list>(text));
    return {};
  };
  if (const auto loaded = load(); !loaded && loaded.error().code != errc::not_found)
    spdlog::error("gateway: the results in {} are lost, so run the comparisons again: {}",
                  file_.string(), loaded.error().context);
}

result<void> comparison_registry::record(api::comparison finished, bool is_hosted) {
  return change([&](list& next) -> result<void> {
    std::erase_if(next, [&](const api::comparison& earlier) {
      return earlier.account == finished.account && earlier.name == finished.name;
    });
    auto recorded = next;
    std::erase_if(recorded, is_ad_hoc);
    const auto of_party = std::ranges::count_if(recorded, [&](const api::comparison& other) {
      return contracts::party_of(other.account) == contracts::party_of(finished.account);
    });
    const auto of_account =
        std::ranges::count(recorded, finished.account, &api::comparison::account);
    const auto max_of_party = is_hosted ? max_per_account : max_of_node;
    const bool is_total_reached = is_hosted && recorded.size() >= max_with_hosted;
    if (of_account >= max_per_account || of_party >= max_of_party || is_total_reached)
      return make_error(errc::too_large, "an account or a hosted party can record 32 "
                                         "comparisons, and a node keeps 256 of its own; remove "
                                         "one with DELETE /v1/comparisons/NAME");
    next.push_back(std::move(finished));
    return {};
  });
}

result<void> comparison_registry::note_ad_hoc(const std::string& account,
                                              const std::string& table,
                                              std::uint64_t differences) {
  const auto is_of_party = [&](const api::comparison& other) {
    return is_ad_hoc(other)
           && contracts::party_of(other.account) == contracts::party_of(account);
  };
  return change([&](list& next) {
    std::erase_if(next, [&](const api::comparison& earlier) {
      return is_of_party(earlier) && earlier.table == table;
    });
    make_room(next, is_of_party, max_ad_hoc_of_party);
    make_room(next, is_ad_hoc, max_ad_hoc);
    const api::comparison_report found{.table = table,
                                       .result = differences == 0 ? "equal" : "different",
                                       .differences = differences};
    next.push_back({found, table, account, wall_clock_ms()});
    return result<void>();
  });
}

result<void> comparison_registry::remove(const std::string& name, const std::string& owner) {
  return change([&](list& next) {
    std::erase_if(next, [&](const api::comparison& last) {
      return last.name == name
             && (owner.starts_with('@') ? last.account.ends_with(owner)
                                        : last.account == owner);
    });
    return result<void>();
  });
}

result<void> comparison_registry::change(const std::function<result<void>(list&)>& edit) {
  // With the steady clock this would be pthread_mutex_clocklock, which ThreadSanitizer misses.
  const std::unique_lock writer(writing_,
                                std::chrono::system_clock::now() + std::chrono::seconds(1));
  if (!writer)
    return make_error(errc::overloaded, "another comparison is being recorded; try again");
  auto next = recent();
  TALLYMESH_CHECK(edit(next));
  auto stored = next;
  for (auto& last : stored)
    last.failure.clear(); // it can quote values, and no erasure reaches this file
  if (!file_.empty()) TALLYMESH_CHECK(configs::replace_file(file_, api::to_json(stored)));
  const std::lock_guard guard(lock_);
  all_ = std::move(next);
  return {};
}

comparison_registry::list comparison_registry::recent() const {
  const auto recorded_ms = time_ago_ms(lifetime), ad_hoc_ms = time_ago_ms(valid_for);
  list unexpired;
  const std::lock_guard guard(lock_);
  std::ranges::copy_if(all_, std::back_inserter(unexpired), [&](const api::comparison& last) {
    return last.started_ms > (is_ad_hoc(last) ? ad_hoc_ms : recorded_ms);
  });
  return unexpired;
}

std::vector<api::comparison> comparison_registry::all() const {
  auto recorded = recent();
  std::erase_if(recorded, is_ad_hoc);
  return recorded;
}

std::vector<contracts::copy_reports::report> comparison_registry::reports() const {
  namespace copy_reports = contracts::copy_reports;
  using copy_reports::cause;
  // Two accounts of a party can use the same name. One must not hide what the other has found.
  std::map<copy_reports::copy_id, copy_reports::report> worst;
  for (const auto& last : recent()) {
    copy_reports::table_report table{.table = last.table, .compared_ms = last.started_ms};
    if (last.result == "different")
      table.worsen(cause::rows_differ, last.started_ms,
                   copy_reports::bounded(last.differences));
    if (last.result == "failed") {
      table.worsen(cause::comparison_failed, last.started_ms);
      table.compared_ms = 0;
    }
    if (last.started_ms <= time_ago_ms(valid_for))
      table.worsen(cause::comparison_old, last.started_ms);
    const copy_reports::copy_id id{std::string(contracts::party_of(last.account)),
                                   is_ad_hoc(last) ? copy_reports::source::ad_hoc
                                                   : copy_reports::source::recorded,
                                   last.name};
    if (worst.contains(id) && is_worse(worst[id].tables.front().why, table.why)) continue;
    worst[id] = {
        .id = id, .account = last.account.substr(0, last.account.find('@')), .tables = {table}};
  }
  std::vector<copy_reports::report> all_reports;
  for (auto& [id, report] : worst)
    all_reports.push_back(std::move(report));
  return all_reports;
}

} // namespace tallymesh::gateway
