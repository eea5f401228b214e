// The links between all nodes, and the load of the last hour.
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

/// This node, the voters, and as many of its observers as fit.
static std::vector<node_index> nodes_of_matrix(const backend& own,
                                               const contracts::mesh_facts& mesh) {
  const auto peers = own.status().peers;
  std::vector<node_index> shown, observers;
  for (node_index i = 0; i < mesh.nodes.size(); ++i) {
    const auto& member = mesh.nodes[i];
    if (i == own.lane || member.votes())
      shown.push_back(i);
    else if (member.is_present()
             && std::ranges::count(peers, member.name, &node::peer_status::node) > 0)
      observers.push_back(i);
  }
  for (const auto each : observers)
    if (shown.size() < peer_link::max_row_links) shown.push_back(each);
  return shown;
}

result<response> get_links(const call& handled) {
  const auto& own = handled.api.node;
  const auto rules = own.rules();
  const auto shown = nodes_of_matrix(own, rules->mesh());
  const auto now = std::chrono::steady_clock::now();
  json_response out;
  out.begin_object().field("node", own.name).key("nodes").begin_array();
  for (const auto from : shown) {
    const auto& member = rules->mesh().nodes[from];
    const auto row = own.links->row_of(from, now);
    out.begin_object().field("node", member.name).field("voter", member.votes());
    out.key("round_trip_us").begin_array();
    for (const auto to : shown) {
      const auto link = std::ranges::find(row, to, &peer_link::measured_link::to);
      link == row.end() || to == from ? out.null() : out.number(link->round_trip_us);
    }
    out.end_array().end_object();
  }
  out.end_array().end_object();
  return out.finish();
}

result<response> get_load(const call& handled) {
  using std::chrono::milliseconds;
  const auto now = std::chrono::steady_clock::now();
  const auto hour = handled.api.load.last_hour(now);
  json_response out;
  const auto write_series = [&](std::string_view name, auto member) {
    out.key(name).begin_array();
    for (const auto& each : hour.samples)
      each.*member ? out.number(*(each.*member)) : out.null();
    out.end_array();
  };
  out.begin_object().field("step_ms", milliseconds(load_history::step).count());
  out.field("end_ms",
            wall_clock_ms() - std::chrono::round<milliseconds>(now - hour.end).count());
  write_series("operations", &load_sample::operations);
  write_series("p50_us", &load_sample::p50_us);
  write_series("p99_us", &load_sample::p99_us);
  out.end_object();
  return out.finish();
}

} // namespace tallymesh::gateway::rest
