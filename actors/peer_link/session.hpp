// Who is at the other end of a connection: a peer or an operator. The hub moves bytes, which is
// the same for both; a session says how much the other side may send and which actor receives
// its frames. Owned by the hub; its thread only.
#pragma once

#include "actors/peer_link/links.hpp"
#include "messages/base/token_bucket.hpp"

#include <atomic>

namespace tallymesh::peer_link {

using steady_clock = std::chrono::steady_clock;
struct connection;

struct session_limits {
  queue_limits queue;
  std::size_t frame_bytes;
  std::size_t receive_bytes;
  bool may_drop_frames; ///< false: a connection that does not read fast enough ends
};

class session {
public:
  session(std::string name, const session_limits& bounds)
      : limits(bounds), dropped(std::make_shared<std::atomic<std::uint64_t>>(0)) {
    totals.name = std::move(name);
  }
  session(const session&) = delete;
  session& operator=(const session&) = delete;
  virtual ~session() = default;

  // Messages to the actor that receives the frames.
  virtual void report_up(const connection& connection) const = 0;
  virtual void report_down(const connection& connection) const = 0;
  virtual void report_clock(std::int64_t /*ahead_ms*/) const {}
  virtual void deliver(const connection& connection, shared_frame frame) const = 0;

  /// Counts what was received. False if it is too much, and the connection must end.
  virtual bool within_rate(std::size_t /*frames*/, std::size_t /*bytes*/,
                           steady_clock::time_point /*now*/) {
    return true;
  }

  const std::string& name() const { return totals.name; }

  const session_limits limits;
  link_info totals;
  connection* link = nullptr;                                ///< the connection that is up
  const std::shared_ptr<std::atomic<std::uint64_t>> dropped; ///< frames, counted by peer_handle
};

/// Another node. Exists also while it is not connected.
class peer_session : public session {
public:
  /// `sink` must outlive the session, and may change.
  peer_session(const peer_identity& peer, const session_limits& bounds, const caf::actor& sink);
  void report_up(const connection& connection) const override;
  void report_down(const connection& connection) const override;
  void report_clock(std::int64_t ahead_ms) const override;
  void deliver(const connection& connection, shared_frame frame) const override;

  /// Each attempt to connect tries all of `resolved`, first the one that has worked before.
  const std::string& next_address();
  /// Notes a process that has used the peer's key. True if it was there before another one:
  /// after a restart, the former process never returns.
  bool has_returned(std::uint64_t process);

  peer_identity identity;
  std::vector<std::string> resolved; ///< numeric addresses of identity.host, once known
  std::vector<std::string> untried;  ///< those that the present attempt has not dialed yet
  std::string last_dialed, last_working;
  bool dialing = false;
  std::chrono::milliseconds backoff{};
  steady_clock::time_point backoff_reset;   ///< when a lost link last set it to the first value
  steady_clock::time_point kept_down_until; ///< ordered by an operator
  steady_clock::time_point next_probe;
  /// Until then, link_info says that the peer, or this node, runs twice.
  steady_clock::time_point peer_twin_until, own_twin_until;
  /// The same for a hello with an earlier recovery, or with one that this node does not know.
  steady_clock::time_point old_copy_until, unknown_plan_until;
  digest unknown_plan;

private:
  const caf::actor& sink_;
  std::vector<std::uint64_t> processes_; ///< the newest last
};

/// One connection of an operator.
class operator_session : public session {
public:
  /// `sink`: as above.
  operator_session(const operator_identity& identity, const link_limits& all,
                   const caf::actor& sink);
  void report_up(const connection& connection) const override;
  void report_down(const connection& connection) const override;
  void deliver(const connection& connection, shared_frame frame) const override;
  bool within_rate(std::size_t frames, std::size_t bytes,
                   steady_clock::time_point now) override;

  const public_key key;
  const bool is_member; ///< see operator_identity

private:
  const caf::actor& sink_;
  token_bucket frames_, bytes_;
};

} // namespace tallymesh::peer_link
