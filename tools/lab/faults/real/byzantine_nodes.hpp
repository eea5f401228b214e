// Byzantine nodes on real processes. Each is a normal tallyd. This class has all keys of the
// mesh and is a man in the middle of the node's links: it decrypts the messages, lets the
// simulator's adversary change, drop and add some, and encrypts them again. Honest nodes cannot
// notice it. Has its own thread. Public functions: any thread.
//
// The alternative would be a tallyd with code for misbehaving, and then the tests would not run
// the program that is released. Each intercepted link is two TLS sessions, and in each of them
// this class shows the key of the other node. Only links between an honest and a Byzantine node
// are intercepted.
#pragma once

#include "messages/base/result.hpp"
#include "messages/protocol/signed_item.hpp"
#include "tools/lab/faults/language/script.hpp"

#include <memory>

namespace tallymesh::faults {

class byzantine_nodes {
public:
  struct member {
    signing_key link, vote;
  };
  /// `mesh`: the keys of all nodes. `members`: the nodes that may become Byzantine.
  byzantine_nodes(const signing_domain& domain, std::vector<member> mesh,
                  const std::vector<std::uint16_t>& members, std::uint64_t seed);
  ~byzantine_nodes();
  byzantine_nodes(const byzantine_nodes&) = delete;
  byzantine_nodes& operator=(const byzantine_nodes&) = delete;

  /// Opens and returns a port for connections from `from` to `to`, one of which may become
  /// Byzantine. `target`: the port of `to`. Call it before start(). Errors: unavailable.
  result<std::uint16_t> intercept(std::uint16_t from, std::uint16_t to, std::uint16_t target);
  /// Errors: unavailable, unsupported.
  result<void> start();
  /// Adds a habit. Before the first one, the node behaves correctly.
  void add_habit(std::uint16_t node, byzantine_habit habit);
  /// Number of messages that were changed, dropped or invented.
  std::uint64_t misdeeds() const;

private:
  struct state;
  std::unique_ptr<state> state_;
};

} // namespace tallymesh::faults
