#include "tools/common/program.hpp"

#include "messages/base/child_process.hpp"
#include "messages/base/keys.hpp"
#include "messages/protocol/release.hpp"

#include <cerrno>
#include <csignal>
#include <cstring>
#include <exception>
#include <filesystem>
#include <unistd.h>

namespace tallymesh::tally {

int run_program(int argc, char** argv, const std::function<void(command&)>& add_commands) {
  // A closed pipe (`tally list ... | head`) is reported as an error, not by SIGPIPE.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN); // a file size limit is reported like a full disk
  initialise_crypto();
  try {
    command program("tally", "Create, run and query a Tallymesh mesh.",
                    "tally " + this_release().name);
    add_commands(program);
    return program.run(argc, argv);
  } catch (const std::exception& failure) {
    return static_cast<int>(report(make_error(errc::unavailable, failure.what())));
  }
}

error hand_over(const std::string& program, char** argv) {
  // The directory is empty if it is unknown. The "/" then keeps the path absolute, so that we
  // never start a program from the working directory.
  const auto path = "/" / program_directory() / program;
  ::execv(path.c_str(), argv);
  return make_error(errc::unavailable,
                    path.string() + ": " + std::strerror(errno)
                        + "; this command needs that program beside tally; install the whole "
                          "package, or run tools/build and use build/release/bin/tally");
}

} // namespace tallymesh::tally
