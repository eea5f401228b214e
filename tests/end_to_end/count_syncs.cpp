// Preloaded into nodes by the test `idle`. Each sync adds a byte to the file $COUNT_SYNCS.PID.
// Writes with O_DSYNC are not counted; the test sees them as written bytes.
// With $KILL_AT_SYNC, the process is killed before the sync with that number, counted from 1.
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <dlfcn.h>
#include <fcntl.h>
#include <string>
#include <sys/mman.h>
#include <unistd.h>

namespace {

void count() {
  static const char* const fatal = std::getenv("KILL_AT_SYNC");
  static std::atomic<int> syncs = 0;
  if (fatal != nullptr && std::to_string(++syncs) == fatal) std::raise(SIGKILL);
  static const int file = [] {
    const char* name = std::getenv("COUNT_SYNCS");
    if (name == nullptr) return -1;
    return ::open((std::string(name) + "." + std::to_string(::getpid())).c_str(),
                  O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  }();
  if (file >= 0 && ::write(file, "x", 1) != 1) std::abort();
}

template <class... Ts>
int call_next(const char* name, Ts... xs) {
  count();
  return reinterpret_cast<int (*)(Ts...)>(::dlsym(RTLD_NEXT, name))(xs...);
}

} // namespace

extern "C" {
int fsync(int file) { return call_next("fsync", file); }
int fdatasync(int file) { return call_next("fdatasync", file); }
int syncfs(int file) noexcept { return call_next("syncfs", file); }
int msync(void* begin, size_t bytes, int flags) {
  return call_next("msync", begin, bytes, flags);
}
}
