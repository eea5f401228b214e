// `tally shell` and `tally node operator-key`.
#include "tools/admin/groups.hpp"
#include "tools/admin/shell/members.hpp"
#include "tools/admin/shell/session.hpp"
#include "tools/cli/editor.hpp"

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

namespace fs = std::filesystem;

struct shell_options {
  std::string node, mesh = "./mesh", key, commands;
  bool all = false;
  std::uint64_t wait_s = 3;
};

constexpr const char* key_name = "operator.key";

/// Accepts a mesh directory or a genesis file.
result<configs::genesis> genesis_of(const shell_options& options) {
  std::error_code failed;
  const fs::path where = options.mesh;
  if (fs::is_regular_file(where, failed)) return configs::load_genesis(where);
  auto mesh = configs::load_genesis(where / "genesis.toml");
  if (!mesh && mesh.error().code == errc::not_found)
    return make_error(errc::not_found,
                      "there is no mesh in " + where.string()
                          + " (no genesis.toml); use --mesh or TALLYMESH_MESH");
  return mesh;
}

/// Loads the operator key. If the link key of a member vouches for us (`is_vouched`), any key
/// will do, so a new key stands in for a file that we cannot read.
result<signing_key> key_of(const shell_options& options, bool is_vouched) {
  const auto file =
      options.key.empty() ? fs::path(options.mesh) / key_name : fs::path(options.key);
  auto key = signing_key::load(file);
  if (!key && is_vouched && ::access(file.c_str(), R_OK) != 0) return signing_key::generate();
  if (!key && key.error().code == errc::not_found)
    return make_error(
        errc::not_found,
        "there is no operator key " + file.string()
            + "; use --key, or create one with `tally node operator-key FILE` and add it "
              "to the [[operator]] entries in node.toml");
  return key;
}

result<std::vector<node_index>> select_nodes(const shell_options& options,
                                             const std::string& node,
                                             const shell_members& members) {
  const auto& mesh = members.mesh;
  std::vector<node_index> out;
  std::string names;
  for (const auto i : members.present) {
    names += (names.empty() ? "" : ", ") + mesh.nodes[i].name;
    if (options.all || node == mesh.nodes[i].name) out.push_back(i);
  }
  if (!out.empty()) return out;
  if (node.empty()) return std::vector<node_index>{*members.present.begin()};
  return make_error(errc::not_found, "there is no node " + configs::in_quotes(node)
                                         + " in this mesh; known nodes: " + names);
}

fs::path history_file() {
  if (const auto* chosen = std::getenv("TALLYMESH_HISTORY")) return chosen;
  const auto* home = std::getenv("HOME");
  return home == nullptr ? fs::path{} : fs::path(home) / ".tally_history";
}

void greet(shell_session& session) {
  const auto& client = session.client;
  std::size_t up = 0;
  for (const auto each : session.everyone)
    up += client.is_up(each);
  std::cout << "Attached to " << up << " of " << session.everyone.size() << " nodes of mesh "
            << session.mesh.mesh << ". Type `why` for a diagnosis, `help` for all commands, "
            << "Ctrl-D to quit.\n";
  for (const auto each : session.everyone)
    if (!client.is_up(each))
      std::cout << painted(colour::yellow, "* " + session.name_of(each) + ": "
                                               + printable(client.trouble(each))
                                               + "; trying again")
                << '\n';
}

std::string prompt_of(const shell_session& session) {
  if (session.selected_nodes.size() != 1) return session.mesh.mesh + " (all)> ";
  const auto node = session.selected_nodes[0];
  return session.name_of(node) + (session.client.is_up(node) ? "> " : " (lost)> ");
}

exit_code run_interactive(shell_session& session) {
  greet(session);
  const auto complete_word = [&](std::string_view before, std::string_view typed) {
    if (const auto last = before.rfind(';'); last != before.npos)
      before.remove_prefix(last + 1);
    return candidates(session, split_words(before), typed);
  };
  line_editor editor(complete_word, history_file());
  while (!session.has_quit) {
    for (const auto& each : session.client.take_notices())
      std::cout << painted(colour::yellow, "* " + printable(each)) << '\n';
    std::cout << std::flush;
    const auto line = editor.read(prompt_of(session));
    if (!line) break;
    run_line(session, *line);
  }
  return exit_code::ok;
}

exit_code outcome_of(const shell_session& session) {
  return session.has_found_problems ? exit_code::differs : exit_code::ok;
}

/// Runs a script from standard input, and stops after the first line in which a command fails.
exit_code run_script(shell_session& session) {
  for (std::string line; !session.has_quit && std::getline(std::cin, line);)
    if (!run_line(session, line)) return exit_code::failed;
  return outcome_of(session);
}

exit_code run_shell(const shell_options& options, const invocation& args) {
  const auto mesh = genesis_of(options);
  if (!mesh) return report(mesh.error());
  std::error_code failed;
  const fs::path where = options.mesh;
  const bool is_directory = fs::is_directory(where, failed);
  shell_members members{*mesh};
  members.read_files(is_directory ? where : where.parent_path());
  // Whoever names a key wants to act with that one alone, so no link key vouches for it.
  const auto member_key = options.key.empty() ? members.member_key : std::nullopt;
  const auto key = key_of(options, member_key.has_value());
  if (!key) return report(key.error());
  std::optional<mesh_client> client;
  // `why` and `mesh` need all nodes. Nodes that do not answer in time are reported.
  const auto connect = [&] {
    client.emplace(members.mesh, *key, members.everyone(), member_key);
    client->wait_for(members.everyone(), std::chrono::seconds(options.wait_s));
  };
  connect();
  // The default is a local node, because the first node of the mesh can belong to another
  // organisation.
  const bool takes_local = options.node.empty() && !options.all && !members.local_nodes.empty();
  const auto node = takes_local ? members.local_nodes.front() : options.node;
  // The local files can be out of date. If the nodes report other members, we connect again.
  if (members.ask_nodes(*client, node)) connect();
  auto chosen = select_nodes(options, node, members);
  if (!chosen) return report(chosen.error());
  shell_session session{members.mesh, *client, {}, members.everyone(), std::move(*chosen)};
  session.without_vote = members.without_vote;
  if (is_directory) session.directory = where;
  session.json = args.json();
  session.terminal = ::isatty(STDOUT_FILENO) == 1;
  if (!options.commands.empty())
    return run_line(session, options.commands) ? outcome_of(session) : exit_code::failed;
  if (::isatty(STDIN_FILENO) == 1 && session.terminal) return run_interactive(session);
  return run_script(session);
}

struct operator_options {
  std::string file, name = "operator", role = "read";
};

exit_code run_operator(const operator_options& options, const invocation& args) {
  if (!is_name(options.name) || (options.role != "read" && options.role != "control"))
    return report(make_error(
        errc::bad_config, "expected --name with a-z, 0-9 and -, and --role read or control"));
  const auto key = signing_key::generate();
  if (const auto saved = key.save(options.file); !saved) return report(saved.error());
  const auto text = key.public_part().hex();
  if (args.json()) {
    print_json(json::value{{"file", options.file}, {"key", text}});
    return exit_code::ok;
  }
  std::cout << "Private key: " << options.file
            << " (keep it secret)\n\nTo admit this operator, add these lines to node.toml and "
               "restart the node or send it a HUP signal:\n\n[[operator]]\nname = \""
            << options.name << "\"\nkey = \"" << text << "\"\nrole = \"" << options.role
            << "\"\n";
  return exit_code::ok;
}

} // namespace

void add_shell(command& program) {
  const auto options = std::make_shared<shell_options>();
  auto& shell = program.add(
      "shell",
      "Inspect running nodes and diagnose problems.\nConnects to the nodes with an operator "
      "key (default: operator.key in the mesh directory), or as a member, with\nthe link key "
      "of a node there. Reads commands from -c, the "
      "terminal or standard input. Start with the command `why`; `help` lists all.\nThe exit "
      "code is 1 if `why` has found a problem or could not ask a node.",
      {"tally shell hq", "tally shell --all -c 'why'",
       "tally shell hq -c 'tree; ps --sort mailbox'", "tally shell hq -o json -c consensus",
       "tally shell coop --mesh genesis.toml --key my.key"});
  shell.optional_argument("NODE", options->node,
                          "Node to select (default: the first in the mesh directory)");
  shell.flag("--all", options->all, "Select all nodes");
  shell.option("--mesh", options->mesh, "Mesh directory, or a genesis.toml", "TALLYMESH_MESH");
  shell.option("--key", options->key, "Key file of the operator");
  shell.option("-c,--command", options->commands, "Commands to run, separated by `;`");
  shell.timeout_option(options->wait_s, "How long to wait for nodes to answer", 0, 60);
  shell.on_run([options](const invocation& args) { return run_shell(*options, args); });

  const auto key_options = std::make_shared<operator_options>();
  auto& maker = program.subcommand("node").add(
      "operator-key",
      "Create an operator key for `tally shell`.\nPrints the lines to "
      "add to the config of a node.",
      {"tally node operator-key alice.key --name alice --role read"});
  maker.argument("FILE", key_options->file,
                 "Key file to create; existing files are not overwritten");
  maker.option("--name", key_options->name, "Name of the operator");
  maker.option("--role", key_options->role,
               "read (inspect) or control (also restart actors and cut links)");
  maker.on_run(
      [key_options](const invocation& args) { return run_operator(*key_options, args); });
}

} // namespace tallymesh::tally
