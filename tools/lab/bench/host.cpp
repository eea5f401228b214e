#include "tools/lab/bench/host.hpp"

#include "tools/common/membership/directory.hpp"
#include "tools/common/processes.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <grp.h>
#include <iostream>
#include <netinet/tcp.h>
#include <sstream>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

constexpr uid_t nobody = 65534;
constexpr auto sync_counter = "libtallymesh_sync_counter.so";
volatile std::sig_atomic_t interrupted = 0;

void check_call(bool ok, const char* name) {
  if (!ok) fail(std::string(name) + ": " + std::strerror(errno));
}

sockaddr_in loopback(std::uint16_t port) {
  return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
}

void add_process(usage& sum, const fs::path& process) {
  std::error_code ended;
  for (const auto& thread : fs::directory_iterator(process / "task", ended)) {
    const auto name = read_text(thread.path() / "comm");
    // `schedstat` begins with the nanoseconds for which the thread has run.
    sum.cpu_s[name.substr(0, name.find('\n'))] +=
        number_after(read_text(thread.path() / "schedstat"), "") / 1e9;
  }
}

/// The time that a hypervisor has stolen, for each core. It is the eighth number in /proc/stat.
double steal_s() {
  std::istringstream counters(read_text("/proc/stat"));
  std::string field;
  for (int i = 0; i <= 8; ++i)
    counters >> field;
  return number_after(field, "") / ::sysconf(_SC_CLK_TCK) / ::sysconf(_SC_NPROCESSORS_ONLN);
}

} // namespace

void fail(const std::string& why) { throw std::runtime_error(why); }

double now_s() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch())
      .count();
}

void catch_interrupts() {
  for (const int each : {SIGINT, SIGTERM})
    std::signal(each, [](int) { interrupted = 1; });
}

void check_interrupt() {
  if (interrupted) fail("interrupted");
}

void wait_until(const std::string& description, const std::function<bool()>& done,
                double limit_s) {
  for (const auto start_s = now_s(); !done(); ::usleep(10'000)) {
    check_interrupt();
    if (now_s() - start_s > limit_s) fail("timeout while waiting for " + description);
  }
}

std::string read_text(const fs::path& file) {
  std::ostringstream text;
  text << std::ifstream(file).rdbuf();
  return text.str();
}

double number_after(const std::string& text, const std::string& label) {
  const auto at = text.find(label);
  return at == text.npos ? 0 : std::atof(text.c_str() + at + label.size());
}

std::vector<std::string> split(const std::string& list) {
  std::vector<std::string> out;
  std::istringstream in(list);
  for (std::string each; std::getline(in, each, ',');)
    out.push_back(each);
  return out;
}

void sync_disk() {
  const int directory = ::open(fs::temp_directory_path().c_str(), O_RDONLY);
  ::syncfs(directory);
  ::close(directory);
}

double allocated_bytes(const fs::path& directory) {
  double sum = 0;
  for (const auto& file : fs::directory_iterator(directory))
    if (struct stat found; ::lstat(file.path().c_str(), &found) == 0)
      sum += 512.0 * found.st_blocks;
  return sum;
}

std::uint16_t free_port() {
  if (const auto ports = membership::find_free_ports(1)) return ports->front();
  fail("no free port");
}

int connect_to(std::uint16_t port) {
  const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), enabled = 1;
  check_call(socket >= 0, "socket");
  const timeval limit{60, 0};
  ::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &enabled, sizeof enabled);
  ::setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  const auto address = loopback(port);
  check_call(::connect(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address)
                 == 0,
             "connect");
  return socket;
}

void write_all(int socket, std::string_view data) {
  while (!data.empty()) {
    const auto written = ::write(socket, data.data(), data.size());
    check_call(written > 0, "write");
    data.remove_prefix(written);
  }
}

std::string_view read_some(int socket) {
  static char buffer[256 * 1024];
  const auto size = ::read(socket, buffer, sizeof buffer);
  if (size <= 0) fail("a node closed its connection");
  return {buffer, static_cast<std::size_t>(size)};
}

workspace::workspace(int stop_signal, bool unprivileged)
    : stop_signal_(stop_signal), as_nobody_(unprivileged && ::geteuid() == 0) {
  auto name = fs::absolute(fs::temp_directory_path() / "tally-bench-XXXXXX").string();
  check_call(::mkdtemp(name.data()) != nullptr, "mkdtemp");
  directory_ = name;
  // A copy, because `nobody` may have no access to the original.
  fs::copy(program_directory() / sync_counter, directory_);
  if (as_nobody_) check_call(::chown(name.c_str(), nobody, nobody) == 0, "chown");
}

workspace::~workspace() {
  // A measurement has failed. The log may say why, and is about to be deleted.
  if (std::uncaught_exceptions() > 0 && !interrupted)
    std::cerr << last_lines(directory_ / "log", 10) << '\n';
  while (!children_.empty())
    stop(children_.back());
  std::error_code ignored;
  fs::remove_all(directory_, ignored);
}

pid_t workspace::fork(const std::function<void()>& body) {
  const pid_t child = ::fork();
  check_call(child >= 0, "fork");
  if (child > 0) return children_.emplace_back(child);
  try {
    if (as_nobody_)
      check_call(!::setgroups(0, nullptr) && !::setgid(nobody) && !::setuid(nobody), "setuid");
    // The child must not outlive the benchmark. This comes after `setuid`, which would clear
    // the setting.
    ::prctl(PR_SET_PDEATHSIG, stop_signal_);
    fs::current_path(directory_);
    const int log = ::open("log", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    ::dup2(log, STDOUT_FILENO);
    ::dup2(log, STDERR_FILENO);
    body();
  } catch (const std::exception& failure) {
    std::cerr << failure.what() << '\n';
  }
  ::_exit(1);
}

pid_t workspace::start(std::vector<std::string> arguments,
                       const environment_variables& variables) {
  return fork([&] {
    ::setenv("LD_PRELOAD", (directory_ / sync_counter).c_str(), 1);
    ::setenv("TALLYMESH_SYNC_COUNTER", (directory_ / "syncs").c_str(), 1);
    // A program that was built with AddressSanitizer would refuse to start, because our library
    // is loaded before its runtime.
    ::setenv("ASAN_OPTIONS", "verify_asan_link_order=0", 0);
    for (const auto& [name, value] : variables)
      ::setenv(name.c_str(), value.c_str(), 1);
    std::vector<char*> list;
    for (auto& each : arguments)
      list.push_back(each.data());
    list.push_back(nullptr);
    check_call(::execvp(list[0], list.data()) == 0, list[0]);
  });
}

void workspace::run(const std::vector<std::string>& arguments) {
  const auto child = start(arguments);
  wait_until(arguments[0], [&] { return has_succeeded(child, arguments[0]); });
}

void workspace::require(const std::string& program, const std::string& package) {
  try {
    run({program, "--version"});
  } catch (const std::exception& failure) {
    fail(std::string(failure.what()) + "; install the package " + package);
  }
}

bool workspace::has_succeeded(pid_t child, const std::string& name) {
  int status = 0;
  if (::waitpid(child, &status, WNOHANG) != child) return false;
  std::erase(children_, child);
  if (status != 0) fail(name + " failed");
  return true;
}

void workspace::stop(pid_t child) {
  ::kill(child, stop_signal_);
  ::waitpid(child, nullptr, 0);
  std::erase(children_, child);
}

usage workspace::used() const {
  usage sum;
  for (const auto& process : fs::directory_iterator("/proc")) {
    const auto status = read_text(process.path() / "status");
    const auto is_child = [&](const char* label) {
      return std::ranges::count(children_, number_after(status, label)) > 0;
    };
    // Our children count, and theirs too, such as the backends of PostgreSQL.
    if (!is_child("\nPid:") && !is_child("\nPPid:")) continue;
    add_process(sum, process.path());
    sum.written_bytes += number_after(read_text(process.path() / "io"), "\nwchar:");
    const auto peak_bytes = 1024 * number_after(status, "VmHWM:");
    sum.peak_memory_bytes = std::max(sum.peak_memory_bytes, peak_bytes);
    sum.peak_memory_sum_bytes += peak_bytes;
  }
  for (const auto& file : fs::recursive_directory_iterator(directory_))
    if (struct stat found;
        file.path() != directory_ / "log" && ::lstat(file.path().c_str(), &found) == 0)
      sum.disk_bytes += 512.0 * found.st_blocks;
  // sync_counter.cpp keeps its counter in this file, as one binary number.
  std::uint64_t syncs = 0;
  read_text(directory_ / "syncs").copy(reinterpret_cast<char*>(&syncs), sizeof syncs);
  sum.syncs = syncs;
  sum.loopback_bytes = number_after(read_text("/proc/net/dev"), " lo:");
  sum.steal_s = steal_s();
  sum.client_cpu_s = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
  return sum;
}

} // namespace tallymesh::tally::bench
