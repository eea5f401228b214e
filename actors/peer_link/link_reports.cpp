// The part of the hub that tells peers the state of this node's links, and keeps what they tell
// about theirs. README.md, "The links of other nodes".
#include "actors/peer_link/hub.hpp"

namespace tallymesh::peer_link {

static std::int32_t reported_round_trip(const link_info& link) {
  if (!link.up) return measured_link::down;
  if (link.round_trip_us < 0) return measured_link::not_measured;
  // A measured time is at least 1, because 0 means `not_measured`.
  return static_cast<std::int32_t>(std::clamp<std::int64_t>(link.round_trip_us, 1, INT32_MAX));
}

void hub::report_links() {
  if (!settings_.registry) return;
  link_row row;
  for (const auto& [index, peer] : peers_)
    if (!peer->identity.is_retired && row.size() < max_row_links)
      row.push_back({index, reported_round_trip(peer->totals)});
  const auto frame = links_frame(row);
  settings_.registry->set(settings_.own_index, std::move(row), now_);
  // While our reports on our copies are current, a `vouch` frame says so. It expires at the
  // peer, so it is repeated with each report.
  const bool vouches = settings_.registry->vouches_for_copies(settings_.own_index, now_);
  for (const auto& [index, peer] : peers_) {
    auto* link = peer->link;
    // `write_control` would drop the frame while a data frame is half written, and a full
    // buffer should not grow. `links_reported` then stays, so the next call tries again.
    if (link == nullptr || link->sending
        || link->unsent_bytes >= settings_.limits.write_buffer_bytes
        || now_ - link->links_reported < link_registry::report_interval)
      continue;
    link->links_reported = now_;
    write_control(*link, frame);
    if (vouches) write_control(*link, frame_header(frame_kind::vouch, 0));
    flush_output(*link);
  }
}

/// The key of the connection selects the row, so a peer cannot speak for another node. False if
/// the connection has ended; then `connection` is destroyed.
bool hub::take_links(connection& connection, bytes_view body) {
  auto row = links_in(body);
  if (!row) {
    fail(connection, row.error());
    return false;
  }
  const auto* peer = dynamic_cast<const peer_session*>(connection.with.get());
  if (settings_.registry && peer != nullptr && peer->link == &connection)
    settings_.registry->set(peer->identity.index, std::move(*row), now_);
  return true;
}

void hub::take_vouch(const connection& link) {
  const auto* peer = dynamic_cast<const peer_session*>(link.with.get());
  if (settings_.registry && peer != nullptr && peer->link == &link)
    settings_.registry->set_vouching(peer->identity.index, /*vouches=*/true, now_);
}

void hub::forget_links(const session& with) {
  if (const auto* peer = dynamic_cast<const peer_session*>(&with); peer && settings_.registry)
    settings_.registry->remove(peer->identity.index);
}

} // namespace tallymesh::peer_link
