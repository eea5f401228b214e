// Probes, the status of the node, and who uses the mesh.
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

static response plain(unsigned status, std::string text) {
  return {status, "text/plain; charset=utf-8", std::move(text)};
}

result<response> is_alive(const call&) { return plain(200, "alive\n"); }

result<response> is_ready(const call& handled) {
  const auto status = handled.api.node.status();
  if (!status.ready) return plain(503, "not ready\n");
  return plain(200, status.state == node::node_status::phase::observing
                        ? "ready; this node does not vote\n"
                        : "ready\n");
}

result<api::status> get_status(const call& handled) {
  const auto& node = handled.api.node;
  const auto status = node.status();
  const auto rules = node.rules();
  api::status out{.node = status.node,
                  .tier = status.tier,
                  .release = status.version,
                  .chain = status.chain.hex(),
                  .state = std::string(to_string(status.state)),
                  .height = status.height,
                  .view = status.view,
                  .finalized_view = status.finalized_view,
                  .leader = status.leader,
                  .peers_total = status.peers.size(),
                  .role = to_string(rules->mesh().parties.at(node.lane).role),
                  .epoch = status.epoch,
                  .voters = rules->mesh().voters(),
                  .pending_operations = status.pending_operations,
                  .last_block_ms = if_set(status.last_block_ms),
                  .executed_height = status.executed_height,
                  .attested_height = status.attested_height,
                  .certified_bytes = status.certified_bytes,
                  .mesh_version = status.mesh_version,
                  .unconverted_files = status.unconverted_files,
                  .converted_percent = status.converted_percent,
                  .evidence = status.evidence,
                  .uptime_ms = status.uptime_ms};
  for (const auto& peer : status.peers) {
    out.peers.push_back({peer.node, peer.up, peer.since_ms});
    out.peers_up += peer.up;
  }
  if (out.last_block_ms)
    out.last_block_age_ms = std::max<std::int64_t>(0, wall_clock_ms() - *out.last_block_ms);
  return out;
}

result<api::usage> get_usage(const call& handled) {
  const auto rates_of = [](const auto& user) {
    return api::rates{user.recent.gas_per_second, user.recent.bytes_per_second, user.deferred};
  };
  api::usage usage;
  for (const auto& node : handled.api.node.usage()) {
    usage.nodes.push_back({rates_of(node), node.node, node.budget_bytes, node.budget_left_bytes,
                           node.reserve_left_bytes});
    for (const auto& account : node.accounts)
      usage.nodes.back().accounts.push_back(
          {rates_of(account), qualified(account.name, node.node)});
  }
  return usage;
}

} // namespace tallymesh::gateway::rest
