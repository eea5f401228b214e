// Starts programs, without a shell. Children get no files, blocked signals or ignored signals
// of this process, but the priority of the calling thread. One thread at a time.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "messages/base/result.hpp"

#include <chrono>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh {

/// The directory of this program, which also has the other programs of Tallymesh. Empty without
/// /proc.
std::filesystem::path program_directory();
/// `added`, then the variables of this process. Each is NAME=VALUE.
std::vector<std::string> inherited_environment(std::vector<std::string> added = {});

/// What the child leads. In a session of its own, it survives the end of the terminal. But
/// Linux may schedule each session as a separate group, and then a low priority has no effect
/// on others.
enum class leader_of { process_group, session };

/// Does not wait for the program. `command`: absolute path, then arguments. `output`, `errors`:
/// descriptors. Errors: unavailable.
result<pid_t> spawn_process(const std::vector<std::string>& command,
                            const std::vector<std::string>& environment, int output, int errors,
                            leader_of unit);

/// Runs `program` in place of this process, with its id, signal mask and standard streams. All
/// other files, locks and ports are released, but other threads can use them for as long as
/// they run. `arguments`: as for execv. Returns only on failure. Errors: unavailable.
error replace_process(const std::filesystem::path& program, char* const* arguments);

struct child_limits {
  std::chrono::milliseconds time;
  std::size_t output_bytes; ///< of both streams
};

struct child_end {
  enum class way { exited, crashed, too_slow, too_much_output, not_started };
  way ending = way::not_started;
  int code = 0; ///< exit code or signal
  std::string output, errors;
};

struct child_usage {
  std::size_t threads = 0, written_bytes = 0; ///< to files and pipes
  std::optional<std::size_t> resident_bytes;  ///< none if its first thread has ended
};

/// A program with limits on time and output.
class child_process {
public:
  child_process(const std::vector<std::string>& command,
                const std::vector<std::string>& environment, const child_limits& limits);
  /// Kills the program, and all that it has started.
  ~child_process();
  child_process(const child_process&) = delete;
  child_process& operator=(const child_process&) = delete;

  /// Blocks until the program prints or ends, at most for `timeout`. None while it runs; after
  /// a result, do not call it again. A program that exceeds a limit is killed.
  std::optional<child_end> wait(std::chrono::milliseconds timeout);
  child_end wait_for_end();
  /// Removes the standard output that `wait` has read. It then no longer counts for the limit.
  std::string take_output() { return std::exchange(end_.output, {}); }
  child_usage usage() const;

private:
  child_end finish(child_end::way ending);

  const std::chrono::steady_clock::time_point deadline_;
  const std::size_t max_output_bytes_;
  pid_t pid_ = -1; ///< negative if it does not run
  file_descriptor output_, errors_, process_;
  child_end end_;
};

} // namespace tallymesh
