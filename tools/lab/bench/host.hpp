// What the benchmark needs from the operating system: child processes, loopback sockets, and
// counters of resources. A failure makes the whole measurement invalid, so it is thrown as
// std::runtime_error, and destructors clean up. Main thread.
#pragma once

#include "messages/base/child_process.hpp"
#include "messages/base/result.hpp"

#include <csignal>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace tallymesh::tally::bench {

namespace fs = std::filesystem;

[[noreturn]] void fail(const std::string& why);
template <class T>
T value_of(result<T> outcome) {
  if (!outcome) fail(outcome.error().context);
  return *std::move(outcome);
}
double now_s();
/// After SIGINT or SIGTERM, `check_interrupt` throws.
void catch_interrupts();
void check_interrupt();
/// A limit for `wait_until` where the work grows with the number of rows.
constexpr double long_wait_s = 900;
void wait_until(const std::string& description, const std::function<bool()>& done,
                double limit_s = 60);
/// Empty if the file cannot be read.
std::string read_text(const fs::path& file);
/// The number after the first `label` in `text`, or 0.
double number_after(const std::string& text, const std::string& label);
/// The parts between commas.
std::vector<std::string> split(const std::string& list);
/// Keeps the writes of a preparation out of the measurement.
void sync_disk();
/// Of the files in this directory, without its subdirectories.
double allocated_bytes(const fs::path& directory);

std::uint16_t free_port();
int connect_to(std::uint16_t port);
void write_all(int socket, std::string_view data);
/// Valid until the next call.
std::string_view read_some(int socket);

/// Counters are totals since the start.
struct usage {
  std::map<std::string, double> cpu_s; ///< by name of the thread
  double client_cpu_s = 0, loopback_bytes = 0, disk_bytes = 0, written_bytes = 0, syncs = 0;
  // Only for the workloads `orders` and `upload`:
  double messages = 0, message_bytes = 0; ///< that nodes have sent to each other
  double upload_bytes = 0;                ///< the same, of the first node
  double blocks = 0;

  double peak_memory_bytes = 0;     ///< of the largest process
  double peak_memory_sum_bytes = 0; ///< of all
  double steal_s = 0; ///< for which a hypervisor ran other machines, on average for each core
};

using environment_variables = std::map<std::string, std::string>;

/// A temporary directory and the processes that work in it. All end with this object.
class workspace {
public:
  /// `unprivileged`: if the caller is root, the processes run as `nobody`.
  explicit workspace(int stop_signal = SIGKILL, bool unprivileged = false);
  ~workspace();
  workspace(const workspace&) = delete;

  fs::path operator/(const std::string& name) const { return directory_ / name; }
  /// Runs `body` in a child whose directory is the workspace, and whose output goes to the file
  /// "log" there. If `body` returns, the child has failed.
  pid_t fork(const std::function<void()>& body);
  pid_t start(std::vector<std::string> arguments, const environment_variables& variables = {});
  /// Waits until the program has succeeded.
  void run(const std::vector<std::string>& arguments);
  /// Fails unless `program` runs, and names the Debian package that has it.
  void require(const std::string& program, const std::string& package);
  /// False while the child runs. Throws if it has failed.
  bool has_succeeded(pid_t child, const std::string& name);
  void stop(pid_t child);
  usage used() const;

private:
  fs::path directory_;
  int stop_signal_;
  bool as_nobody_;
  std::vector<pid_t> children_;
};

} // namespace tallymesh::tally::bench
