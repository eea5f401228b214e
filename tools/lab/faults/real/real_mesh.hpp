// The tallyd processes of one run: created by `tally init`, connected by our lines, each with
// the preloaded library. The destructor ends them. Main thread.
//
// A node takes the addresses of its peers from genesis. So each process gets its own copy of
// genesis, in which the address of each peer is a port of `lines`. Addresses are not part of
// the chain's identity, so the nodes still form one mesh.
#pragma once

#include "tools/client/connection.hpp"
#include "tools/common/processes.hpp"
#include "tools/lab/faults/preload/control.hpp"
#include "tools/lab/faults/real/byzantine_nodes.hpp"
#include "tools/lab/faults/real/lines.hpp"

#include <filesystem>
#include <optional>

namespace tallymesh::faults {

class real_mesh {
public:
  struct mesh_plan {
    std::vector<party> parties;           ///< as in a script
    std::vector<std::string> contracts{}; ///< paths
    /// Nodes that may become Byzantine, and those of them that may get a twin.
    std::vector<std::uint16_t> byzantine_nodes{}, twins{};
    std::uint64_t seed = 1;
    std::vector<std::uint16_t> newcomers{}; ///< not in genesis
  };
  /// `directory` must not exist. Errors: storage, unavailable, those of `tally init`.
  static result<std::unique_ptr<real_mesh>> make(std::uint16_t nodes,
                                                 const std::filesystem::path& directory) {
    return make(nodes, directory, {unnamed_nodes(nodes)});
  }
  static result<std::unique_ptr<real_mesh>>
  make(std::uint16_t nodes, const std::filesystem::path& directory, const mesh_plan& plan);
  ~real_mesh();
  real_mesh(const real_mesh&) = delete;
  real_mesh& operator=(const real_mesh&) = delete;

  std::uint16_t size() const { return static_cast<std::uint16_t>(nodes_.size()); }
  const std::string& name_of(std::uint16_t node) const { return plan_.parties[node].name; }

  /// Records all writes and syncs of the node in this file. Call it before start().
  void record(std::uint16_t node, std::filesystem::path file) {
    nodes_[node].record = std::move(file);
  }
  result<void> start(std::uint16_t node);
  void kill(std::uint16_t node);
  void stop(std::uint16_t node);
  void resume(std::uint16_t node);
  /// Also notices when the process has ended by itself.
  bool running(std::uint16_t node);
  bool stopped(std::uint16_t node) const { return nodes_[node].stopped; }
  /// 0 if it does not run.
  pid_t process_of(std::uint16_t node) const {
    const auto& process = nodes_[node].process;
    return process ? process->pid() : 0;
  }
  void lose_vote_log(std::uint16_t node);
  /// Copies the data directory. `restore` ends the node and replaces its data by such a copy,
  /// with or without the old votes.
  result<void> copy_disk(std::uint16_t node, const std::filesystem::path& to);
  result<void> restore(std::uint16_t node, const std::filesystem::path& from, bool with_votes);
  /// The arguments of the action of `mesh` for this decision, as JSON. Makes the key for
  /// `rekey`.
  result<std::string> prepare_decision(verb verb, std::uint16_t node);
  /// Ends the node, and gives it the key that prepare_decision has made.
  result<void> use_new_key(std::uint16_t node);
  bool honest(std::uint16_t node) const;
  /// Makes the node Byzantine. For `twin`, starts a second process with the same keys and a
  /// copy of the data, and connects half of the other nodes to it.
  result<void> make_byzantine(std::uint16_t node, byzantine_habit habit);
  /// Number of messages that Byzantine nodes changed, dropped or invented.
  std::uint64_t misdeeds() const { return byzantine_nodes_ ? byzantine_nodes_->misdeeds() : 0; }
  /// Ends all Byzantine nodes. They do not start again.
  void end_byzantine_nodes();
  preload_control& control(std::uint16_t node) { return *nodes_[node].control; }
  lines& network() { return lines_; }

  const client::http_target& gateway(std::uint16_t node) const { return nodes_[node].gateway; }
  /// For each party, the gateway of its node with the token of its administrator.
  result<std::vector<client::http_target>> gateways_of_parties() const;
  std::uint16_t link_port(std::uint16_t node) const { return nodes_[node].link_port; }
  const std::filesystem::path& directory() const { return directory_; }
  std::filesystem::path directory_of(std::uint16_t node) const {
    return directory_ / name_of(node);
  }
  /// The highest memory use of all processes of the node, in bytes.
  std::uint64_t peak_memory(std::uint16_t node);
  std::uint64_t kills() const { return kills_; }

private:
  struct one_node {
    std::optional<tally::node_process> process;
    bool stopped = false;
    client::http_target gateway;
    std::uint16_t link_port = 0;
    std::vector<std::uint16_t> line_ports; ///< ports of the lines to the other nodes
    preload_control* control = nullptr;
    std::uint64_t peak_memory = 0;
    std::filesystem::path record; ///< empty: none
  };
  /// A second process with the keys of a node.
  struct twin {
    std::uint16_t node = 0;
    std::uint16_t link_port = 0, gateway_port = 0;
    std::vector<std::uint16_t> line_ports;
    std::optional<tally::node_process> process;
  };

  real_mesh(std::filesystem::path directory, mesh_plan plan)
      : directory_(std::move(directory)), plan_(std::move(plan)) {}
  result<void> set_up(std::uint16_t nodes);
  result<void> run_init(std::uint16_t nodes);
  result<void> read_addresses(std::uint16_t node);
  result<void> write_number(std::uint16_t node);
  result<void> prepare_byzantine_nodes();
  result<void> prepare_twin(std::uint16_t node);
  result<void> start_twin(twin& copy);
  result<std::uint16_t> join(std::uint16_t from, std::uint16_t to, std::uint16_t target);
  result<std::vector<std::uint16_t>> redirect(std::uint16_t node, const std::string& name,
                                              bool open);
  result<void> map_control(std::uint16_t node);
  void end(std::uint16_t node);
  std::vector<std::string> environment_of(std::uint16_t node,
                                          const std::filesystem::path& programs) const;

  std::filesystem::path directory_;
  mesh_plan plan_;
  std::vector<one_node> nodes_;
  std::vector<twin> twins_;
  std::string genesis_;
  std::unique_ptr<byzantine_nodes> byzantine_nodes_;
  lines lines_;
  std::uint64_t kills_ = 0;
};

/// Returns its output. Errors: unavailable.
result<std::string> run_tally(const std::filesystem::path& mesh,
                              std::vector<std::string> arguments);

/// `genesis`: the text that `tally init` wrote. 0 if it has no such node.
std::uint16_t link_port_in(const std::string& genesis, const std::string& node);
/// Gives the process in the folder `name` a genesis in which its peers have these ports. This
/// does not change the identity of the chain. Errors: storage, unavailable.
result<void> redirect_links(const std::filesystem::path& mesh, const std::string& name,
                            std::string genesis,
                            const std::map<std::string, std::uint16_t>& ports);

} // namespace tallymesh::faults
