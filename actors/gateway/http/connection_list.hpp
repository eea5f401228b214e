// All open connections. Decides which one is closed when there is no room for a new one. Owned
// by `shared_parts`.
//
// If a full server refused new connections, anybody could lock all clients out by opening idle
// ones, without any token. So a new connection replaces an idle one, and those without a valid
// token go first.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

namespace tallymesh::gateway {

class connection;
using connection_ptr = std::shared_ptr<connection>;

class connection_list {
public:
  explicit connection_list(std::size_t limit) : limit_(limit) {}

  struct room {
    bool is_there = false;
    connection_ptr displaced; ///< removed from the list; the caller closes it
  };
  /// Call it before `add`. If the list is full, removes an idle connection: preferably one
  /// without a valid token, or of an account that exceeds its share; of these, one of the
  /// client with the most connections; of these, the one that has been idle longest.
  room make_room();

  void add(const connection_ptr& peer, const std::string& address);
  void remove(const connection* peer);
  /// Marks it as working on a request of this account. It is then not removed.
  void busy(const connection* peer, const std::string& account);
  void idle(const connection* peer);

  std::vector<connection_ptr> all() const;
  std::size_t size() const { return open_.size(); }

private:
  using client = std::pair<const std::string, std::size_t>; ///< name, number of connections
  struct entry {
    std::weak_ptr<connection> peer;
    client* owner; ///< an account, or an address before the first valid token
    std::uint64_t idle_since;
    /// `is_known`: it has sent a valid token, so `owner` is an account.
    bool is_known = false, is_busy = false;
  };
  client* enter(const std::string& name);
  void leave(client* owner);

  const std::size_t limit_;
  std::unordered_map<const connection*, entry> open_;
  std::unordered_map<std::string, std::size_t> clients_;
  std::uint64_t turn_ = 0; ///< counts events, to order them
};

} // namespace tallymesh::gateway
