// Runs the jobs of the console as child processes: keeps their input in a directory, lets them
// take turns, passes their output on unread, and removes all that they leave. For the thread of
// the actor `jobs`; it writes files, but never waits for a job.
//
// A job goes through its phases in this order, and can end in each:
// - `request`: the client uploads the first line, which says what to do;
// - `file`: it uploads the rest;
// - `waiting`: the input is complete, and the job waits for its turn;
// - `running`: the process runs, and only now is its token valid;
// - `ended`: process and directory are gone, but the client can still read the last output.
//
// The client's connection owns the ticket, and we hold only a weak pointer. When a user closes
// the tab, the ticket expires, and the next `tick` kills the process and removes the files.
// Without this, an abandoned job would keep its account's only turn until its time limit.
//
// A malicious file could take over the process that parses it (see README.md), so `tick` also
// watches the memory, threads and files of each process from outside.
#pragma once

#include "actors/gateway/api/job_requests.hpp"
#include "messages/base/child_process.hpp"

#include <filesystem>
#include <fstream>
#include <list>

namespace tallymesh::gateway {

/// Hosted parties leave the node's own accounts half of the jobs and of the input, and one of
/// the running jobs.
struct job_settings {
  std::filesystem::path program{};   ///< `tally-job`
  std::filesystem::path directory{}; ///< belongs to the runner, which empties it
  /// Including those that are being uploaded or wait.
  std::size_t max_jobs = 32, max_jobs_per_account = 4;
  std::size_t max_running = 3; ///< an account runs only one at a time
  /// The limit of one file, and that of the input of all jobs together.
  std::size_t max_file_bytes = max_job_file_bytes, max_input_bytes = 1 << 30;
  std::size_t max_output_bytes = 128 << 20;
  std::uintmax_t min_free_disk_bytes = 512 << 20;
  /// How long the upload may take. A job can then wait as long again for its turn.
  std::chrono::milliseconds max_wait = std::chrono::minutes(5);
};

/// Errors: unavailable ("no_sandbox", "no_tally").
result<void> check_jobs_possible(const std::filesystem::path& program);

class job_runner {
public:
  /// `gateway_url` is called before a job starts, and returns where it can connect to.
  job_runner(job_settings settings, std::function<result<std::string>()> gateway_url);
  ~job_runner();

  void handle(const job_request& request);
  /// Call it often while there are jobs: it reads their output, and applies the limits.
  void tick();
  /// Ends all jobs with this error.
  void fail_all(const error& why);

  /// The running job that has got this token; null if there is none.
  std::shared_ptr<const job_ticket> owner_of(std::string_view token) const;
  std::size_t size() const { return jobs_.size(); }
  std::size_t running() const;

private:
  using clock = std::chrono::steady_clock;
  enum class phase : std::uint8_t { request, file, waiting, running, ended };
  struct job {
    std::weak_ptr<const job_ticket> ticket;
    std::string account;
    std::filesystem::path directory;
    clock::time_point deadline;
    bool is_hosted = false;
    phase at = phase::request;
    std::ofstream input{};
    std::size_t input_bytes = 0, output_bytes = 0; ///< input: of the present file
    std::string token{};
    std::optional<child_process> process{};
    std::string output{}; ///< not passed on yet
    std::optional<error> failure{};
    bool is_in_line = false; ///< the output so far ends within a line
    clock::time_point next_heartbeat{};
    std::optional<callback<std::optional<std::string>>> reader{};

    bool is_uploading() const { return at == phase::request || at == phase::file; }
  };

  result<void> open(const std::shared_ptr<const job_ticket>& ticket);
  result<void> write(job& receiver, std::string_view bytes);
  result<void> check_disk() const;
  result<void> check_limits(const job& checked) const;
  result<void> start(job& next);
  void start_waiting_jobs();
  void collect_output(job& running);
  void pass_output(job& source);
  void fail(job& failed, const error& why);
  static void release(job& ended);

  const job_settings settings_;
  const std::function<result<std::string>()> gateway_url_;
  std::list<job> jobs_; ///< oldest first
  std::uint64_t opened_ = 0;
};

} // namespace tallymesh::gateway
