#include "messages/base/child_process.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

extern "C" {
#include <sys/pidfd.h> // in glibc 2.36, this header has no extern "C" of its own
}

namespace tallymesh {

namespace {

struct pipe_ends {
  file_descriptor reading, writing;
};
pipe_ends make_pipe() {
  int raw[2] = {-1, -1};
  if (::pipe2(raw, O_CLOEXEC) != 0) return {};
  ::fcntl(raw[0], F_SETFL, O_NONBLOCK);
  return {file_descriptor(raw[0]), file_descriptor(raw[1])};
}

std::vector<char*> pointers(const std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (const auto& each : texts)
    out.push_back(const_cast<char*>(each.c_str()));
  out.push_back(nullptr);
  return out;
}

/// Reads what is there. False at the end of the stream.
bool read_into(std::string& out, int descriptor) {
  std::array<char, 64 * 1024> part;
  const auto size = ::read(descriptor, part.data(), part.size());
  if (size > 0) out.append(part.data(), static_cast<std::size_t>(size));
  return size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR));
}

} // namespace

std::filesystem::path program_directory() {
  std::error_code unknown;
  return std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path();
}

std::vector<std::string> inherited_environment(std::vector<std::string> added) {
  for (char** variable = environ; *variable != nullptr; ++variable)
    added.emplace_back(*variable);
  return added;
}

result<pid_t> spawn_process(const std::vector<std::string>& command,
                            const std::vector<std::string>& environment, int output, int errors,
                            leader_of unit) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&files, output, 1);
  posix_spawn_file_actions_adddup2(&files, errors, 2);
  posix_spawn_file_actions_addclosefrom_np(&files, 3);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setflags(
      &attributes,
      POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF
          | (unit == leader_of::session ? POSIX_SPAWN_SETSID : POSIX_SPAWN_SETPGROUP));
  pid_t child = 0;
  const int failed = ::posix_spawn(&child, command[0].c_str(), &files, &attributes,
                                   pointers(command).data(), pointers(environment).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (failed == 0) return child;
  return make_error(errc::unavailable, command[0] + ": " + std::strerror(failed));
}

error replace_process(const std::filesystem::path& program, char* const* arguments) {
  // close_range could mark them at once, but only since Linux 5.11.
  std::error_code failed;
  for (std::filesystem::directory_iterator at("/proc/self/fd", failed), end; at != end;
       at.increment(failed))
    if (const int file = std::stoi(at->path().filename()); file > STDERR_FILENO)
      ::fcntl(file, F_SETFD, FD_CLOEXEC);
  if (failed) return make_error(errc::unavailable, "/proc/self/fd: " + failed.message());
  ::execv(program.c_str(), arguments);
  const int why = errno;
  return make_error(errc::unavailable, program.string() + ": " + std::strerror(why));
}

child_process::child_process(const std::vector<std::string>& command,
                             const std::vector<std::string>& environment,
                             const child_limits& limits)
    : deadline_(std::chrono::steady_clock::now() + limits.time),
      max_output_bytes_(limits.output_bytes) {
  auto output = make_pipe(), errors = make_pipe();
  const auto failure = [&](int number) {
    return make_error(errc::unavailable, command[0] + ": " + std::strerror(number));
  };
  // Without its pipes, it would write into the log of this process.
  auto started = !output.writing || !errors.writing
                     ? failure(EMFILE)
                     : spawn_process(command, environment, output.writing.get(),
                                     errors.writing.get(), leader_of::process_group);
  if (!started) {
    end_ = {.output = {}, .errors = started.error().context};
    return;
  }
  pid_ = *started;
  process_ = file_descriptor(::pidfd_open(pid_, 0)); // none before Linux 5.3
  output_ = std::move(output.reading);
  errors_ = std::move(errors.reading);
}

child_process::~child_process() {
  if (pid_ > 0) finish(child_end::way::too_slow);
}

std::optional<child_end> child_process::wait(std::chrono::milliseconds timeout) {
  if (pid_ < 0) return end_;
  if (std::chrono::steady_clock::now() >= deadline_) return finish(child_end::way::too_slow);
  // WNOWAIT leaves an ended program as a zombie. So no other process can get its id before
  // `finish` has killed the process group with that id.
  siginfo_t end{};
  const bool has_ended =
      ::waitid(P_PID, pid_, &end, WEXITED | WNOHANG | WNOWAIT) != 0 || end.si_pid != 0;
  // Without a pidfd, nothing interrupts poll when the program ends.
  if (!process_) timeout = std::min(timeout, std::chrono::milliseconds(has_ended ? 0 : 10));
  // poll ignores negative descriptors.
  std::array<pollfd, 3> all{
      {{output_.get(), POLLIN, 0}, {errors_.get(), POLLIN, 0}, {process_.get(), POLLIN, 0}}};
  ::poll(all.data(), all.size(), static_cast<int>(timeout.count()));
  const auto& [output, errors, process] = all;
  if (output.revents != 0 && !read_into(end_.output, output_.get())) output_.close();
  if (errors.revents != 0 && !read_into(end_.errors, errors_.get())) errors_.close();
  if (end_.output.size() + end_.errors.size() > max_output_bytes_)
    return finish(child_end::way::too_much_output);
  // The program is done when it has ended and its output is read. We do not wait for the end of
  // the pipes, because its own children may still hold them. Only an end before the poll
  // counts: poll examines one descriptor after the other, so the program can print and end
  // after poll has found the pipes empty. The pidfd only interrupts the wait.
  if (has_ended && output.revents == 0 && errors.revents == 0)
    return finish(child_end::way::exited);
  return std::nullopt;
}

child_end child_process::wait_for_end() {
  for (;;)
    if (auto ended = wait(std::chrono::milliseconds(100))) return std::move(*ended);
}

child_usage child_process::usage() const {
  child_usage used;
  for (const auto* name : {"/status", "/io"}) {
    std::ifstream file("/proc/" + std::to_string(pid_) + name);
    for (std::string key, rest; file >> key && std::getline(file, rest);) {
      const std::size_t number = std::strtoull(rest.c_str(), nullptr, 10);
      if (key == "Threads:") used.threads = number;
      if (key == "VmRSS:") used.resident_bytes = number * 1024;
      // "wchar" counts what system calls have written. "write_bytes" counts what goes to a
      // disk, also through mapped files. Each misses something, so we take the larger one.
      if (key == "wchar:" || key == "write_bytes:")
        used.written_bytes = std::max(used.written_bytes, number);
    }
  }
  return used;
}

child_end child_process::finish(child_end::way ending) {
  const auto pid = std::exchange(pid_, -1);
  ::kill(-pid, SIGKILL); // also what it has started
  int status = 0;
  while (::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  // If this is process 1 of a container, it inherits the children of the program, and must reap
  // them.
  while (::waitpid(-pid, nullptr, 0) > 0) {
  }
  end_.ending = ending;
  if (ending == child_end::way::exited) {
    if (WIFSIGNALED(status)) end_.ending = child_end::way::crashed;
    end_.code = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status);
  }
  return std::move(end_);
}

} // namespace tallymesh
