#include "actors/reconciler/child_process.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>

extern "C" {
#include <sys/pidfd.h> // of glibc 2.36, lacks this for C++
}

namespace tallymesh::reconciler {

namespace {

using clock = std::chrono::steady_clock;

class descriptor {
public:
  descriptor() = default;
  explicit descriptor(int raw) : raw_(raw) {}
  descriptor(descriptor&& other) noexcept : raw_(std::exchange(other.raw_, -1)) {}
  descriptor& operator=(descriptor&& other) noexcept {
    std::swap(raw_, other.raw_);
    return *this;
  }
  ~descriptor() { shut(); }
  void shut() {
    if (raw_ >= 0) ::close(std::exchange(raw_, -1));
  }
  int get() const { return raw_; }

private:
  int raw_ = -1;
};

struct pipe_ends {
  descriptor from, to;
};
pipe_ends make_pipe() {
  int raw[2] = {-1, -1};
  if (::pipe2(raw, O_CLOEXEC) != 0) return {};
  ::fcntl(raw[0], F_SETFL, O_NONBLOCK);
  return {descriptor(raw[0]), descriptor(raw[1])};
}

std::vector<char*> pointers(const std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (const auto& each : texts)
    out.push_back(const_cast<char*>(each.c_str()));
  out.push_back(nullptr);
  return out;
}

/// Returns 0 or an error number. The child gets no files, blocked signals or ignored signals of
/// this process.
int spawn(pid_t& child, const std::vector<std::string>& command,
          const std::vector<std::string>& environment, int output, int errors) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&files, output, 1);
  posix_spawn_file_actions_adddup2(&files, errors, 2);
  posix_spawn_file_actions_addclosefrom_np(&files, 3);
  posix_spawnattr_t how;
  posix_spawnattr_init(&how);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawnattr_setsigmask(&how, &none);
  posix_spawnattr_setsigdefault(&how, &all);
  posix_spawnattr_setpgroup(&how, 0);
  posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF
                                     | POSIX_SPAWN_SETPGROUP);
  const int failed = ::posix_spawn(&child, command[0].c_str(), &files, &how,
                                   pointers(command).data(), pointers(environment).data());
  posix_spawnattr_destroy(&how);
  posix_spawn_file_actions_destroy(&files);
  return failed;
}

/// Reads what is there. False at the end of the stream.
bool read_into(std::string& out, int from) {
  std::array<char, 64 * 1024> part;
  const auto size = ::read(from, part.data(), part.size());
  if (size > 0) out.append(part.data(), static_cast<std::size_t>(size));
  return size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR));
}

/// Collects the output until the child ends or must be killed.
child_end::way follow(child_end& out, pipe_ends& output, pipe_ends& errors, int child_fd,
                      const child_limits& limits, int cancel_fd) {
  const auto deadline = clock::now() + limits.time;
  for (;;) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(deadline - clock::now());
    if (left.count() <= 0) return child_end::way::too_slow;
    // poll ignores negative descriptors.
    std::array<pollfd, 4> all{{{cancel_fd, POLLIN, 0},
                               {output.from.get(), POLLIN, 0},
                               {errors.from.get(), POLLIN, 0},
                               {child_fd, POLLIN, 0}}};
    ::poll(all.data(), all.size(),
           static_cast<int>(std::min<std::int64_t>(left.count(), 60'000)));
    if (all[0].revents != 0) return child_end::way::cancelled;
    if (all[1].revents != 0 && !read_into(out.output, output.from.get())) output.from.shut();
    if (all[2].revents != 0 && !read_into(out.errors, errors.from.get())) errors.from.shut();
    if (out.output.size() + out.errors.size() > limits.output_bytes)
      return child_end::way::too_much_output;
    // Its own children may still hold the pipes, so their end does not matter.
    if (all[3].revents != 0 && all[1].revents == 0 && all[2].revents == 0)
      return child_end::way::exited;
  }
}

} // namespace

child_end run_child(const std::vector<std::string>& command,
                    const std::vector<std::string>& environment, const child_limits& limits,
                    int cancel_fd) {
  child_end out;
  auto output = make_pipe(), errors = make_pipe();
  pid_t child = -1;
  int failed = 0;
  // The child inherits the priority of this thread, so it has it from its first instruction.
  std::thread([&] {
    ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), 10);
    failed = spawn(child, command, environment, output.to.get(), errors.to.get());
  }).join();
  if (failed != 0) {
    out.errors = command[0] + ": " + std::strerror(failed);
    return out;
  }
  output.to.shut();
  errors.to.shut();
  const descriptor child_fd(::pidfd_open(child, 0));
  out.how = follow(out, output, errors, child_fd.get(), limits, cancel_fd);
  ::kill(-child, SIGKILL); // also what it has started
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (out.how != child_end::way::exited) return out;
  if (WIFSIGNALED(status)) out.how = child_end::way::crashed;
  out.code = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status);
  return out;
}

} // namespace tallymesh::reconciler
