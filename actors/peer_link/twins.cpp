// The part of the hub that detects a node that runs twice, for example from one backup on two
// hosts. Each hello names the sender's process. README.md, "A node that runs twice".
#include "actors/peer_link/hub.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::peer_link {

/// The lower index dials.
bool hub::is_dialed_by_us(const peer_session& peer) const {
  return settings_.as_operator || settings_.own_index < peer.identity.index;
}

/// Long enough that the link to an ended process is down before the next probe.
std::chrono::milliseconds hub::probe_interval() const { return 2 * settings_.timing.silence; }

/// Until when a finding about a peer is reported. While its cause lasts, the other process
/// probes or dials again within the longer of the two pauses, which renews the finding. Half a
/// pause is added, which covers the jitter of `dial_later`.
steady_clock::time_point hub::twin_expiry() const {
  return now_ + std::max(probe_interval(), settings_.timing.backoff_cap) * 3 / 2;
}

/// Nobody dials a copy at another address, so it would never be noticed without probes.
void hub::send_probes() {
  for (const auto& [index, peer] : peers_) {
    if (is_dialed_by_us(*peer) || peer->identity.is_retired) continue;
    // While the link is up, `dial` does nothing and `next_probe` keeps moving on. So the first
    // probe comes a whole interval after the link went down.
    if (peer->link == nullptr && now_ < peer->next_probe) continue;
    peer->next_probe = now_ + probe_interval();
    dial(*peer);
  }
}

/// Called with each hello of a peer. A new process alone means nothing, because the peer may
/// have restarted. But after a restart, the former process never comes back. So if we see
/// process A, then B, and then A again, both are running.
void hub::detect_twin(connection& connection, peer_session& peer) {
  // A probe does not replace the link. If the last hello was that of a probe from another
  // process, the process of the link has thus outlasted it, which counts as a return. Both
  // calls of `has_returned` must run, because each also records its process.
  const bool link_has_returned = peer.link != nullptr && peer.has_returned(peer.link->process);
  if (!peer.has_returned(connection.process) && !link_has_returned) return;
  // The report names both addresses and goes to both processes. So it needs a link to one of
  // them, beside this connection to the other.
  if (peer.link == nullptr || peer.link->process == connection.process) return;
  peer.peer_twin_until = twin_expiry();
  const auto line = fmt::format("{} runs twice: two processes use its key, at {} and at {}; "
                                "its operator must stop one of them",
                                peer.name(), peer.link->address, connection.address);
  if (log_.allow(now_, "twin", peer.name(), line)) spdlog::error(line);
  for (auto* each : {peer.link, &connection}) {
    write_control(*each, frame_header(frame_kind::twin, 0));
    flush_output(*each);
  }
}

} // namespace tallymesh::peer_link
