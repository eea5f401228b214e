#include "actors/gateway/jobs/job_runner.hpp"

#include "actors/runtime/log.hpp"
#include "messages/base/bytes.hpp"
#include "messages/text/json_fields.hpp"
#include "messages/text/json_out.hpp"

#include <algorithm>
#include <linux/landlock.h>
#include <sodium.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

namespace tallymesh::gateway {

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using way = child_end::way;

constexpr std::size_t max_request_bytes = 1 << 20, max_files = 100, max_threads = 16;
constexpr std::size_t max_resident_bytes = 1200 << 20, max_written_bytes = 1 << 30;
constexpr std::size_t max_error_bytes = 1 << 20, max_logged_bytes = 400;
/// A client that has gone is noticed only when something is written to it. So a silent job
/// sends an empty line this often.
constexpr auto heartbeat = 250ms;

std::string mebibytes(std::uintmax_t bytes) { return std::to_string(bytes >> 20) + " MiB"; }

std::string line_of(const error& failure) {
  std::string line;
  text::json_out out(line);
  out.begin_object().key("error").begin_object().field("code", failure.name());
  out.field("detail", valid_utf8(failure.context)).end_object().end_object();
  return line + '\n';
}

bool has_too_many_files(const fs::path& directory) {
  std::error_code failure;
  std::size_t count = 0;
  for (fs::directory_iterator at(directory, failure); !failure && at != end(at);
       at.increment(failure))
    if (++count > max_files) return true;
  return false;
}

void remove_or_log(const fs::path& directory) {
  std::error_code failure;
  fs::remove_all(directory, failure);
  if (failure)
    spdlog::error("jobs: cannot remove {}: {}", directory.string(), failure.message());
}

/// Why a job cannot enter its sandbox; empty if it can. Without Landlock, this depends on many
/// settings of the system, so a job tries it once.
std::string sandbox_failure(const fs::path& program) {
  if (::syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION) >= 1
      && ::prctl(PR_GET_SECCOMP) >= 0)
    return {};
  static const auto failure = [&]() -> std::string {
    const auto ended = child_process({program.string(), "job", "check", program.parent_path(),
                                      "--url", "http://127.0.0.1"},
                                     {}, {20s, max_error_bytes})
                           .wait_for_end();
    const auto line = text::parse_json(ended.output);
    const auto* refusal = line ? text::member(*line, "error") : nullptr;
    // After any other failure, each job finds out by itself. None runs without a sandbox.
    if (refusal == nullptr || text::text_at(*refusal, "code") != "no_sandbox") return {};
    return text::text_at(*refusal, "detail");
  }();
  return failure;
}

} // namespace

result<void> check_jobs_possible(const fs::path& program) {
  if (::access(program.c_str(), X_OK) != 0)
    return error{errc::unavailable, "jobs are off; install `tally-job` beside `tallyd`",
                 "no_tally"};
  if (const auto failure = sandbox_failure(program); !failure.empty())
    return error{errc::unavailable,
                 "jobs are off, because nothing would keep them from the node's keys ("
                     + failure
                     + "). They need seccomp, and Landlock or user namespaces: run `sysctl "
                       "user.max_user_namespaces=1000`, or allow these in the container or "
                       "service; then restart the node",
                 "no_sandbox"};
  return {};
}

job_runner::job_runner(job_settings settings, std::function<result<std::string>()> gateway_url)
    : settings_(std::move(settings)), gateway_url_(std::move(gateway_url)) {
  remove_or_log(settings_.directory); // after a crash
}

job_runner::~job_runner() { std::ranges::for_each(jobs_, release); }

void job_runner::handle(const job_request& request) {
  const auto answer = [&](const result<void>& outcome) {
    outcome ? request.done(std::nullopt) : request.done(outcome.error());
  };
  // The ticket is null if the client has gone.
  const auto ticket = request.job.lock();
  if (ticket && request.next == job_request::step::open) return answer(open(ticket));
  const auto found =
      std::ranges::find(jobs_, ticket, [](const job& each) { return each.ticket.lock(); });
  const bool writes = request.next == job_request::step::write;
  if (ticket && found != jobs_.end() && writes && found->failure)
    return answer(*found->failure);
  if (!ticket || found == jobs_.end() || (writes && !found->is_uploading()))
    return answer(error{errc::unavailable, "the job has been stopped", "job_stopped"});
  if (writes) {
    const auto written = write(*found, request.bytes);
    if (!written) fail(*found, written.error());
    return answer(written);
  }
  // The step is `read`, and the first one ends the upload.
  if (found->is_uploading()) {
    found->input.close();
    found->at = phase::waiting;
    found->deadline = clock::now() + settings_.max_wait;
    start_waiting_jobs();
    if (found->at == phase::waiting) found->output = "{\"waiting\":true}\n";
  }
  found->reader = request.done;
  pass_output(*found);
}

result<void> job_runner::open(const std::shared_ptr<const job_ticket>& ticket) {
  TALLYMESH_CHECK(check_jobs_possible(settings_.program));
  tick(); // forgets cancelled jobs
  const auto is_active = [](const job& each) { return each.at != phase::ended; };
  const auto is_of_account = [&](const job& each) {
    return is_active(each) && each.account == ticket->account;
  };
  if (std::cmp_greater_equal(std::ranges::count_if(jobs_, is_of_account),
                             settings_.max_jobs_per_account))
    return error{errc::overloaded,
                 ticket->account + " has " + std::to_string(settings_.max_jobs_per_account)
                     + " jobs already; wait for one, or cancel it",
                 "too_many_jobs"};
  if (std::cmp_greater_equal(std::ranges::count_if(jobs_, is_active),
                             settings_.max_jobs / (ticket->is_hosted ? 2 : 1)))
    return error{errc::overloaded, "this node has too many jobs; try again later",
                 "too_many_jobs"};
  const auto directory = fs::absolute(settings_.directory) / std::to_string(++opened_);
  std::error_code failure;
  fs::create_directories(directory, failure);
  if (!failure) fs::permissions(settings_.directory, fs::perms::owner_all, failure);
  if (failure)
    return make_error(errc::storage, "cannot create the job's directory: " + failure.message());
  auto& added = jobs_.emplace_back();
  added.ticket = ticket;
  added.account = ticket->account;
  added.is_hosted = ticket->is_hosted;
  added.directory = directory;
  added.deadline = clock::now() + settings_.max_wait;
  added.input.open(directory / "request");
  return {};
}

result<void> job_runner::write(job& receiver, std::string_view bytes) {
  const bool is_request = receiver.at == phase::request;
  const auto line_end = is_request ? bytes.find('\n') : bytes.npos;
  const auto part = bytes.substr(0, line_end);
  receiver.input_bytes += part.size();
  if (is_request && receiver.input_bytes > max_request_bytes)
    return make_error(errc::too_large, "the first line has more than 1 MiB");
  if (!is_request && receiver.input_bytes > settings_.max_file_bytes)
    return error{errc::too_large,
                 "the file has more than " + mebibytes(settings_.max_file_bytes)
                     + "; split it, or use `tally reconcile`",
                 "file_too_large"};
  std::size_t all_bytes = 0;
  for (const auto& each : jobs_)
    all_bytes += each.input_bytes;
  if (all_bytes > settings_.max_input_bytes / (receiver.is_hosted ? 2 : 1))
    return error{errc::overloaded, "this node holds too many files of jobs; try again later",
                 "too_many_jobs"};
  TALLYMESH_CHECK(check_disk());
  if (!(receiver.input << part << std::flush))
    return make_error(errc::storage, "cannot write the job's input");
  if (line_end == bytes.npos) return {};
  receiver.input = std::ofstream(receiver.directory / "file");
  receiver.input_bytes = 0;
  receiver.at = phase::file;
  return write(receiver, bytes.substr(line_end + 1));
}

/// A node with a full disk stops, so jobs must leave it some room.
result<void> job_runner::check_disk() const {
  std::error_code failure;
  if (fs::space(settings_.directory, failure).available >= settings_.min_free_disk_bytes)
    return {};
  return error{errc::unavailable,
               "jobs need " + mebibytes(settings_.min_free_disk_bytes)
                   + " free on the node's disk",
               "job_without_disk"};
}

result<void> job_runner::check_limits(const job& checked) const {
  const bool is_late = clock::now() >= checked.deadline;
  if (is_late && checked.at == phase::waiting)
    return error{errc::overloaded, "other jobs take too long; try again later",
                 "too_many_jobs"};
  if (is_late)
    return error{errc::expired, "the job has reached its time limit", "job_too_slow"};
  if (checked.at != phase::running) return {};
  // A job that was taken over could evade the kernel's limits on threads, memory and files, so
  // we measure these here, too. The kernel shows no resident size once the first thread has
  // ended. A job must not hide its memory in this way, so it may then have no other thread.
  const auto used = checked.process->usage();
  const std::size_t allowed_threads = used.resident_bytes ? max_threads : 1;
  if (used.threads > allowed_threads || used.resident_bytes > max_resident_bytes)
    return error{errc::too_large, "the job needs too much memory", "job_out_of_memory"};
  if (checked.output_bytes > settings_.max_output_bytes
      || used.written_bytes > max_written_bytes || has_too_many_files(checked.directory))
    return error{errc::too_large, "the job writes too much", "job_result_too_large"};
  return check_disk();
}

void job_runner::tick() {
  jobs_.remove_if([](job& each) {
    const bool is_cancelled = each.ticket.expired();
    if (is_cancelled) release(each);
    return is_cancelled;
  });
  for (auto& each : jobs_) {
    if (each.at != phase::ended)
      if (const auto within = check_limits(each); !within) fail(each, within.error());
    pass_output(each);
  }
  start_waiting_jobs();
}

void job_runner::start_waiting_jobs() {
  for (auto& next : jobs_) {
    const auto runs_for_same_account = [&](const job& other) {
      return other.at == phase::running && other.account == next.account;
    };
    const auto of_hosted = std::ranges::count_if(
        jobs_, [](const job& other) { return other.at == phase::running && other.is_hosted; });
    if (next.at != phase::waiting || running() >= settings_.max_running) continue;
    // Hosted parties leave one of the running jobs to the node's own accounts.
    if (next.is_hosted && std::cmp_greater_equal(of_hosted + 1, settings_.max_running))
      continue;
    if (std::ranges::any_of(jobs_, runs_for_same_account)) continue;
    if (const auto started = start(next); !started) fail(next, started.error());
  }
}

result<void> job_runner::start(job& next) {
  const auto ticket = next.ticket.lock();
  if (!ticket) return make_error(errc::expired, "the job is cancelled");
  TALLYMESH_TRY(const auto url, gateway_url_());
  std::array<std::uint8_t, 32> secret;
  ::randombytes_buf(secret.data(), secret.size());
  next.token = to_hex(secret);
  next.at = phase::running;
  next.deadline = clock::now() + ticket->time_limit;
  const auto directory = next.directory.string();
  // The time limit of the process is only a fallback. `check_limits` ends the job a minute
  // earlier, with an error that names the cause.
  next.process.emplace(
      std::vector<std::string>{settings_.program.string(), "job",
                               std::string(ticket->kind.name), directory, "--url", url},
      std::vector<std::string>{"TALLYMESH_TOKEN=" + next.token, "TMPDIR=" + directory},
      child_limits{ticket->time_limit + 1min, max_error_bytes});
  return {};
}

void job_runner::collect_output(job& running) {
  auto ended = running.process->wait(0ms);
  running.output = ended ? std::move(ended->output) : running.process->take_output();
  running.output_bytes += running.output.size();
  if (!running.output.empty()) running.is_in_line = running.output.back() != '\n';
  if (!ended) return;
  // With exit code 2, the job has printed its error.
  if (ended->ending == way::exited && (ended->code == 0 || ended->code == 2))
    return release(running);
  std::string errors;
  text::json_out(errors).text(valid_utf8(ended->errors.substr(0, max_logged_bytes)));
  spdlog::warn("jobs: a job of {} has ended with {} {}: {}", running.account,
               ended->ending == way::crashed ? "signal" : "code", ended->code, errors);
  fail(running, {errc::internal, "the job has ended without a result; see the node's log",
                 "job_crashed"});
}

/// Nothing is read while the client is busy, so a full pipe slows the job down.
void job_runner::pass_output(job& source) {
  if (!source.reader) return;
  if (source.process) collect_output(source);
  const auto now = clock::now();
  if (source.output.empty() && source.at != phase::ended) {
    // A heartbeat within a line would break its JSON.
    if (source.is_in_line || now < source.next_heartbeat) return;
    source.output = "\n";
  }
  source.next_heartbeat = now + heartbeat;
  const auto reader = *std::exchange(source.reader, std::nullopt);
  auto output = std::exchange(source.output, {});
  // By now the output is empty only if the job has ended and the client has got everything.
  reader(output.empty() ? std::nullopt : std::optional(std::move(output)));
}

void job_runner::fail(job& failed, const error& why) {
  release(failed);
  failed.failure = why;
  failed.output += (failed.is_in_line ? "\n" : "") + line_of(why);
}

void job_runner::fail_all(const error& why) {
  for (auto& each : jobs_)
    if (each.at != phase::ended) fail(each, why);
}

void job_runner::release(job& ended) {
  if (ended.at == phase::ended) return;
  ended.at = phase::ended;
  ended.process.reset();
  ended.input.close();
  ended.input_bytes = 0;
  remove_or_log(ended.directory);
}

std::shared_ptr<const job_ticket> job_runner::owner_of(std::string_view token) const {
  for (const auto& each : jobs_)
    if (each.at == phase::running && token.size() == each.token.size()
        && ::sodium_memcmp(token.data(), each.token.data(), token.size()) == 0)
      return each.ticket.lock();
  return nullptr;
}

std::size_t job_runner::running() const {
  return static_cast<std::size_t>(std::ranges::count(jobs_, phase::running, &job::at));
}

} // namespace tallymesh::gateway
