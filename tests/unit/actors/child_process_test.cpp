// Programs that hang, print without end or die.
#include "messages/base/child_process.hpp"

#include <boost/test/unit_test.hpp>
#include <csignal>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

namespace child_process_tests {

using namespace tallymesh;
using way = child_end::way;
using std::chrono::minutes;

namespace {

child_end run_to_end(const std::vector<std::string>& command, std::chrono::milliseconds time) {
  child_process child(command, {"PATH=/usr/bin:/bin", "WORD=given"}, {time, 100'000});
  return child.wait_for_end();
}

child_end run_script(const std::string& script, std::chrono::milliseconds time = minutes(2)) {
  return run_to_end({"/bin/sh", "-c", script}, time);
}

bool is_alive(const std::string& pid) { return ::kill(std::stoi(pid), 0) == 0; }

} // namespace

BOOST_AUTO_TEST_SUITE(child_processes)

BOOST_AUTO_TEST_CASE(output_errors_and_exit_code_are_returned) {
  const auto done = run_script("echo $WORD $HOME; echo wrong >&2; exit 1");
  BOOST_TEST((done.ending == way::exited));
  BOOST_TEST(done.code == 1);
  BOOST_TEST(done.output == "given\n"); // nothing else of this environment
  BOOST_TEST(done.errors == "wrong\n");
}

BOOST_AUTO_TEST_CASE(a_program_that_prints_without_end_is_killed) {
  for (const auto* script : {"yes", "yes >&2"}) {
    const auto done = run_script(script);
    BOOST_TEST((done.ending == way::too_much_output));
    BOOST_TEST(done.output.size() + done.errors.size() < 300'000u);
  }
}

BOOST_AUTO_TEST_CASE(a_program_that_hangs_is_killed_with_all_it_has_started) {
  const auto done = run_script("sleep 1000 & echo $!; wait", std::chrono::milliseconds(300));
  BOOST_TEST((done.ending == way::too_slow));
  while (is_alive(done.output)) // until init has removed it
    ::usleep(1000);
}

BOOST_AUTO_TEST_CASE(a_program_that_closes_its_output_is_still_limited) {
  const auto done = run_script("exec >&- 2>&-; sleep 1000", std::chrono::milliseconds(300));
  BOOST_TEST((done.ending == way::too_slow));
}

BOOST_AUTO_TEST_CASE(the_usage_of_a_program_is_known) {
  child_process running({"/bin/sh", "-c", "printf %9999s > /dev/null; echo; exec sleep 1000"},
                        {}, {minutes(2), 1000});
  while (running.take_output().empty())
    BOOST_TEST_REQUIRE(!running.wait(minutes(1)));
  const auto used = running.usage();
  BOOST_TEST(used.threads == 1u);
  BOOST_TEST(used.written_bytes >= 10'000u);
  BOOST_TEST(used.resident_bytes.has_value());
}

BOOST_AUTO_TEST_CASE(a_program_is_not_started_without_pipes) {
  rlimit before{};
  ::getrlimit(RLIMIT_NOFILE, &before);
  const rlimit few{3, before.rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &few);
  child_process refused({"/bin/true"}, {}, {minutes(2), 1000});
  ::setrlimit(RLIMIT_NOFILE, &before);
  BOOST_TEST(refused.wait(minutes(1)).value().errors == "/bin/true: Too many open files");
}

BOOST_AUTO_TEST_CASE(a_program_can_be_cancelled_crash_or_be_missing) {
  {
    child_process cancelled({"/bin/sleep", "1000"}, {}, {minutes(2), 1000});
    BOOST_TEST(!cancelled.wait(std::chrono::milliseconds(1)));
  }
  BOOST_TEST(::waitpid(-1, nullptr, WNOHANG) == -1, "a child is left");
  const auto crashed = run_script("kill -SEGV $$");
  BOOST_TEST((crashed.ending == way::crashed));
  BOOST_TEST(crashed.code == SIGSEGV);
  const auto missing = run_to_end({"/nowhere/tally"}, minutes(2));
  BOOST_TEST((missing.ending == way::not_started));
  BOOST_TEST(missing.errors == "/nowhere/tally: No such file or directory");
}

BOOST_AUTO_TEST_CASE(a_replacement_inherits_only_the_standard_streams) {
  const file_descriptor file(::open("/dev/null", O_RDONLY));
  std::string shell = "/bin/sh", option = "-c";
  auto script = "test -e /proc/$$/fd/2 && test ! -e /proc/$$/fd/" + std::to_string(file.get());
  char* const arguments[] = {shell.data(), option.data(), script.data(), nullptr};
  const auto child = ::fork();
  if (child == 0) {
    replace_process(shell, arguments);
    ::_exit(2);
  }
  int status = -1;
  ::waitpid(child, &status, 0);
  BOOST_TEST(status == 0);
}

// CAF's event loop aborts the process if its descriptors are closed under it.
BOOST_AUTO_TEST_CASE(files_stay_open_until_the_process_is_replaced) {
  const file_descriptor file(::open("/dev/null", O_RDONLY));
  std::string missing = "/nowhere/tallyd";
  char* const arguments[] = {missing.data(), nullptr};
  BOOST_TEST(replace_process(missing, arguments).context
             == "/nowhere/tallyd: No such file or directory");
  BOOST_TEST(::fcntl(file.get(), F_GETFD) >= 0);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace child_process_tests
