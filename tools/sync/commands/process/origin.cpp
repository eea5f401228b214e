#include "tools/sync/commands/process/origin.hpp"

#include "tools/sync/commands/process/supervision.hpp"
#include "tools/sync/commands/status/status.hpp"

#include <thread>

namespace tallymesh::tally::sync {

namespace {

/// Silence is no event, so `claim` polls. It ends when the other process reports again, or when
/// its report is too old.
constexpr std::chrono::milliseconds report_poll_interval{200};

} // namespace

result<origin_check> origin_check::open(const settings& file, local_database& local,
                                        client::connection& node) {
  origin_check check(file, local, node);
  TALLYMESH_TRY(const auto state, local.state());
  // Kafka gets a fixed identity here, because the position on the chain already names its
  // cluster (K1).
  TALLYMESH_TRY(check.here_, file.kafka ? database_identity{"Kafka", "Kafka", {}}
                                        : local.sql().identity(local.session()));
  // "localhost" is another server on each host. Processes that read Kafka share a lock only if
  // they share the file of the state.
  std::error_code unknown;
  const auto access_path =
      file.kafka ? std::filesystem::weakly_canonical(
                       std::filesystem::absolute(file.state_path(), unknown), unknown)
                       .string()
                 : file.connection;
  check.here_.location =
      derived_name(check.here_.location + " " + access_path + " " + host_name());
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
    // Any account could claim our instance, so only our own account's reports count. The node
    // shows the member `problem` only in these.
    if (!report.problem || report.instance != instance_ || instance_.empty()
        || (newest.sender && newest.age_ms < age_ms))
      continue;
    // A process is also blocked if its database is gone, and must not hold up the successor.
    const bool is_blocked = report.location.ends_with(blocked_mark);
    const bool has_ended = is_blocked
                           || std::chrono::milliseconds(age_ms) > heartbeat::max_interval
                           || report.state == name_of(process_state::stopped);
    newest = {
        last_sender{report.location.substr(0, report.location.size()
                                                  - (is_blocked ? blocked_mark.size() : 0)),
                    has_ended ? last_sender::activity::ended : last_sender::activity::recent},
        age_ms,
        report.refused + report.conflicts + report.rejected + report.unverified
            + (report.state == name_of(process_state::paused) ? 1 : 0)};
  }
  return newest;
}

error origin_check::copy_error() const {
  std::string why = "this database is a copy, or runs beside one";
  if (recorded_ && recorded_->name != here_.name)
    why = "this database is a copy of " + recorded_->name;
  else if (recorded_ && recorded_->location == here_.location && !is_known_copy_)
    why = "a copy of this database has run since this one did";
  return advised_error(errc::bad_config, advice::database_is_copy,
                       why
                           + ", so it sends nothing; if it is the real one, "
                             "stop the other, and run `tally sync promote "
                           + file_->path + "`");
}

/// A new file of the state has recorded nothing, but the node can know a rival all the same.
origin origin_check::judge(const last_report& last) const {
  return origin_of(recorded_.value_or(here_), here_, last.sender,
                   file_->has_state_file() ? identity_store::host : identity_store::database);
}

/// A process on another host cannot run beside us on the same database, because we have its
/// lock. So it has a copy, or we do, and we must not take over later when it has stopped.
/// Topics have neither a lock nor copies, so there we are only a standby.
result<void> origin_check::yield_to_rival() {
  has_met_rival_ = true;
  if (file_->kafka)
    return make_error(errc::conflict, "another process of `tally sync run` reads these topics");
  // If we were frozen, the server has ended our session, and a standby has got the lock.
  TALLYMESH_CHECK(local_->execute("keep_alive"));
  TALLYMESH_CHECK(local_->set_state({{state_key::is_copy, "yes"}}));
  return copy_error();
}

result<void> origin_check::verify_origin() const {
  if (!recorded_) return {};
  TALLYMESH_TRY(const auto last, ask_node());
  return is_known_copy_ || judge(last) == origin::copy ? copy_error() : result<void>();
}

result<void> origin_check::claim(const std::function<bool()>& is_stopping) {
  if (is_known_copy_) return copy_error();
  if (instance_.empty()) return {};
  for (std::int64_t earlier_age_ms = 0;;) {
    TALLYMESH_TRY(auto last, ask_node());
    // If the report is younger than at the last poll, the other process has reported again.
    if (last.sender && last.sender->state == last_sender::activity::recent
        && last.age_ms < earlier_age_ms)
      last.sender->state = last_sender::activity::running;
    earlier_age_ms = last.age_ms;
    const auto judged = judge(last);
    // We store the mark of a copy only if there is a rival and this database still has its
    // recorded name. If its name has changed, each start sees that without a mark.
    if (judged == origin::copy)
      return last.sender && recorded_.value_or(here_).name == here_.name ? yield_to_rival()
                                                                         : copy_error();
    if (judged != origin::undecided)
      return judged == origin::original && recorded_ == here_ ? result<void>() : record();
    if (is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    std::this_thread::sleep_for(report_poll_interval);
  }
}

result<void> origin_check::watch() {
  TALLYMESH_TRY(const auto last, ask_node());
  const bool has_rival = last.sender && last.sender->location != here_.location
                         && last.sender->state != last_sender::activity::ended;
  return has_rival ? yield_to_rival() : result<void>();
}

result<std::uint64_t> origin_check::waiting_at_other_host() const {
  TALLYMESH_TRY(const auto last, ask_node());
  return last.sender && last.sender->location != here_.location ? last.waiting : 0;
}

result<void> origin_check::check_promotion() {
  if (instance_.empty())
    return advised_error(errc::not_found, advice::not_set_up,
                         "this database is not set up; run `tally sync run " + file_->path
                             + "`");
  TALLYMESH_TRY(const auto last, ask_node());
  if (last.sender && last.sender->location != here_.location
      && last.sender->state != last_sender::activity::ended)
    return make_error(errc::conflict,
                      "the process of the other database has reported "
                          + duration_text(std::chrono::milliseconds(last.age_ms))
                          + " ago; stop it first");
  return {};
}

result<void> origin_check::promote() {
  TALLYMESH_CHECK(record());
  return local_->set_state({{state_key::is_copy, ""}});
}

/// Makes this location the known one. The node is told first. After a crash in the other order,
/// the next start would take the node's last report, from the old location, for that of a
/// rival.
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
