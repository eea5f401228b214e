#include "tools/common/processes.hpp"

#include "configs/document.hpp"
#include "messages/base/child_process.hpp"
#include "tools/common/mesh.hpp"

#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <poll.h>
#include <sstream>
#include <sys/wait.h>
#include <unistd.h>

// glibc 2.36 declares these without extern "C".
extern "C" {
#include <sys/pidfd.h>
}

namespace tallymesh::tally {

namespace fs = std::filesystem;

namespace {

fs::path proc(pid_t pid, const char* entry) {
  return fs::path("/proc") / std::to_string(pid) / entry;
}

fs::path config_file(const fs::path& node_directory) {
  std::error_code code;
  return fs::weakly_canonical(fs::absolute(node_directory, code), code) / "node.toml";
}

// Whether this process is the tallyd of the node. The pid file can be old, and its pid can have
// been reused. So we check the name of the process, and look for the node's config among its
// arguments. We do not check the executable, because a release can start tallyd through a
// loader (tools/package/release). A process that we may not signal is not ours.
bool is_tallyd_of(pid_t pid, const fs::path& node_directory) {
  std::string name;
  std::getline(std::ifstream(proc(pid, "comm")), name);
  if (name != "tallyd" || ::kill(pid, 0) != 0) return false;
  std::ifstream in(proc(pid, "cmdline"), std::ios::binary);
  const auto config_path = config_file(node_directory).string();
  for (std::string argument; std::getline(in, argument, '\0');)
    if (argument == config_path) return true;
  return false;
}

/// Opens a pidfd. Before Linux 5.3, it opens the directory in /proc instead, which also keeps
/// referring to this process if the pid is reused.
int open_process(pid_t pid) {
  const int pidfd = ::pidfd_open(pid, 0);
  return pidfd >= 0 ? pidfd : ::open(proc(pid, "").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

// Tells the two kinds of handle from `open_process` apart: a pidfd is not a directory.
bool is_pidfd(int handle) { return ::faccessat(handle, ".", F_OK, 0) != 0 && errno == ENOTDIR; }

/// Whether the process of this directory in /proc has ended. A zombie counts only when its
/// other threads have ended too, because its files stay open until then.
bool has_ended(int directory) {
  const file_descriptor file(::openat(directory, "status", O_RDONLY | O_CLOEXEC));
  std::string status(16 * 1024, '\0');
  if (!file || ::read(file.get(), status.data(), status.size()) <= 0) return true;
  return status.find("\nState:\tZ") != status.npos
         && status.find("\nThreads:\t1\n") != status.npos;
}

result<fs::path> tallyd_path() {
  const auto beside = program_directory() / "tallyd";
  if (beside.is_absolute() && ::access(beside.c_str(), X_OK) == 0) return beside;
  return make_error(errc::not_found, "there is no program " + beside.string()
                                         + "; tallyd must be in the same directory as tally");
}

} // namespace

std::optional<node_process> node_process::find(const fs::path& node_directory) {
  const auto text = configs::read_bounded(pid_file(node_directory), 64);
  if (!text) return std::nullopt;
  pid_t pid = 0;
  std::from_chars(text->data(), text->data() + text->size(), pid);
  // A damaged pid file must not lead us to the init process, nor to 0 or a negative number,
  // which stand for groups of processes.
  if (pid <= 1) return std::nullopt;
  const int handle = open_process(pid);
  if (handle < 0) return std::nullopt;
  node_process process(pid, handle);
  // Check after opening the handle, so that both refer to the same process.
  if (!is_tallyd_of(pid, node_directory)) return std::nullopt;
  return process;
}

result<node_process> node_process::start(const fs::path& node_directory,
                                         const std::vector<std::string>& environment) {
  TALLYMESH_TRY(const auto program, tallyd_path());
  const auto log = log_file(node_directory);
  const auto config = config_file(node_directory).string();
  const file_descriptor output(
      ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640));
  if (!output)
    return make_error(errc::storage,
                      "cannot write the log " + log.string() + ": " + std::strerror(errno));
  TALLYMESH_TRY(const auto pid,
                spawn_process({program, "--config", config}, inherited_environment(environment),
                              output.get(), output.get(), leader_of::session));
  node_process started(pid, open_process(pid));
  const auto noted =
      configs::replace_file(pid_file(node_directory), std::to_string(pid) + "\n");
  if (!noted) { // `tally down` would not find it
    started.send(SIGTERM);
    return noted.error();
  }
  return started;
}

bool node_process::send(int signal) const {
  if (!is_pidfd(handle_.get())) return !has_ended(handle_.get()) && ::kill(pid_, signal) == 0;
  return ::pidfd_send_signal(handle_.get(), signal, nullptr, 0) == 0;
}

bool node_process::wait_for_end(std::chrono::milliseconds limit) const {
  if (!is_pidfd(handle_.get())) {
    const bool ended = poll_until(limit, std::chrono::milliseconds(10),
                                  [&] { return has_ended(handle_.get()); });
    if (ended) ::waitpid(pid_, nullptr, WNOHANG);
    return ended;
  }
  const auto end = std::chrono::steady_clock::now() + limit;
  for (;;) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        end - std::chrono::steady_clock::now());
    pollfd waiting{handle_.get(), POLLIN, 0};
    const int ready =
        ::poll(&waiting, 1, static_cast<int>(std::max<std::int64_t>(0, left.count())));
    if (ready > 0) {
      // If we have started the node, it stays a zombie until we collect its exit status. For
      // any other node, this call does nothing.
      ::waitpid(pid_, nullptr, WNOHANG);
      return true;
    }
    if (ready == 0) return false;
    if (errno != EINTR) return false;
  }
}

std::optional<process_usage> usage_of(pid_t pid) {
  process_usage out;
  std::ifstream status(proc(pid, "status"));
  for (std::string line; std::getline(status, line);)
    if (line.rfind("VmHWM:", 0) == 0)
      out.peak_memory_bytes = std::strtoull(line.c_str() + 6, nullptr, 10) * 1024;
  std::ifstream stat(proc(pid, "stat"));
  std::string text;
  if (!std::getline(stat, text) || text.rfind(')') == std::string::npos) return std::nullopt;
  // After the name in parentheses come field 3 (state), and later 14 (utime) and 15 (stime).
  std::istringstream fields(text.substr(text.rfind(')') + 2));
  std::string skipped;
  for (int i = 3; i < 14; ++i)
    fields >> skipped;
  std::uint64_t user = 0, system = 0;
  fields >> user >> system;
  out.cpu = std::chrono::milliseconds((user + system) * 1000
                                      / static_cast<std::uint64_t>(::sysconf(_SC_CLK_TCK)));
  return out;
}

std::string last_lines(const fs::path& file, std::size_t count) {
  std::ifstream in(file, std::ios::binary | std::ios::ate);
  if (!in) return "";
  const auto size = static_cast<std::streamoff>(in.tellg());
  constexpr std::streamoff max_bytes = 16 * 1024;
  in.seekg(std::max<std::streamoff>(0, size - max_bytes));
  std::string text{std::istreambuf_iterator<char>(in), {}};
  while (!text.empty() && text.back() == '\n')
    text.pop_back();
  // `at` moves back to the line end before the first line that we return.
  std::size_t at = text.size();
  for (std::size_t i = 0; i < count && at != std::string::npos && at > 0; ++i)
    at = text.rfind('\n', at - 1);
  return at == std::string::npos || at == 0 ? text : text.substr(at + 1);
}

} // namespace tallymesh::tally
