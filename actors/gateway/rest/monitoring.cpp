// Probes, the status of the node, and who uses the mesh.
#include "actors/gateway/rest/forms.hpp"
#include "actors/peer_link/framing.hpp"
#include "contracts/lua/vm_version.hpp"
#include "messages/base/clock.hpp"
#include "storage/format.hpp"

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

result<response> get_status(const call& handled) {
  const auto& node = handled.api.node;
  const auto status = node.status();
  const auto rules = node.rules();
  json_response out;
  out.begin_object().field("node", status.node).field("tier", status.tier);
  out.field("version", status.version).field("chain", status.chain.hex());
  out.field("state", to_string(status.state)).field("height", status.height);
  out.field("view", status.view).field("finalized_view", status.finalized_view);
  out.field("leader", status.leader).key("peers").begin_array();
  for (const auto& peer : status.peers) {
    out.begin_object().field("node", peer.node).field("up", peer.up);
    out.field("since_ms", peer.since_ms).end_object();
  }
  out.end_array().field("peers_up",
                        std::ranges::count(status.peers, true, &node::peer_status::up));
  out.field("peers_total", status.peers.size());
  out.field("role", to_string(rules->mesh().nodes.at(node.lane).role));
  out.field("epoch", status.epoch).field("voters", rules->mesh().voters());
  out.field("pending_operations", status.pending_operations).key("last_block_ms");
  if (status.last_block_ms == 0) {
    out.null().key("last_block_age_ms").null();
  } else {
    out.number(status.last_block_ms).key("last_block_age_ms");
    out.number(std::max<std::int64_t>(0, wall_clock_ms() - status.last_block_ms));
  }
  out.field("executed_height", status.executed_height);
  out.field("attested_height", status.attested_height);
  out.field("certified_bytes", status.certified_bytes);
  out.field("store_format", storage::store_format);
  out.field("link_protocol", peer_link::protocol_version).key("vms").begin_array();
  for (const auto& each : contracts::carried_vms()) {
    out.begin_object().field("version", each.version).field("prices", each.prices.hex());
    out.end_object();
  }
  out.end_array().field("evidence", status.evidence).field("uptime_ms", status.uptime_ms);
  out.end_object();
  return out.finish();
}

result<response> get_usage(const call& handled) {
  json_response out;
  const auto write_use = [&](const auto& user) {
    out.field("gas_per_second", user.recent.gas_per_second);
    out.field("bytes_per_second", user.recent.bytes_per_second)
        .field("deferred", user.deferred);
  };
  out.begin_object().key("nodes").begin_array();
  for (const auto& node : handled.api.node.usage()) {
    out.begin_object().field("node", node.node).field("bytes_per_day", node.budget_bytes);
    out.field("budget_left_bytes", node.budget_left_bytes);
    out.field("reserve_left_bytes", node.reserve_left_bytes);
    write_use(node);
    out.key("accounts").begin_array();
    for (const auto& account : node.accounts) {
      out.begin_object().field("account", account.name + "@" + node.node);
      write_use(account);
      out.end_object();
    }
    out.end_array().end_object();
  }
  out.end_array().end_object();
  return out.finish();
}

} // namespace tallymesh::gateway::rest
