// Starts and finds the tallyd processes of a mesh on this machine, by the pid files in the node
// directories. Main thread.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "messages/base/result.hpp"

#include <chrono>
#include <filesystem>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

namespace tallymesh::tally {

/// A running tallyd, identified by a handle, which stays valid if the pid is reused.
class node_process {
public:
  /// Nothing if this node is not running. Nothing, too, if it has no pid file, as under
  /// systemd, or if we may not signal its process.
  static std::optional<node_process> find(const std::filesystem::path& node_directory);
  /// Starts tallyd in its own session and appends its output to the node's log. `environment`:
  /// additional NAME=VALUE variables. Errors: not_found (no tallyd beside this program),
  /// storage, unavailable.
  static result<node_process> start(const std::filesystem::path& node_directory,
                                    const std::vector<std::string>& environment = {});

  pid_t pid() const { return pid_; }
  bool send(int signal) const;
  /// False if the process is still running after `limit`.
  bool wait_for_end(std::chrono::milliseconds limit) const;

private:
  node_process(pid_t pid, int handle) : pid_(pid), handle_(handle) {}
  pid_t pid_;
  file_descriptor handle_; ///< a pidfd, or the directory in /proc
};

struct process_usage {
  std::uint64_t peak_memory_bytes = 0;
  std::chrono::milliseconds cpu{0};
};
std::optional<process_usage> usage_of(pid_t pid);

/// The last lines of a log file.
std::string last_lines(const std::filesystem::path& file, std::size_t count);

} // namespace tallymesh::tally
