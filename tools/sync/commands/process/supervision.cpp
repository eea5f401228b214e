#include "tools/sync/commands/process/supervision.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/clock.hpp"
#include "tools/sync/commands/status/status.hpp"
#include "tools/sync/statement_watch.hpp"

#include <atomic>
#include <csignal>
#include <iostream>
#include <semaphore.h>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;

std::atomic<bool> has_signal = false;
sem_t signal_event; ///< a handler can use nothing else to wake a thread

std::mutex heartbeat_lock;
heartbeat* current_heartbeat = nullptr;

/// Empty unless a statement takes long.
std::string statement_wait_text() {
  const auto awaited = longest_awaited_statement();
  if (!awaited || awaited->waited < 5s) return {};
  const auto statement = valid_utf8(std::string(trim(awaited->beginning)));
  return "the database has not answered `" + statement + "` for "
         + duration_text(awaited->waited)
         + (statement == "commit" ? ", as when its synchronous standby is away" : "");
}

[[noreturn]] void exit_after_signal(exit_code code) {
  constexpr auto time_for_work = 5s, time_for_report = 2s;
  // The wait fails if a signal interrupts it, and is then repeated.
  while (::sem_wait(&signal_event) != 0) {
  }
  std::this_thread::sleep_for(time_for_work);
  const auto wait = statement_wait_text();
  // The last report can block too, on a lock or on the node. So another thread sends it, and
  // whichever thread comes first ends the process.
  const auto reported = std::async(std::launch::async, [&] {
    log_line("stopping without waiting any longer" + (wait.empty() ? "" : ": " + wait));
    const std::lock_guard guard(heartbeat_lock);
    if (current_heartbeat != nullptr) current_heartbeat->send_stopped();
    std::_Exit(static_cast<int>(code));
  });
  reported.wait_for(time_for_report);
  std::_Exit(static_cast<int>(code));
}

} // namespace

void log_line(const std::string& text) {
  std::cerr << time_text(wall_clock_ms()) + " " + printable(text) + "\n";
}

void stop_on_signals(exit_code if_blocked) {
  static std::atomic_flag is_installed;
  if (is_installed.test_and_set()) return;
  ::sem_init(&signal_event, 0, 0);
  std::thread(exit_after_signal, if_blocked).detach();
  struct sigaction action {};
  action.sa_handler = [](int) {
    has_signal = true;
    ::sem_post(&signal_event);
  };
  action.sa_flags = SA_RESETHAND | SA_RESTART;
  ::sigaction(SIGINT, &action, nullptr);
  ::sigaction(SIGTERM, &action, nullptr);
}

bool is_stopping() { return has_signal; }

heartbeat::heartbeat(const settings& file) : file_(file) {
  // All calls of the other targets have timeouts.
  if (!file.files && !file.writes_kafka())
    repeating_ = std::async(std::launch::async, [this] { repeat_while_blocked(); });
  const std::lock_guard guard(heartbeat_lock);
  current_heartbeat = this;
}

heartbeat::~heartbeat() {
  const std::scoped_lock guard(heartbeat_lock, lock_);
  current_heartbeat = nullptr;
  is_ending_ = true;
  ending_.notify_one();
}

result<api::sync_requests> heartbeat::send(client::connection& node, api::sync_report report) {
  const std::lock_guard guard(lock_);
  last_ = report;
  // `last_` is what a blocked process repeats. The outcomes of decisions are sent only once.
  last_->decisions.clear();
  reported_ = clock::now();
  if (report.problem.empty()) report.problem = statement_wait_text();
  return node.report_sync(file_.name, report);
}

void heartbeat::prepare(std::optional<api::sync_report> report) {
  const std::lock_guard guard(lock_);
  last_ = std::move(report);
  reported_ = clock::now();
}

void heartbeat::send_stopped() {
  const std::lock_guard guard(lock_);
  if (!last_) return;
  last_->state = name_of(process_state::stopped);
  last_->problem.clear();
  // Entries have values of rows, which could be erased while we are stopped.
  last_->entries.clear();
  std::ignore = send_for_blocked_work(*last_);
}

void heartbeat::repeat_while_blocked() {
  std::unique_lock guard(lock_);
  clock::time_point logged;
  while (!ending_.wait_for(guard, 2s, [this] { return is_ending_; })) {
    const auto blocked =
        std::chrono::floor<std::chrono::milliseconds>(clock::now() - reported_);
    if (!last_ || blocked < max_interval) continue;
    auto report = *last_;
    report.problem = statement_wait_text();
    if (report.problem.empty())
      report.problem = "one step of its work has already taken " + duration_text(blocked);
    if (blocked > std::chrono::seconds(file_.max_lag_seconds))
      report.state = name_of(process_state::failing);
    report.location += blocked_mark;
    if (logged != reported_) log_line(report.problem); // once for each time that it blocks
    logged = reported_;
    std::ignore = send_for_blocked_work(std::move(report));
  }
}

/// The work may be blocked because its database has failed over. A successor then reports under
/// the same name, and its report must stay.
result<void> heartbeat::send_for_blocked_work(api::sync_report report) const {
  TALLYMESH_TRY(auto node, connect_gateway(file_));
  TALLYMESH_TRY(const auto reports, node.syncs());
  // A successor's report has our name and another location, and is newer than our last regular
  // one. The node shows `problem` only in the reports of our own account.
  for (const auto& other : reports)
    if (other.name == file_.name && other.problem
        && !other.location.starts_with(last_->location)
        && std::chrono::milliseconds(other.age_ms) < clock::now() - reported_)
      return {};
  TALLYMESH_CHECK(node.report_sync(file_.name, report));
  return {};
}

} // namespace tallymesh::tally::sync
