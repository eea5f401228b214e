// The part of `world` that models the network: lines with delay and loss, and links that open
// and close like TCP connections.
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

/// The process that gets the messages from `seen_from`. Of two twins, the adversary chooses one
/// for each peer.
process* world::process_at(node_index node, node_index seen_from) {
  const auto& there = by_node_[node];
  if (there.size() == 1) return there[0];
  return there[eras_.back().enemy.side(node, seen_from) ? 0 : 1];
}

bool world::runs(node_index node) const {
  for (const auto* each : by_node_[node])
    if (each->running()) return true;
  return false;
}

bool world::connected(node_index a, node_index b) {
  return runs(a) && runs(b) && link_of(a, b).cuts == 0 && link_of(b, a).cuts == 0;
}

void world::transmit(process& sender, node_index recipient, const packet_ptr& packet,
                     std::uint32_t epoch) {
  if (recipient >= size_ || recipient == sender.node())
    return checker_.report_for_run(sender.node(), "messages go to peers",
                                   "to n" + std::to_string(recipient) + ": "
                                       + describe(packet->content));
  if (sender.honest())
    post(sender.node(), recipient, packet, epoch);
  else
    era_of(epoch).enemy.outgoing(sender.node(), sender.side_a, recipient, packet);
}

void world::post(node_index from, node_index to, const packet_ptr& packet, std::uint32_t epoch,
                 bool promptly) {
  auto& way = link_of(from, to);
  if (!way.up) return; // messages to a disconnected peer are dropped
  const auto& line = way.own ? *way.own : line_;
  // The random number is drawn also if `promptly` is set, so the order of these conditions
  // matters for recorded seeds.
  if (way.cuts > 0 || (net_.chance(line.lost) && !promptly)) return count(fault::message_lost);
  if (hides_closing(era_of(epoch), to, packet->content)) return count(fault::message_lost);
  const int copies = net_.chance(line.duplicated) ? 2 : 1;
  if (copies == 2) count(fault::message_duplicated);
  for (int i = 0; i < copies; ++i) {
    auto delay_us = promptly ? net_.between(50, 1000) : net_.between(line.min_us, line.max_us);
    if (!promptly && net_.chance(line.spiked)) {
      count(fault::message_delayed);
      delay_us += net_.between(0, line.spike_us);
    }
    if (way.bytes_per_s > 0) delay_us += send_time_us(way, packet);
    // The check for an idle mesh must wait for this message; see `untrue_starts_work_us`.
    if (!healed_ || (adversary_.active() && !checker_.is_honest(from)))
      untrue_until_us_ = std::max(untrue_until_us_, now_us_ + delay_us);
    at(now_us_ + delay_us, process_at(to, from), incoming{from, packet, epoch});
  }
}

/// On a line with limited bandwidth, a message waits for the ones before it.
std::int64_t world::send_time_us(link& way, const packet_ptr& packet) {
  const auto bytes = make_frame(packet->content).size();
  way.busy_until_us = std::max(way.busy_until_us, now_us_)
                      + static_cast<std::int64_t>(bytes * 1'000'000 / way.bytes_per_s);
  return way.busy_until_us - now_us_;
}

void world::start(process& process) {
  if (process.running() || process.dormant || &process == sleeper_ || over()) return;
  if (process.life() > 0 && process.disk().voters().epoch + 2 <= eras_.back().voters.epoch)
    count(situation::slept_two_epochs);
  process.start();
  for (node_index peer = 0; peer < size_; ++peer)
    if (peer != process.node()) check_link(process.node(), peer);
}

/// The connections of a crashed process are closed, and its peers notice soon.
void world::crashed(process& process) {
  const auto node = process.node();
  frozen_.erase(&process);
  for (node_index peer = 0; peer < size_; ++peer) {
    if (peer == node) continue;
    link_of(node, peer).up = false;
    check_link(node, peer);
  }
  if (!options_.directed) restart_later(process, plan_.chance(500) ? 300'000 : 4'000'000);
}

/// Called after each change. Both ends notice it a little later.
void world::check_link(node_index a, node_index b) {
  const bool alive = connected(a, b);
  const auto delay_us = alive ? net_.between(500, 200'000) : net_.between(5'000, 3'000'000);
  after(delay_us, [=, this] { settle_link(a, b); });
}

/// Tells both ends the present state of their link. If only one end thinks that it is up, the
/// other has crashed meanwhile. As with TCP, the old connection then ends before a new one
/// begins.
void world::settle_link(node_index a, node_index b) {
  const bool is_connected = connected(a, b);
  auto& there = link_of(a, b);
  auto& back = link_of(b, a);
  if (is_connected && there.up && back.up) return;
  if (there.up) tell_link(a, b, /*up=*/false);
  if (back.up) tell_link(b, a, /*up=*/false);
  // We ask again, because a node can crash while it handles the end of the old connection.
  if (!is_connected || !connected(a, b)) return;
  tell_link(a, b, /*up=*/true);
  tell_link(b, a, /*up=*/true);
}

void world::tell_link(node_index node, node_index peer, bool up) {
  link_of(node, peer).up = up;
  for (auto* each : by_node_[node]) {
    if (!each->running()) continue;
    if (const auto frozen = frozen_.find(each); frozen != frozen_.end())
      frozen->second.push_back(action{[=] { each->link_changed(peer, up); }});
    else
      each->link_changed(peer, up);
  }
}

} // namespace tallymesh::simulation
