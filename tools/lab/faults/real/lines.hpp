// The lines between real nodes: a TCP proxy on loopback for each pair. It passes the encrypted
// bytes on unchanged, with a delay, with a limited bandwidth, or not at all. Packet loss is
// another delay (tcp_stream.hpp). One thread handles all lines. Public functions: any thread.
#pragma once

#include "messages/base/result.hpp"
#include "tools/lab/faults/language/script.hpp"

#include <map>
#include <memory>

namespace tallymesh::faults {

class lines {
public:
  lines();
  ~lines();
  lines(const lines&) = delete;
  lines& operator=(const lines&) = delete;

  /// Opens and returns a port for connections from `from` to `to`. `target`: the port of `to`.
  /// Call it before start(), because the thread reads the list of ports without a lock.
  result<std::uint16_t> add(std::uint16_t from, std::uint16_t to, std::uint16_t target);
  /// Forwards connections to this port to another target, and closes those to the old one. 0:
  /// refuses connections.
  void lead_to(std::uint16_t port, std::uint16_t target);
  result<void> start();

  /// Sets the quality of the direction from `from` to `to`, for connections opened by either.
  void set(std::uint16_t from, std::uint16_t to, const line_quality& quality);
  /// A line that was cut twice must be mended twice. If both directions are cut, connections
  /// are closed and refused. If only one is cut, its data waits.
  void cut(std::uint16_t from, std::uint16_t to);
  void mend(std::uint16_t from, std::uint16_t to);
  /// Restores all lines.
  void heal();

private:
  struct state;
  std::unique_ptr<state> state_;
};

} // namespace tallymesh::faults
