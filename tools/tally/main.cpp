// tally, the command-line client.
#include "messages/protocol/release.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/program.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

static void add_version(command& program) {
  auto& version =
      program.add("version", "Print the version.", {"tally version", "tally version -o json"});
  version.on_run([](const invocation& args) {
    if (args.json())
      print_json(json::value{{"program", "tally"},
                             {"version", this_release().name},
                             {"newest_mesh_version", this_release().newest}});
    else
      std::cout << "tally " << this_release().name << '\n';
    return exit_code::ok;
  });
}

/// The order of the calls is that of the help. It also matters because some functions add
/// commands to a group that an earlier one has made, as `add_take` does to "delivery".
static void add_commands(command& program, char** argv) {
  const auto add = [&](std::initializer_list<void (*)(command&)> groups) {
    for (const auto add_group : groups)
      add_group(program);
  };
  // Declares a command that the program `to` runs, with the same arguments. `subcommands` are
  // listed only so that they can be suggested to a user who types one without its group.
  const auto delegate = [&](const char* to, const char* name, const char* summary,
                            std::initializer_list<const char*> subcommands = {}) {
    const auto start = [=](const invocation&) { return report(hand_over(to, argv)); };
    auto& group = program.add(name, summary, {});
    group.on_anything(start);
    for (const auto* subcommand : subcommands)
      group.add(subcommand, "", {}).on_anything(start);
  };
  program.heading("Rows");
  add({add_query, add_sql, add_store, add_call, add_erase});
  program.heading("Your own data");
  delegate("tally-sync", "sync", "Keep a database of your own in sync with the chain.");
  add({add_copy, add_reconcile, add_export, add_map, add_xml});
  program.heading("Business");
  add({add_contract, add_deliveries, add_take, add_settle, add_discrepancies});
  program.heading("Evidence");
  add({add_history, add_changes, add_audit, add_compare, add_proof, add_certificate});
  program.heading("Operating and testing");
  delegate("tally-admin", "init", "Create a mesh in a new directory.");
  delegate("tally-admin", "up", "Start the nodes of a mesh in the background.");
  delegate("tally-admin", "down", "Stop the nodes of a mesh.");
  add({add_status, add_console, add_account, add_explain_access, add_encryption});
  delegate("tally-admin", "node",
           "Add, remove, upgrade and recover nodes; their usage and webhooks.",
           {"checkpoint", "recover", "rekey", "upgrade", "usage", "webhook"});
  delegate("tally-admin", "party", "List, admit, move and remove parties that have no node.");
  delegate("tally-admin", "backup", "Back up a node, and restore it.", {"restore"});
  delegate("tally-admin", "shell", "Inspect running nodes and diagnose problems.");
  delegate("tally-lab", "bench", "Measure a new mesh, and other databases beside it.");
  delegate("tally-lab", "simulate", "Run the protocol in a simulated network.");
  delegate("tally-lab", "faults", "Check, explain and run fault scripts.");
  program.heading("");
  delegate("tally-job", "job", "Run a job of the console in a sandbox.");
  add_version(program);
}

} // namespace tallymesh::tally

int main(int argc, char** argv) {
  using namespace tallymesh::tally;
  return run_program(argc, argv, [argv](command& program) { add_commands(program, argv); });
}
