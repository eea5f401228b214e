// tally, the command-line client.
#include "messages/base/keys.hpp"
#include "tools/tally/job.hpp"
#include "tools/tally/mesh.hpp"
#include "tools/tally/sql.hpp"
#include "tools/tally/sync.hpp"

#include <cerrno>
#include <csignal>
#include <cstring>
#include <exception>
#include <filesystem>
#include <iostream>
#include <unistd.h>

namespace tallymesh::tally {

void add_version(command& program) {
  auto& version =
      program.add("version", "Print the version.", {"tally version", "tally version -o json"});
  version.on_run([](const invocation& args) {
    if (args.json())
      print_json(json::value{{"program", "tally"}, {"version", TALLYMESH_VERSION}});
    else
      std::cout << "tally " << TALLYMESH_VERSION << '\n';
    return exit_code::ok;
  });
}

/// Commands for developers, run by `tally-lab` if it is installed beside `tally`.
static void add_lab(command& program, char** argv) {
  const auto start = [argv](const invocation&) {
    std::error_code code;
    const auto lab =
        std::filesystem::read_symlink("/proc/self/exe", code).parent_path() / "tally-lab";
    ::execv(lab.c_str(), argv);
    return report(
        make_error(errc::unavailable, lab.string() + ": " + std::strerror(errno)
                                          + "; this command is for developers; build it with: "
                                            "cmake --build build/release --target tally_lab"));
  };
  program.add("bench", "Measure a new mesh, and other databases beside it.", {})
      .on_anything(start);
  program.add("scaling", "Simulate throughput and latency by number of nodes.", {})
      .on_anything(start);
  program.add("simulate", "Run the protocol in a simulated network.", {}).on_anything(start);
  program.add("faults", "Check, explain and run fault scripts.", {}).on_anything(start);
}

} // namespace tallymesh::tally

int main(int argc, char** argv) {
  using namespace tallymesh;
  // A closed pipe (`tally list ... | head`) is reported as an error, not by SIGPIPE.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN); // and a file size limit like a full disk
  initialise_crypto();
  try {
    tally::command program("tally", "Create, run and query a Tallymesh mesh.",
                           "tally " TALLYMESH_VERSION);
    tally::add_init(program);
    tally::add_processes(program);
    tally::add_node(program);
    tally::add_upgrade(program);
    tally::add_backup(program);
    tally::add_recover(program);
    tally::add_status(program);
    tally::add_usage(program);
    tally::add_compare(program);
    tally::add_console(program);
    tally::add_store(program);
    tally::add_sync(program);
    tally::add_reconcile(program);
    tally::add_export(program);
    tally::add_certificate(program);
    tally::add_proof(program);
    tally::add_discrepancies(program);
    tally::add_map(program);
    tally::add_xml(program);
    tally::add_erase(program);
    tally::add_call(program);
    tally::add_query(program);
    tally::add_changes(program);
    tally::add_sql(program);
    tally::add_explain_access(program);
    tally::add_settle(program);
    tally::add_deliveries(program);
    tally::add_take(program);
    tally::add_webhook(program);
    tally::add_contract(program);
    tally::add_account(program);
    tally::add_encryption(program);
    tally::add_lab(program, argv);
    tally::add_shell(program);
    tally::add_job(program);
    tally::add_version(program);
    return program.run(argc, argv);
  } catch (const std::exception& failure) {
    return static_cast<int>(tally::report(make_error(errc::unavailable, failure.what())));
  }
}
