// The links between all nodes, and the load of the last hour.
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

/// This node, the voters, and as many of its observers as fit.
static std::vector<node_index> nodes_of_matrix(const backend& local,
                                               const contracts::mesh_facts& mesh) {
  const auto peers = local.status().peers;
  std::vector<node_index> shown, observers;
  for (node_index i = 0; i < mesh.parties.size(); ++i) {
    const auto& member = mesh.parties[i];
    if (i == local.lane || member.votes())
      shown.push_back(i);
    else if (member.runs_node()
             && std::ranges::count(peers, member.name, &node::peer_status::node) > 0)
      observers.push_back(i);
  }
  for (const auto each : observers)
    if (shown.size() < peer_link::max_row_links) shown.push_back(each);
  return shown;
}

result<api::link_matrix> get_links(const call& handled) {
  const auto& local = handled.api.node;
  const auto rules = local.rules();
  const auto shown = nodes_of_matrix(local, rules->mesh());
  const auto now = std::chrono::steady_clock::now();
  api::link_matrix matrix{.node = local.name};
  for (const auto from : shown) {
    const auto& member = rules->mesh().parties[from];
    const auto row = local.links->row_of(from, now);
    matrix.nodes.push_back({.node = member.name, .voter = member.votes()});
    for (const auto to : shown) {
      const auto link = std::ranges::find(row, to, &peer_link::measured_link::to);
      auto& round_trip_us = matrix.nodes.back().round_trip_us.emplace_back();
      if (link != row.end() && to != from) round_trip_us = link->round_trip_us;
    }
  }
  return matrix;
}

result<api::load_history> get_load(const call& handled) {
  using std::chrono::milliseconds;
  const auto now = std::chrono::steady_clock::now();
  const auto hour = handled.api.load.last_hour(now);
  api::load_history history{
      .step_ms = milliseconds(load_history::step).count(),
      .end_ms = wall_clock_ms() - std::chrono::round<milliseconds>(now - hour.end).count()};
  for (const auto& sample : hour.samples) {
    history.operations.emplace_back(sample.operations);
    history.p50_us.emplace_back(sample.p50_us);
    history.p99_us.emplace_back(sample.p99_us);
  }
  return history;
}

} // namespace tallymesh::gateway::rest
