#include "tools/sync/commands/origin.hpp"

#include "tools/sync/commands/status.hpp"

#include <thread>

namespace tallymesh::tally::sync {

namespace {

/// A process reports every two seconds, unless it is very busy.
constexpr std::int64_t max_report_age_ms = 15'000;
/// Silence is no event, so `claim` polls. It ends when the other process reports again, or when
/// its report is too old.
constexpr std::chrono::milliseconds report_poll_interval{200};

} // namespace

result<origin_check> origin_check::open(const settings& file, local_database& local,
                                        client::connection& node) {
  origin_check check(file, local, node);
  TALLYMESH_TRY(const auto state, local.state());
  // The position on the chain names the cluster of Kafka.
  TALLYMESH_TRY(check.here_, file.kafka ? database_identity{"Kafka", "Kafka", {}}
                                        : local.sql().identity(local.session()));
  // "localhost" is another server on each host.
  check.here_.location = derived_name(
      check.here_.location + " " + (file.kafka ? "" : file.connection) + " " + host_name());
  if (state.is_set_up()) check.instance_ = "i" + state.instance;
  check.is_known_copy_ = state.is_copy;
  check.recorded_ = state.identity;
  return check;
}

result<origin_check::last_report> origin_check::ask_node() const {
  TALLYMESH_TRY(const auto reports, node_->syncs());
  last_report newest;
  for (const auto& report : reports) {
    const auto age_ms = report.age_ms;
    // Only the account's own reports have a problem. Any other account could claim our
    // instance.
    if (!report.problem || report.instance != instance_ || instance_.empty()
        || (newest.sender && newest.age_ms < age_ms))
      continue;
    const bool has_ended =
        age_ms > max_report_age_ms || report.state == name_of(process_state::stopped);
    newest = {last_sender{report.location, has_ended ? last_sender::activity::ended
                                                     : last_sender::activity::recent},
              age_ms};
  }
  return newest;
}

error origin_check::copy_error() const {
  const auto why = recorded_ && recorded_->name != here_.name
                       ? "this database is a copy of " + recorded_->name
                   : recorded_ && recorded_->location == here_.location && !is_known_copy_
                       ? std::string("a copy of this database has run since this one did")
                       : std::string("this database is a copy, or runs beside one");
  return make_error(errc::bad_config, why
                                          + ", so it sends nothing; if it is the real one, "
                                            "stop the other, and run `tally sync promote "
                                          + file_->path + "`");
}

result<void> origin_check::mark_as_copy() {
  TALLYMESH_CHECK(local_->set_state({{state_key::is_copy, "yes"}}));
  return copy_error();
}

result<void> origin_check::look() const {
  if (!recorded_) return {};
  TALLYMESH_TRY(const auto last, ask_node());
  if (is_known_copy_ || origin_of(*recorded_, here_, last.sender) == origin::copy)
    return copy_error();
  return {};
}

result<void> origin_check::claim(const std::function<bool()>& is_stopping) {
  if (is_known_copy_) return copy_error();
  for (std::int64_t earlier_age_ms = 0; recorded_;) {
    TALLYMESH_TRY(auto last, ask_node());
    if (last.sender && last.sender->state == last_sender::activity::recent
        && last.age_ms < earlier_age_ms)
      last.sender->state = last_sender::activity::running;
    earlier_age_ms = last.age_ms;
    const auto found = origin_of(*recorded_, here_, last.sender);
    // It must not take over later, when the other one has stopped.
    if (found == origin::copy)
      return last.sender && recorded_->name == here_.name ? mark_as_copy() : copy_error();
    if (found != origin::undecided) break;
    if (is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    std::this_thread::sleep_for(report_poll_interval);
  }
  return instance_.empty() || recorded_ == here_ ? result<void>() : record();
}

result<void> origin_check::watch() {
  TALLYMESH_TRY(const auto last, ask_node());
  if (!last.sender || last.sender->state == last_sender::activity::ended) return {};
  return origin_of(here_, here_, last.sender) == origin::copy ? mark_as_copy() : result<void>();
}

result<void> origin_check::promote() {
  if (instance_.empty())
    return make_error(errc::not_found,
                      "this database is not set up; run `tally sync run " + file_->path + "`");
  TALLYMESH_TRY(const auto last, ask_node());
  if (last.sender && last.sender->location != here_.location
      && last.sender->state != last_sender::activity::ended)
    return make_error(errc::conflict,
                      "the process of the other database has reported "
                          + duration_text(std::chrono::milliseconds(last.age_ms))
                          + " ago; stop it first");
  TALLYMESH_CHECK(record());
  return local_->set_state({{state_key::is_copy, ""}});
}

/// The node first, or the next start would take its last report for that of a rival.
result<void> origin_check::record() {
  auto report = report_of({}, process_state::stopped, "", 0);
  add_identity(report);
  TALLYMESH_CHECK(node_->report_sync(file_->name, report));
  TALLYMESH_CHECK(local_->ours().transaction([&] {
    return local_->set_state({{state_key::identity_name, here_.name},
                              {state_key::identity_lineage, here_.lineage},
                              {state_key::identity_location, here_.location}});
  }));
  recorded_ = here_;
  return {};
}

void origin_check::add_identity(api::sync_report& report) const {
  report.instance = instance_;
  report.location = here_.location;
}

} // namespace tallymesh::tally::sync
