// Connections of operators: how many there may be, and which keys are blocked.
#include "actors/peer_link/hub.hpp"

#include "actors/runtime/log.hpp"

#include <algorithm>

namespace tallymesh::peer_link {

std::vector<hub::operator_link> hub::operator_links() const {
  std::vector<operator_link> out;
  for (const auto& [id, connection] : connections_)
    if (const auto* session = dynamic_cast<const operator_session*>(connection->with.get()))
      out.push_back({connection.get(), session});
  return out;
}

void hub::replace_operators(operator_list list) {
  operators_ = std::move(list);
  for (const auto& [connection, session] : operator_links()) {
    const auto& key = session->key;
    const bool is_listed = std::any_of(operators_->begin(), operators_->end(),
                                       [&](const auto& each) { return each.key == key; });
    if (!is_listed)
      finish(*connection, ending::at_once, "its key is no longer listed");
    else if (connection->at == connection::stage::up)
      session->report_up(*connection); // its role may have changed
  }
}

/// Ends the connection and refuses its key for a while, so that reconnecting does not help.
void hub::block(connection& connection, const std::string& why) {
  if (const auto* session = dynamic_cast<const operator_session*>(connection.with.get()))
    blocked_until_[session->key] = now_ + settings_.limits.operator_kept_out;
  finish(connection, ending::at_once, why);
}

/// Why the other side cannot connect now, as it is told; empty if it can.
std::string hub::reason_to_refuse(const connection& connection) {
  if (const auto* peer = dynamic_cast<const peer_session*>(connection.with.get());
      peer != nullptr && now_ < peer->kept_down_until)
    return "an operator has cut this link";
  const auto* session = dynamic_cast<const operator_session*>(connection.with.get());
  if (session == nullptr) return "";
  if (!operators_sink_) return "the node is still starting; try again";
  const auto left =
      std::chrono::ceil<std::chrono::seconds>(blocked_until_[session->key] - now_);
  if (left.count() > 0)
    return fmt::format(
        "this key is blocked for {} s, because it sent too much or invalid questions",
        left.count());
  return make_room_for_operator(*session);
}

/// If the maximum of operators is connected, it may disconnect one, so that a few keys, or the
/// operators of other members, cannot lock out the node's own. A listed operator displaces one
/// that a member has delegated. Failing that, an operator without a connection displaces the
/// oldest of the key that has most, if that has several. Returns why there is no room, or an
/// empty text.
std::string hub::make_room_for_operator(const operator_session& arriving) {
  connection* of_member = nullptr;
  std::map<public_key, std::vector<connection*>> by_key;
  std::size_t count = 0;
  for (const auto& [connection, session] : operator_links())
    if (connection->at == connection::stage::up) {
      by_key[session->key].push_back(connection);
      ++count;
      if (session->is_member && !arriving.is_member) of_member = connection;
    }
  const auto same_key = by_key.find(arriving.key);
  if (same_key != by_key.end()
      && same_key->second.size() >= settings_.limits.operator_connections_a_key)
    return fmt::format(
        "this key has {} connections, which is the maximum; close one of its shells, "
        "or use another key",
        same_key->second.size());
  if (count < settings_.limits.operator_connections) return "";
  const auto busiest =
      std::max_element(by_key.begin(), by_key.end(), [](const auto& a, const auto& b) {
        return a.second.size() < b.second.size();
      });
  if (of_member == nullptr && (same_key != by_key.end() || busiest->second.size() < 2))
    return fmt::format(
        "{} operators are connected, which is the maximum; close a shell, or try "
        "again later",
        count);
  auto& displaced = of_member != nullptr
                        ? *of_member
                        : **std::min_element(
                            busiest->second.begin(), busiest->second.end(),
                            [](const auto* a, const auto* b) { return a->serial < b->serial; });
  send_refusal(displaced, "disconnected to make room for another operator");
  return "";
}

} // namespace tallymesh::peer_link
