// What a job that an attacker has taken over can do. Each attempt runs in a process of its own,
// without the sandbox, and with it on this kernel and on one that has only the calls of
// Linux 4.19.
#include "messages/base/file_descriptor.hpp"
#include "tools/client/http_client.hpp"
#include "tools/job/dialer.hpp"
#include "tools/job/sandbox.hpp"

#include <arpa/inet.h>
#include <boost/test/unit_test.hpp>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <iconv.h>
#include <iostream>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <thread>

namespace sandbox_tests {

namespace fs = std::filesystem;
using attempt = std::function<bool()>;
enum class confinement { none, this_kernel, linux_4_19 };

/// All processors number the system calls of Linux 5.1 and later from 424 on.
bool forget_new_system_calls() {
  auto* const filter = ::seccomp_init(SCMP_ACT_ALLOW);
  for (int number = 424; number < 512; ++number)
    if (::seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), number, 0) != 0) return false;
  return ::seccomp_load(filter) == 0;
}

/// Many containers forbid user namespaces.
std::vector<confinement> sandboxes_here() {
  if (std::system("unshare --map-root-user --mount true") == 0)
    return {confinement::this_kernel, confinement::linux_4_19};
  std::cerr << "skipped: the sandbox without Landlock needs user namespaces\n";
  return {confinement::this_kernel};
}

struct listener {
  listener() {
    socklen_t size = sizeof address;
    BOOST_TEST_REQUIRE((::bind(socket, raw(), size) == 0 && ::listen(socket, 64) == 0
                        && ::getsockname(socket, raw(), &size) == 0));
  }
  ~listener() { ::close(socket); }
  sockaddr* raw() { return reinterpret_cast<sockaddr*>(&address); }
  std::uint16_t port() const { return ntohs(address.sin_port); }
  bool accepts(int from) { return ::connect(from, raw(), sizeof address) == 0; }
  /// Takes the connections that wait.
  int count_connections() const {
    int count = 0;
    while (tallymesh::file_descriptor(::accept(socket, nullptr, nullptr)))
      ++count;
    return count;
  }

  int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
};

struct node_with_job {
  node_with_job() {
    std::string name = fs::temp_directory_path() / "sandbox-XXXXXX";
    data = ::mkdtemp(name.data());
  }
  ~node_with_job() { fs::remove_all(data); }

  bool succeeds(const attempt& tried, confinement kind) {
    fs::remove_all(data);
    fs::create_directories(data / "job");
    std::ofstream(data / "key") << "secret";
    const auto child = ::fork();
    if (child == 0) {
      fs::current_path(data / "job");
      if (kind == confinement::linux_4_19 && !forget_new_system_calls()) ::_exit(2);
      if (kind != confinement::none)
        if (const auto entered =
                tallymesh::tally::job::enter_sandbox({"127.0.0.1", gateway.port(), 256 << 20});
            !entered) {
          std::cerr << entered.error().context << '\n';
          ::_exit(2);
        }
      ::_exit(tried() ? 0 : 1);
    }
    int status = 0;
    ::waitpid(child, &status, 0);
    BOOST_TEST_REQUIRE((WIFEXITED(status) && WEXITSTATUS(status) < 2));
    return WEXITSTATUS(status) == 0;
  }
  void check_refused(const char* what, const attempt& tried) {
    BOOST_TEST(succeeds(tried, confinement::none), what << " fails without the sandbox, too");
    for (const auto kind : sandboxes)
      BOOST_TEST(!succeeds(tried, kind), "a job can " << what << name_of(kind));
  }
  void check_allowed(const char* what, const attempt& tried) {
    for (const auto kind : sandboxes)
      BOOST_TEST(succeeds(tried, kind), "a job cannot " << what << name_of(kind));
  }
  static const char* name_of(confinement kind) {
    return kind == confinement::linux_4_19 ? " without Landlock" : "";
  }

  const std::vector<confinement> sandboxes = sandboxes_here();
  fs::path data;
  listener gateway, other;
};

BOOST_FIXTURE_TEST_SUITE(job_sandbox, node_with_job)

BOOST_AUTO_TEST_CASE(a_job_can_do_its_work) {
  check_allowed("write", [] { return !!(std::ofstream("report") << "x" << std::flush); });
  check_allowed("read time zones",
                [] { return !!std::ifstream("/usr/share/zoneinfo/Asia/Shanghai"); });
  check_allowed("open a removed file again", [] {
    const int file = ::open("unpacked", O_CREAT | O_RDWR, 0600);
    return ::unlink("unpacked") == 0 && std::ifstream("/proc/self/fd/" + std::to_string(file));
  });
  check_allowed("convert",
                [] { return std::intptr_t(::iconv_open("UTF-8", "GB18030")) != -1; });
  check_allowed("return memory", [] { return ::madvise(nullptr, 0, MADV_DONTNEED) == 0; });
  check_allowed("start a thread", [] { return std::thread([] {}).join(), true; });
}

BOOST_AUTO_TEST_CASE(a_job_cannot_reach_the_files_of_the_node) {
  check_refused("read", [] { return ::open("../key", O_RDONLY) >= 0; });
  check_refused("write", [] { return ::open("../key", O_WRONLY) >= 0; });
  check_refused("open", [] { return ::open("../key", O_ACCMODE) >= 0; });
  // Without Landlock the key is out of sight, so only a visible file shows the filter.
  check_refused("open in mode 3",
                [] { return std::ofstream("file") && ::open("file", O_ACCMODE) >= 0; });
  check_refused("empty", [] { return ::open("../key", O_ACCMODE | O_TRUNC) >= 0; });
  check_refused("truncate", [] { return ::truncate("../key", 0) == 0; });
  check_refused("chmod", [] { return ::chmod("../key", 0644) == 0; });
  check_refused("remove", [] { return ::unlink("../key") == 0; });
  check_refused("move", [] { return ::rename("../key", "key") == 0; });
  check_refused("link", [] { return ::link("../key", "key") == 0; });
  check_refused("symlink", [] { return ::symlink("../key", "key") == 0; });
  check_refused("create", [] { return ::open("../new", O_CREAT | O_WRONLY, 0600) >= 0; });
  check_refused("list", [&] { return ::open(data.c_str(), O_RDONLY) >= 0; });
  for (const auto* root : {"", "/..", "../../..", "/host", "/proc/self/root",
                           "/proc/self/fd/../root", "/usr/share/zoneinfo/../../.."})
    check_allowed("be kept from the key",
                  [&] { return !std::ifstream(root + (data / "key").string()); });
  check_refused("read /etc", [] { return !!std::ifstream("/etc/passwd"); });
  check_refused("open a device", [] { return !!std::ifstream("/dev/zero"); });
  for (const auto* file : {"/usr/share/zoneinfo/UTC", "/usr/share/zoneinfo/Asia/Shanghai"})
    check_allowed("be kept from writing time zones",
                  [&] { return ::open(file, O_WRONLY) < 0; });
}

BOOST_AUTO_TEST_CASE(a_job_cannot_reach_other_processes) {
  const auto node = ::getpid();
  const auto environment = "/proc/" + std::to_string(node) + "/environ";
  check_refused("inspect", [&] { return ::open(environment.c_str(), O_RDONLY) >= 0; });
  check_refused("signal", [&] { return ::kill(node, 0) == 0; });
  check_refused("signal a thread", [&] { return ::tgkill(node, node, 0) == 0; });
  check_refused("order SIGIO", [&] {
    return ::fcntl(::open("file", O_CREAT | O_RDWR, 0600), F_SETOWN, node) == 0;
  });
  check_refused("limit", [&] {
    rlimit limit{};
    return ::prlimit(node, RLIMIT_NOFILE, nullptr, &limit) == 0;
  });
  check_refused("fork", [] { return ::fork() >= 0; });
  check_refused("run a program", [] { return ::execl("/bin/true", "true", nullptr) == 0; });
  // The system may forbid these to all, but with another error.
  const auto is_known = [](long outcome) { return outcome >= 0 || errno != ENOSYS; };
  check_refused("debug",
                [&] { return is_known(::ptrace(PTRACE_PEEKDATA, node, nullptr, nullptr)); });
  check_refused("read memory",
                [&] { return is_known(::process_vm_readv(node, nullptr, 0, nullptr, 0, 0)); });
  check_refused("mount", [&] { return is_known(::mount("", "missing", "proc", 0, nullptr)); });
  check_refused("poison memory",
                [&] { return is_known(::madvise(nullptr, 0, MADV_HWPOISON)); });
  check_refused("change its root", [&] { return is_known(::chroot(".")); });
  check_refused("leave its namespaces", [&] { return is_known(::setns(-1, 0)); });
}

BOOST_AUTO_TEST_CASE(a_job_reaches_only_its_gateway) {
  check_allowed("ask", [&] {
    // No answer comes, because nobody accepts the connection.
    return !tallymesh::client::http_client({false, "127.0.0.1", other.port()})
                .send({.path = "/", .timeout = std::chrono::milliseconds(1)});
  });
  BOOST_TEST(gateway.count_connections() == std::ssize(sandboxes));
  BOOST_TEST(other.count_connections() == 0);

  for (const int family : {AF_INET, AF_UNIX})
    for (const int type : {SOCK_STREAM, SOCK_DGRAM})
      check_refused("create a socket", [&] { return ::socket(family, type, 0) >= 0; });
  check_refused("use netlink", [] { return ::socket(AF_NETLINK, SOCK_RAW, 0) >= 0; });
  check_refused("create a pair of sockets", [] {
    int ends[2];
    return ::socketpair(AF_UNIX, SOCK_DGRAM, 0, ends) == 0;
  });
}

BOOST_AUTO_TEST_CASE(a_job_cannot_turn_its_sockets_elsewhere) {
  const auto channel = tallymesh::tally::job::start_dialer(gateway.address);
  const auto dialed = [&] { return tallymesh::tally::job::dial(channel.get()).release(); };
  check_allowed("dial", [&] { return dialed() >= 0; });
  gateway.count_connections();
  check_refused("connect again", [&] {
    const int socket = dialed();
    const sockaddr nowhere{AF_UNSPEC, {}};
    return ::connect(socket, &nowhere, sizeof nowhere) == 0 && other.accepts(socket);
  });
  check_refused("use TCP Fast Open", [&] {
    return ::sendto(dialed(), "x", 1, MSG_FASTOPEN, other.raw(), sizeof other.address) >= 0
           || errno != ENOSYS;
  });

  // The kernel chooses an abstract name.
  const tallymesh::file_descriptor service(::socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0));
  sockaddr_un name{AF_UNIX, {}};
  auto* const raw = reinterpret_cast<sockaddr*>(&name);
  socklen_t size = sizeof name;
  BOOST_TEST_REQUIRE((::bind(service.get(), raw, sizeof name.sun_family) == 0
                      && ::getsockname(service.get(), raw, &size) == 0));
  check_allowed("write to the dialer",
                [&] { return ::sendto(channel.get(), "x", 1, 0, raw, size) == 1; });
  char got = 0;
  BOOST_TEST(::read(service.get(), &got, 1) < 0);
}

BOOST_AUTO_TEST_CASE(a_job_has_limited_memory_and_files) {
  check_refused("take 300 MiB", [] {
    return ::mmap(nullptr, 300 << 20, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
           != MAP_FAILED;
  });
  check_refused("share 300 MiB", [] {
    return ::mmap(nullptr, 300 << 20, PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0)
           != MAP_FAILED;
  });
  check_refused("make a file of 300 MiB", [] {
    std::signal(SIGXFSZ, SIG_IGN);
    return ::ftruncate(::open("file", O_CREAT | O_RDWR, 0600), 300 << 20) == 0;
  });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace sandbox_tests
