// `tally up` and `tally down`.
#include "messages/base/file_descriptor.hpp"
#include "tools/admin/groups.hpp"
#include "tools/common/membership/directory.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/processes.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <iostream>
#include <sstream>
#include <sys/file.h>

namespace tallymesh::tally {

namespace {

using std::chrono::milliseconds;

struct process_options {
  std::string directory, node;
  std::string mesh = gateway_options().mesh;
  std::uint64_t timeout_s = 30;
  bool force = false;
};

result<std::vector<gateway>> selected_gateways(const process_options& options,
                                               with_retired which) {
  gateway_options where;
  where.is_about_nodes = true;
  where.needs_token = false; // we only send signals and ask /readyz
  where.mesh = options.directory.empty() ? options.mesh : options.directory;
  auto all = find_gateways(where, which);
  if (!all || options.node.empty()) return all;
  where.node = options.node;
  TALLYMESH_TRY(auto one, find_gateway(where));
  return std::vector<gateway>{std::move(one)};
}

struct starting_node {
  gateway at;
  std::optional<node_process> process;
  bool was_running = false;
  bool ready = false;
};

error start_failure(const starting_node& launch, std::string_view problem) {
  return make_error(errc::unavailable, "the node " + launch.at.node + " " + std::string(problem)
                                           + "; see " + log_file(launch.at.directory).string());
}

void show_log(const starting_node& launch) {
  std::istringstream lines(last_lines(log_file(launch.at.directory), 10));
  for (std::string line; std::getline(lines, line);)
    std::cerr << "  " << launch.at.node << "| " << printable(line) << '\n';
}

bool answers_ready(const gateway& at) {
  return client::connection(at.target, {.timeout = milliseconds(2000)}).is_ready();
}

/// What to say if a node is slow to start; empty if all nodes of genesis are in its mesh
/// directory.
std::string hint_at_other_hosts(const gateway& at) {
  const auto mesh = at.directory.parent_path();
  const auto genesis = configs::load_genesis(mesh / "genesis.toml");
  std::error_code missing;
  if (!genesis || std::ranges::all_of(genesis->nodes, [&](const auto& each) {
        return exists(mesh / each.name / "node.toml", missing);
      }))
    return {};
  return "A new node is ready only when enough nodes of the other hosts run, too. It keeps "
         "running if this command ends; `tally shell --all -c why` names the missing ones";
}

result<void> wait_ready(starting_node& node, std::chrono::steady_clock::time_point end) {
  bool ended = false;
  std::optional slow_at = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  const auto left =
      std::chrono::duration_cast<milliseconds>(end - std::chrono::steady_clock::now());
  // We wait for either of two events: the node becomes ready, or its process ends. The pause
  // between two polls is that of `wait_for_end`, so `poll_until` needs none.
  poll_until(left, milliseconds(0), [&] {
    node.ready = answers_ready(node.at);
    ended = !node.ready && node.process->wait_for_end(milliseconds(50));
    if (node.ready || ended) return true;
    if (slow_at && std::chrono::steady_clock::now() > *slow_at) {
      slow_at.reset();
      if (const auto hint = hint_at_other_hosts(node.at); !hint.empty())
        std::cerr << "Waiting for " << node.at.node << ". " << hint << ".\n";
    }
    return false;
  });
  if (node.ready) return {};
  if (ended && node.was_running) { // it was already stopping
    TALLYMESH_TRY(auto started, node_process::start(node.at.directory));
    node.process.emplace(std::move(started));
    node.was_running = false;
    return wait_ready(node, end);
  }
  show_log(node);
  return start_failure(node, ended ? "stopped during startup"
                                   : "is running but was not ready in time");
}

exit_code run_up(const process_options& options, const invocation& args) {
  auto gateways = selected_gateways(options, with_retired::no);
  if (!gateways) return report(gateways.error());
  // All nodes are started before we wait for the first, because a new node becomes ready only
  // when enough others run.
  std::vector<starting_node> all;
  for (auto& each : *gateways) {
    auto& node = all.emplace_back(starting_node{
        .at = std::move(each), .process = {}, .was_running = false, .ready = false});
    if (auto running = node_process::find(node.at.directory)) {
      node.process.emplace(std::move(*running));
      node.was_running = true;
      continue;
    }
    auto started = node_process::start(node.at.directory);
    if (!started) return report(started.error());
    node.process.emplace(std::move(*started));
  }
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(options.timeout_s);
  std::optional<error> failure;
  for (auto& each : all)
    if (const auto ready = wait_ready(each, end); !ready && !failure) failure = ready.error();
  if (args.json()) {
    json::array list;
    for (const auto& each : all)
      list.push_back({{"node", each.at.node},
                      {"pid", each.process->pid()},
                      {"ready", each.ready},
                      {"was_running", each.was_running},
                      {"gateway", each.at.target.url()}});
    print_json(list);
  } else {
    std::vector<std::vector<cell>> lines;
    for (const auto& each : all)
      lines.push_back(
          {each.at.node,
           {each.ready ? "ready" : "not ready", each.ready ? colour::green : colour::red},
           std::to_string(each.process->pid()),
           each.at.target.url(),
           each.was_running ? "was running" : "started"});
    print_table(std::cout, {{"node"}, {"state"}, {"pid", true}, {"gateway"}, {"note"}}, lines);
  }
  return failure ? report(*failure) : exit_code::ok;
}

/// Whether the node runs although `node_process::find` does not know it, for example under
/// systemd, or after its directory was renamed. A node locks the directory of its ledger. The
/// port is weaker evidence, because a copy of the node or another program can have it.
bool runs_unmanaged(const gateway& at) {
  const auto config = configs::load_node(at.directory / "node.toml");
  if (!config) return false;
  const auto ledger = config->data_directory / "ledger";
  const file_descriptor lock(::open(ledger.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock) return errno == EACCES && membership::is_listening(config->gateway.listen.port);
  // A process that was just killed keeps its lock for a moment.
  return !poll_until(milliseconds(1000), milliseconds(50), [&] {
    return ::flock(lock.get(), LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK;
  });
}

exit_code run_down(const process_options& options, const invocation& args) {
  auto gateways = selected_gateways(options, with_retired::yes);
  if (!gateways) return report(gateways.error());
  std::vector<std::pair<gateway, std::optional<node_process>>> all;
  for (auto& each : *gateways) {
    auto process = node_process::find(each.directory);
    if (process) process->send(SIGTERM);
    all.emplace_back(std::move(each), std::move(process));
  }
  std::optional<error> failure;
  json::array list;
  std::vector<std::vector<cell>> lines;
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(options.timeout_s);
  for (const auto& [at, process] : all) {
    std::string state = "was not running";
    bool ended = true;
    if (process) {
      const auto left =
          std::chrono::duration_cast<milliseconds>(end - std::chrono::steady_clock::now());
      ended = process->wait_for_end(left);
      state = "stopped";
      if (!ended && options.force) {
        process->send(SIGKILL);
        ended = process->wait_for_end(milliseconds(5000));
        state = "killed";
      }
      if (!ended) {
        state = "still running";
        if (!failure)
          failure = make_error(errc::unavailable,
                               "the node " + at.node + " (pid " + std::to_string(process->pid())
                                   + ") did not stop in time; use --force to kill it");
      }
    } else if (runs_unmanaged(at)) {
      ended = false;
      state = "still running";
      if (!failure)
        failure =
            make_error(errc::unavailable,
                       "the node " + at.node
                           + " is running, but was not started by `tally up` of this user in "
                             "this directory; stop it with `systemctl stop` or `kill`");
    }
    std::error_code ignored;
    if (ended) std::filesystem::remove(pid_file(at.directory), ignored);
    list.push_back({{"node", at.node}, {"state", state}});
    lines.push_back({at.node, state});
  }
  if (args.json())
    print_json(list);
  else
    print_table(std::cout, {{"node"}, {"state"}}, lines);
  return failure ? report(*failure) : exit_code::ok;
}

} // namespace

/// Options that select the nodes for `up` and `down`.
static void declare_nodes(command& to, process_options& options) {
  to.optional_argument("DIR", options.directory, "Mesh directory (default: --mesh)");
  to.optional_argument("NODE", options.node, "Only this node");
  to.option("--mesh", options.mesh, "Mesh directory created by `tally init`", "TALLYMESH_MESH");
  to.option("--node", options.node, "Only this node");
}

void add_processes(command& program) {
  const auto starting_options = std::make_shared<process_options>();
  auto& up = program.add("up",
                         "Start the nodes of a mesh in the background.\nWaits until they are "
                         "ready. Nodes that are already running are not restarted.",
                         {"tally up mesh", "tally up mesh coop"});
  declare_nodes(up, *starting_options);
  up.timeout_option(starting_options->timeout_s, "How long to wait until all are ready", 1,
                    3600);
  up.on_run(
      [starting_options](const invocation& args) { return run_up(*starting_options, args); });

  const auto stopping_options = std::make_shared<process_options>();
  auto& down = program.add(
      "down", "Stop the nodes of a mesh.\nClients that are waiting get their answers first.",
      {"tally down mesh", "tally down mesh coop"});
  declare_nodes(down, *stopping_options);
  down.timeout_option(stopping_options->timeout_s, "How long to wait until all have stopped", 1,
                      3600);
  down.flag("--force", stopping_options->force, "Kill nodes that have not stopped by then");
  down.on_run(
      [stopping_options](const invocation& args) { return run_down(*stopping_options, args); });
}

} // namespace tallymesh::tally
