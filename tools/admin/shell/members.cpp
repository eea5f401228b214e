#include "tools/admin/shell/members.hpp"

#include "tools/admin/shell/session.hpp"
#include "tools/common/membership/directory.hpp"

namespace tallymesh::tally {

bool shell_members::set(node_index number, const std::string& name, std::string_view address,
                        const public_key& key) {
  // The position in `mesh.nodes` is the number of the node. The numbers between belong to
  // hosted parties or to nodes that we do not know yet, and get placeholders.
  while (mesh.nodes.size() <= number)
    mesh.nodes.push_back({"#" + std::to_string(mesh.nodes.size())});
  auto& node = mesh.nodes[number];
  const auto before = node;
  node.name = name;
  node.address = configs::endpoint::from_text(address).value_or(node.address);
  node.link_key = key;
  return node.address != before.address || node.link_key != before.link_key;
}

void shell_members::read_files(const std::filesystem::path& directory) {
  std::vector<configs::node_config> local;
  if (const auto names = nodes_here(directory))
    for (const auto& name : *names)
      if (auto config = configs::load_node(directory / name / "node.toml"))
        local.push_back(std::move(*config));
  for (const auto& each : local)
    local_nodes.push_back(each.node);
  const auto epochs = configs::load_epochs(membership::newest_epochs_file(directory), mesh);
  const auto newest = epochs && !epochs->empty() ? epochs->back().next : mesh.first_voter_set();
  for (const auto& each : newest.voters) {
    set(each.number, each.name, each.address, each.link_key);
    present.insert(each.number);
  }
  // The directory of a local node overrides the epochs, because its key or address can be
  // newer. A local node that is not in the newest voter set is taken to have no vote.
  for (const auto& each : local) {
    const auto key = signing_key::load(each.link_key_file);
    if (!key) continue;
    if (!member_key) member_key = *key;
    set(each.self, each.node, each.link.listen.to_text(), key->public_part());
    if (present.insert(each.self).second) without_vote.insert(each.self);
  }
}

/// Nodes can report different lists, because one lags, is faulty, or has accepted another
/// recovery. We prefer a node with the same plan as our genesis, then the list that most nodes
/// report, then the highest block. A node to which we are connected keeps its address and key.
bool shell_members::ask_nodes(mesh_client& client, const std::string& node_name) {
  using introspection::member_report;
  static constexpr std::string_view no_node = "none"; // hosted parties have numbers, too
  const auto answers = client.ask_all<introspection::hello_report>(everyone());
  std::vector<member_report> listed;
  std::tuple<bool, std::ptrdiff_t, std::int64_t> best;
  for (const auto& answer : answers) {
    if (!answer) continue;
    const auto agrees = [&](const auto& x) { return x && x->nodes == answer->nodes; };
    // S30.4: the voters of a plan count only where it is accepted.
    const bool has_same_plan =
        answer->recovery
        == (mesh.recoveries.empty() ? "" : mesh.recoveries.back().fingerprint());
    const std::tuple support{has_same_plan, std::ranges::count_if(answers, agrees),
                             answer->height};
    const auto& all = answer->nodes;
    const auto is_valid = [](const member_report& member) {
      return member.role == no_node
             || (is_name(member.name) && public_key::from_hex(member.link_key));
    };
    const auto is_voter = [](const member_report& member) { return member.role == "voter"; };
    // Numbers are never removed, so a list that is shorter than ours is from a node that is
    // catching up. The other checks refuse lists that only a faulty node would send.
    if (support <= best || all.size() < mesh.nodes.size() || all.size() > limits::max_members
        || !std::ranges::all_of(all, is_valid) || std::ranges::none_of(all, is_voter))
      continue;
    best = support;
    listed = all;
  }
  bool changed = false;
  for (node_index i = 0; i < listed.size(); ++i) {
    const auto& [name, role, address, link_key] = listed[i];
    if (role == no_node) continue;
    const bool votes = role == "voter" || role == "leaving";
    const bool differs =
        !client.is_up(i) && set(i, name, address, *public_key::from_hex(link_key));
    if (votes)
      without_vote.erase(i);
    else
      without_vote.insert(i);
    // We connect to voters and observers, and to a node in any other role only if the user has
    // selected it.
    if (votes || role == "observer" || name == node_name) {
      const bool is_new = present.insert(i).second;
      changed |= is_new || differs;
    } else {
      const bool was_present = present.erase(i) > 0;
      changed |= was_present;
    }
  }
  return changed;
}

} // namespace tallymesh::tally
