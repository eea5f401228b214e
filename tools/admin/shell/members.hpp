// Finds the nodes that the shell connects to. The files on this machine lead to some nodes, and
// these know all others. Main thread.
#pragma once

#include "tools/admin/shell/client.hpp"

#include <set>

namespace tallymesh::tally {

struct shell_members {
  configs::genesis mesh; ///< its nodes are replaced by those of today
  std::set<node_index> present = {}, without_vote = {};
  std::vector<std::string> local_nodes = {}; ///< that have a directory here
  std::optional<signing_key> member_key{};   ///< the link key of a node of the directory

  /// Uses the files `epochs` and the node directories in a mesh directory.
  void read_files(const std::filesystem::path& directory);
  /// Takes the list that most nodes report. `node_name` is present whatever its role is. True
  /// if `client` must be replaced.
  bool ask_nodes(mesh_client& client, const std::string& node_name);
  std::vector<node_index> everyone() const { return {present.begin(), present.end()}; }

private:
  /// An empty address keeps the known one. True if address or key have changed.
  bool set(node_index number, const std::string& name, std::string_view address,
           const public_key& key);
};

} // namespace tallymesh::tally
