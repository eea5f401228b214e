// State of a running shell, and its commands. commands.cpp has the table of commands; show.cpp,
// live.cpp, explain.cpp and act.cpp implement them. Main thread only.
#pragma once

#include "tools/admin/shell/client.hpp"
#include "tools/admin/shell/screen.hpp"
#include "tools/common/mesh.hpp"

#include <map>
#include <set>

namespace tallymesh::tally {

struct shell_session {
  const configs::genesis& mesh; ///< with the nodes of today
  mesh_client& client;
  std::filesystem::path directory;        ///< mesh directory, if it is on this machine
  std::vector<node_index> everyone;       ///< all nodes to connect to
  std::vector<node_index> selected_nodes; ///< nodes that commands ask: one or all
  bool json = false;
  bool terminal = false; ///< standard output is a terminal
  std::set<std::string> actors = {
      "node",        "consensus",   "mempool",    "contract_executor", "ledger_writer",
      "switchboard", "gateway",     "peer_links", "maintenance",       "introspector",
      "resolver",    "jobs",        "audit",      "archiver",          "archive_server",
      "history",     "disk_monitor"}; ///< known actors, for completion

  std::set<node_index> without_vote = {};
  bool has_found_problems = false; ///< set by `why`; decides the exit code
  bool has_quit = false;           ///< set by `quit`

  /// Limits number and length, because names come from a node.
  void remember_actor(const std::string& name) {
    if (actors.size() < 64 && is_name(name, /*underscores=*/true)) actors.insert(name);
  }
  const std::string& name_of(node_index index) const { return mesh.nodes[index].name; }
  std::string name_of(std::int64_t index) const {
    return index >= 0 && static_cast<std::size_t>(index) < mesh.nodes.size()
               ? mesh.nodes[static_cast<std::size_t>(index)].name
               : "#" + std::to_string(index);
  }
};

using words = std::vector<std::string>;

struct shell_command {
  std::string name, arguments, summary;
  std::vector<std::string> examples;
  std::function<bool(shell_session&, const words&)>
      run; ///< returns false after printing an error
};
const std::vector<shell_command>& shell_commands();
const shell_command* find_command(std::string_view name);

/// Runs commands separated by `;`, up to a comment, `quit`, a failed `use` or an unknown
/// command. False if one failed.
bool run_line(shell_session& session, std::string_view line);
/// Completions of `text`, given the words before it.
std::vector<std::string> candidates(const shell_session& session, const words& before,
                                    std::string_view text);

/// Splits a command into words; "a b" is one word.
words split_words(std::string_view line);
/// Removes `--name VALUE` from the words; nothing if it is missing.
std::optional<std::string> take_option(words& tokens, std::string_view name);
bool take_flag(words& tokens, std::string_view name);
/// Parses "10s", "500ms" or "2min". A number without a unit counts seconds.
std::optional<std::int64_t> duration_ms(std::string_view text);

bool fail(const std::string& line);
json::value to_json(const value& content);

// The commands, grouped by file.
bool show_tree(shell_session&, const words&);
bool show_ps(shell_session&, const words&);
bool show_actor(shell_session&, const words&);
bool show_state(shell_session&, const words&);
bool show_mailbox(shell_session&, const words&);
bool show_links(shell_session&, const words&);
bool show_mesh(shell_session&, const words&);
bool show_consensus(shell_session&, const words&);
bool show_mempool(shell_session&, const words&);
bool show_ledger(shell_session&, const words&);
bool show_contracts(shell_session&, const words&);
bool show_evidence(shell_session&, const words&);
bool show_config(shell_session&, const words&);

bool live_top(shell_session&, const words&);
bool live_logs(shell_session&, const words&);
bool live_trace(shell_session&, const words&);
bool live_watch(shell_session&, const words&);

bool explain_why(shell_session&, const words&);
bool write_dump(shell_session&, const words&);

bool act_on_actor(shell_session&, introspection::topic, const words&);
bool act_log(shell_session&, const words&);
bool act_fault(shell_session&, const words&);

/// Asks each selected node and prints the answers with `print`, or as a JSON object by node.
/// False if a node did not answer, or has refused.
bool ask_chosen(shell_session& session, introspection::topic about, const value_map& arguments,
                const std::function<void(node_index, const value_map&)>& print);
/// The same for the topic of `Report`, and with its type.
template <class Report>
bool ask_chosen(shell_session& session, const value_map& arguments,
                const std::function<void(node_index, const Report&)>& print) {
  return ask_chosen(session, Report::subject, arguments,
                    [&](node_index node, const value_map& body) {
                      print(node, introspection::from_map<Report>(body));
                    });
}
/// Prints one line for each actor.
void print_actors(std::ostream& out, shell_session& session,
                  const introspection::tree_report& tree, const std::string& sort,
                  const introspection::tree_report* before, double seconds);
bool is_sort_key(std::string_view text);

} // namespace tallymesh::tally
