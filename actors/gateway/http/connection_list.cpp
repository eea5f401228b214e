#include "actors/gateway/http/connection_list.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace tallymesh::gateway {

connection_list::room connection_list::make_room() {
  if (open_.size() < limit_) return {.is_there = true, .displaced = nullptr};
  auto victim = open_.end();
  // A new connection has no account until its first request has arrived. If we always closed
  // those without an account first, an account with many idle connections would get each new
  // one closed before that request. So the connections of an account are spared only while it
  // has no more of them than there are places left for connections without an account.
  const auto with_account = static_cast<std::size_t>(std::count_if(
      open_.begin(), open_.end(), [](const auto& x) { return x.second.is_known; }));
  // We close the connection with the highest rank. `~` reverses the order of `idle_since`, so
  // that a longer idle time ranks higher.
  const auto rank = [&](const entry& candidate) {
    const bool may_stay =
        candidate.is_known && candidate.owner->second <= limit_ - with_account;
    return std::tuple(!may_stay, candidate.owner->second, ~candidate.idle_since);
  };
  for (auto at = open_.begin(); at != open_.end(); ++at)
    if (!at->second.is_busy
        && (victim == open_.end() || rank(at->second) > rank(victim->second)))
      victim = at;
  if (victim == open_.end()) return {};
  auto displaced = victim->second.peer.lock();
  leave(victim->second.owner);
  open_.erase(victim);
  return {.is_there = true, .displaced = std::move(displaced)};
}

void connection_list::add(const connection_ptr& peer, const std::string& address) {
  open_.emplace(peer.get(), entry{peer, enter(address), ++turn_});
}

void connection_list::remove(const connection* peer) {
  const auto at = open_.find(peer);
  if (at == open_.end()) return; // displaced
  leave(at->second.owner);
  open_.erase(at);
}

connection_list::client* connection_list::enter(const std::string& name) {
  auto& found = *clients_.try_emplace(name).first;
  ++found.second;
  return &found;
}

void connection_list::leave(client* owner) {
  if (--owner->second == 0) clients_.erase(clients_.find(owner->first));
}

void connection_list::busy(const connection* peer, const std::string& account) {
  const auto at = open_.find(peer);
  if (at == open_.end()) return;
  at->second.is_known = at->second.is_busy = true;
  leave(std::exchange(at->second.owner, enter(account)));
}

void connection_list::idle(const connection* peer) {
  const auto at = open_.find(peer);
  if (at == open_.end()) return;
  at->second.is_busy = false;
  at->second.idle_since = ++turn_;
}

std::vector<connection_ptr> connection_list::all() const {
  std::vector<connection_ptr> out;
  for (const auto& [key, each] : open_)
    if (auto strong = each.peer.lock()) out.push_back(std::move(strong));
  return out;
}

} // namespace tallymesh::gateway
