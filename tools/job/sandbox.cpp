#include "tools/job/sandbox.hpp"

#include "messages/base/file_descriptor.hpp"
#include "tools/job/dialed_channel.hpp"
#include "tools/job/dialer.hpp"

#include <arpa/inet.h>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <gnu/libc-version.h>
#include <linux/capability.h>
#include <linux/landlock.h>
#include <map>
#include <memory>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <vector>

namespace tallymesh::tally::job {

namespace {

constexpr int low_priority = 15;
constexpr rlim_t max_file_bytes = 256 << 20, max_open_files = 64;
/// To read a contract, each Lua state reserves 1 GiB of addresses, and 4 GiB more for a moment.
constexpr rlim_t reserved_address_bytes = rlim_t{6} << 30;

result<void> check(bool succeeded, const char* step) {
  if (succeeded) return {};
  const std::string cause = std::strerror(errno);
  return error{errc::unsupported, std::string(step) + " failed: " + cause, "no_sandbox"};
}

result<void> limit_resources(std::size_t memory_bytes) {
  std::size_t pages = 0, data_pages = 0, other = 0;
  std::ifstream usage("/proc/self/statm");
  // The first number is the size of the address space, and the sixth that of data and stack.
  usage >> pages >> other >> other >> other >> other >> data_pages;
  TALLYMESH_CHECK(check(!!usage, "/proc/self/statm"));
  const auto page_bytes = static_cast<std::size_t>(::getpagesize());
  const std::pair<int, rlim_t> limits[] = {
      {RLIMIT_DATA, data_pages * page_bytes + memory_bytes},
      {RLIMIT_AS, pages * page_bytes + memory_bytes + reserved_address_bytes},
      {RLIMIT_FSIZE, max_file_bytes},
      {RLIMIT_NOFILE, max_open_files},
      {RLIMIT_CORE, 0}};
  for (const auto& [resource, max_value] : limits) {
    rlimit limit{};
    ::getrlimit(resource, &limit);
    limit.rlim_cur = limit.rlim_max = std::min(limit.rlim_max, max_value);
    TALLYMESH_CHECK(check(::setrlimit(resource, &limit) == 0, "setrlimit"));
  }
  ::setpriority(PRIO_PROCESS, 0, low_priority);
  std::ofstream("/proc/self/oom_score_adj") << 1000; // the kernel kills it first
  return check(::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0, "prctl");
}

result<void> connect_through_dialer(const sandbox_limits& limits) {
  sockaddr_in gateway{.sin_family = AF_INET, .sin_port = htons(limits.port)};
  if (::inet_pton(AF_INET, limits.host.c_str(), &gateway.sin_addr) != 1)
    return make_error(errc::bad_config,
                      "the gateway is " + limits.host + ", expected an IPv4 address");
  auto channel = start_dialer(gateway);
  TALLYMESH_CHECK(check(!!channel, "starting the dialer"));
  connect_clients_through(std::move(channel));
  return {};
}

/// Where the time zones are, and where iconv loads GB18030 and other encodings from. One that
/// does not exist stays forbidden.
std::vector<std::filesystem::path> readable_directories() {
  std::vector<std::filesystem::path> all{"/usr/share/zoneinfo"};
  if (Dl_info libc{}; ::dladdr(::gnu_get_libc_version(), &libc) != 0)
    all.push_back(std::filesystem::path(libc.dli_fname).parent_path() / "gconv");
  for (const auto* variable : {"TZDIR", "GCONV_PATH"})
    if (const auto* directory = std::getenv(variable); directory && *directory == '/')
      all.emplace_back(directory);
  std::erase_if(all, [](const auto& path) {
    std::error_code missing;
    return !is_directory(path, missing);
  });
  return all;
}

/// Landlock denies each right in `handled`, except below the directories that a rule allows.
/// The rights of version 1 are the bits below LANDLOCK_ACCESS_FS_REFER.
///
/// The headers of Debian 12 end with version 2 of Landlock. The number for `truncate` is from
/// https://docs.kernel.org/userspace-api/landlock.html.
result<void> limit_files_by_landlock(long version) {
  const std::uint64_t truncate = version >= 3 ? 1 << 14 : 0;
  const std::uint64_t handled = (LANDLOCK_ACCESS_FS_REFER - 1) | truncate;
  const file_descriptor rules(
      static_cast<int>(::syscall(SYS_landlock_create_ruleset, &handled, sizeof handled, 0)));
  TALLYMESH_CHECK(check(!!rules, "Landlock"));
  const auto allow = [&](const std::filesystem::path& path, std::uint64_t rights) {
    const file_descriptor directory(::open(path.c_str(), O_PATH | O_DIRECTORY));
    const landlock_path_beneath_attr rule{rights, directory.get()};
    return check(
        ::syscall(SYS_landlock_add_rule, rules.get(), LANDLOCK_RULE_PATH_BENEATH, &rule, 0)
            == 0,
        "Landlock");
  };
  TALLYMESH_CHECK(allow(".", LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE
                                 | truncate | LANDLOCK_ACCESS_FS_MAKE_REG
                                 | LANDLOCK_ACCESS_FS_REMOVE_FILE));
  for (const auto& path : readable_directories())
    TALLYMESH_CHECK(allow(path, LANDLOCK_ACCESS_FS_READ_FILE));
  return check(::syscall(SYS_landlock_restrict_self, rules.get(), 0) == 0, "Landlock");
}

/// The process keeps its user and group, and may change its own view of the mounts.
result<void> enter_namespaces() {
  const auto same = [](auto id) {
    return std::to_string(id) + " " + std::to_string(id) + " 1";
  };
  const std::pair<const char*, std::string> settings[] = {
      {"/proc/self/setgroups", "deny"},
      {"/proc/self/uid_map", same(::geteuid())},
      {"/proc/self/gid_map", same(::getegid())}};
  TALLYMESH_CHECK(
      check(::unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0, "creating a user namespace"));
  for (const auto& [file, text] : settings)
    TALLYMESH_CHECK(check(!!(std::ofstream(file) << text << std::flush), file));
  return check(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0, "mount");
}

/// Makes `source` appear at `target`.
result<void> bind_directory(const std::filesystem::path& source,
                            const std::filesystem::path& target, unsigned long flags) {
  std::error_code ignored; // mount reports it
  create_directories(target, ignored);
  struct statvfs before {};
  const auto step = "mounting " + target.string();
  TALLYMESH_CHECK(check(::mount(source.c_str(), target.c_str(), nullptr, MS_BIND, nullptr) == 0
                            && ::statvfs(target.c_str(), &before) == 0,
                        step.c_str()));
  // A user namespace cannot lift a restriction of the host, so the remount fails unless it
  // repeats those of the source.
  flags |= MS_BIND | MS_REMOUNT | MS_NOSUID | MS_NODEV;
  if ((before.f_flag & ST_NOEXEC) != 0) flags |= MS_NOEXEC;
  if ((before.f_flag & ST_RDONLY) != 0) flags |= MS_RDONLY;
  return check(::mount(nullptr, target.c_str(), nullptr, flags, nullptr) == 0, step.c_str());
}

/// For kernels without Landlock: a new root that has only the directories of the job. An empty
/// tmpfs becomes the root, and the old root stays at /host while we bind directories from it.
/// Then we detach the old root, and drop the capabilities that the new user namespace gave us.
result<void> limit_files_by_mounts() {
  // An unpacked archive has no other name than its descriptor.
  std::map<std::filesystem::path, std::filesystem::path> sources{
      {"/proc/self/fd", "/host/proc/self/fd"}};
  for (const auto& path : readable_directories()) {
    // The C library may know a directory by its real path, or by a symbolic link.
    const auto real = canonical(path);
    sources[path] = sources[real] = "/host" / real.relative_path();
  }
  TALLYMESH_CHECK(enter_namespaces());
  // The new root must be mounted somewhere until pivot_root, and /proc is known to exist.
  TALLYMESH_CHECK(check(::mount("job", "/proc", "tmpfs", MS_NOSUID | MS_NODEV, "size=64k") == 0
                            && ::mkdir("/proc/host", 0700) == 0,
                        "mounting a tmpfs"));
  TALLYMESH_CHECK(check(::syscall(SYS_pivot_root, "/proc", "/proc/host") == 0, "pivot_root"));
  // The working directory is still that of the job, although its path has changed.
  TALLYMESH_CHECK(bind_directory(".", "/job", MS_NOEXEC));
  for (const auto& [target, source] : sources)
    TALLYMESH_CHECK(bind_directory(source, target, MS_RDONLY));
  constexpr auto read_only = MS_BIND | MS_REMOUNT | MS_RDONLY | MS_NOSUID | MS_NODEV;
  TALLYMESH_CHECK(check(::chdir("/job") == 0 && ::umount2("/host", MNT_DETACH) == 0
                            && ::mount(nullptr, "/", nullptr, read_only, nullptr) == 0,
                        "leaving the root of the host"));
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  const __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3]{};
  return check(::syscall(SYS_capset, &header, none) == 0, "capset");
}

struct allowed_call {
  const char* name;
  std::vector<scmp_arg_cmp> conditions{};
};

/// The system calls that a job may make. We rely on Landlock or the namespaces only for access
/// to files. Calls that they do not confine must stay out of this list: signals to other
/// processes, new sockets, connect, mounts, chmod, truncate. libseccomp leaves out the names
/// that a processor does not have.
std::vector<allowed_call> allowed_calls() {
  // clang-format off
  std::vector<allowed_call> all{
      {"read"}, {"readv"}, {"pread64"}, {"write"}, {"writev"}, {"pwrite64"}, {"lseek"}, {"close"},
      {"stat"}, {"lstat"}, {"fstat"}, {"newfstatat"}, {"statx"}, {"access"}, {"faccessat"},
      {"getcwd"}, {"ftruncate"}, {"unlink"}, {"unlinkat"}, {"rename"}, {"renameat"},
      {"brk"}, {"mprotect"}, {"mremap"}, {"munmap"},
      {"futex"}, {"set_robust_list"}, {"rseq"}, {"sched_yield"}, {"sched_getaffinity"},
      {"rt_sigaction"}, {"rt_sigprocmask"}, {"rt_sigreturn"}, {"sigaltstack"}, {"restart_syscall"},
      {"clock_gettime"}, {"gettimeofday"}, {"clock_nanosleep"}, {"nanosleep"}, {"getrandom"},
      {"getpid"}, {"gettid"}, {"getuid"}, {"geteuid"}, {"exit"}, {"exit_group"},
      {"poll"}, {"ppoll"}, {"epoll_create1"}, {"epoll_ctl"}, {"epoll_wait"}, {"epoll_pwait"},
      {"eventfd2"}, {"timerfd_create"}, {"timerfd_settime"},
      {"getsockopt"}, {"getsockname"}, {"getpeername"}, {"recvfrom"}, {"recvmsg"},
      {"shutdown"}};
  // clang-format on
  const auto bits = [](unsigned argument, scmp_datum_t mask, scmp_datum_t value) {
    return scmp_arg_cmp{argument, SCMP_CMP_MASKED_EQ, mask, value};
  };
  const auto is = [&](unsigned argument, int value) {
    return bits(argument, UINT32_MAX, static_cast<scmp_datum_t>(value));
  };
  // Two ways to open a file get past Landlock, so these rules leave them out. Before version 3,
  // O_RDONLY with O_TRUNC empties a file that may only be read. And any file or device can be
  // opened in access mode 3, which neither reads nor writes.
  for (const auto flags : {bits(2, O_TRUNC | O_ACCMODE, O_RDONLY), bits(2, O_ACCMODE, O_WRONLY),
                           bits(2, O_ACCMODE, O_RDWR)})
    all.push_back({"openat", {flags}});
  for (const int command : {F_GETFD, F_SETFD, F_GETFL, F_SETFL})
    all.push_back({"fcntl", {is(1, command)}});
  // RLIMIT_DATA counts neither shared memory nor stacks, so a job could use them to exceed its
  // limit. Anonymous memory must therefore be private, and must not grow down.
  all.push_back({"mmap", {bits(3, MAP_TYPE | MAP_GROWSDOWN, MAP_PRIVATE)}});
  all.push_back({"mmap", {bits(3, MAP_ANONYMOUS, 0)}});
  // Only advice below 64. As root, MADV_HWPOISON (100) would take memory of the host out of
  // service.
  all.push_back({"madvise", {bits(2, ~std::uint32_t{63}, 0)}});
  // With these flags, `clone` can start threads, but no processes.
  constexpr auto thread = CLONE_THREAD | CLONE_FILES;
  // TCP Fast Open would connect a socket to another address.
  all.insert(all.end(), {{"sendto", {bits(3, MSG_FASTOPEN, 0)}},
                         {"sendmsg", {bits(2, MSG_FASTOPEN, 0)}},
                         {"setsockopt", {is(1, IPPROTO_TCP), is(2, TCP_NODELAY)}},
                         {"setsockopt", {is(1, SOL_SOCKET), is(2, SO_KEEPALIVE)}},
                         {"ioctl", {is(1, FIONBIO)}},
                         {"clone", {bits(0, thread, thread)}},
                         {"tgkill", {is(0, ::getpid())}}});
  return all;
}

/// All other calls fail with ENOSYS, so that the C library tries older ones.
result<void> limit_system_calls() {
  const std::unique_ptr<void, void (*)(void*)> filter(::seccomp_init(SCMP_ACT_ERRNO(ENOSYS)),
                                                      ::seccomp_release);
  TALLYMESH_CHECK(check(filter != nullptr, "seccomp"));
  for (const auto& [name, conditions] : allowed_calls()) {
    errno = -::seccomp_rule_add_array(
        filter.get(), SCMP_ACT_ALLOW, ::seccomp_syscall_resolve_name(name),
        static_cast<unsigned>(conditions.size()), conditions.data());
    TALLYMESH_CHECK(check(errno == 0, name));
  }
  errno = -::seccomp_load(filter.get());
  return check(errno == 0, "seccomp");
}

} // namespace

/// The order matters. The limits need /proc, which is out of reach later. The dialer is forked
/// before the restrictions, because a child inherits them. Landlock and seccomp need
/// PR_SET_NO_NEW_PRIVS. The filter comes last, because it forbids the calls of the other steps.
result<void> enter_sandbox(const sandbox_limits& limits) {
  TALLYMESH_CHECK(limit_resources(limits.memory_bytes));
  TALLYMESH_CHECK(connect_through_dialer(limits));
  TALLYMESH_CHECK(check(::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "prctl"));
  const auto landlock =
      ::syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION);
  TALLYMESH_CHECK(landlock >= 1 ? limit_files_by_landlock(landlock) : limit_files_by_mounts());
  return limit_system_calls();
}

} // namespace tallymesh::tally::job
