// Connects a node with its peers, which appear as plain caf::actor handles. spawn_links starts
// an actor, "peer_links", that owns all connections; they end with it. connect_local connects
// nodes that share a process.
#pragma once

#include "actors/peer_link/queues.hpp"
#include "actors/runtime/status/link_registry.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/keys.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>
#include <chrono>
#include <functional>

namespace tallymesh::peer_link {

struct peer_identity {
  node_index index = 0;
  std::string name, host;
  std::uint16_t port = 0;
  public_key link_key;
  bool is_retired = false; ///< probably switched off: dialed rarely, and without warnings
};
/// As a message to peer links: replaces all peers. A link ends if its peer is not in the list,
/// or has another key there.
using peer_list = std::shared_ptr<const std::vector<peer_identity>>;

/// An operator, whose frames go only to the introspector.
struct operator_identity {
  std::string name;
  public_key key;
  /// `key` is the link key of a member, and admits the keys that have its delegation. They
  /// share the limits of one operator.
  bool is_member = false;
};
using operator_list = std::shared_ptr<const std::vector<operator_identity>>;

struct link_timing {
  std::chrono::milliseconds handshake_deadline{
      5000};                                  ///< from the start to the other side's hello
  std::chrono::milliseconds ping_after{1000}; ///< when nothing was sent for so long
  std::chrono::milliseconds silence{2500}; ///< a link that received nothing for so long is down
  std::chrono::milliseconds tick{250};     ///< interval at which the three above are checked
  std::chrono::milliseconds backoff_first{100};
  std::chrono::milliseconds backoff_cap{5000};
  /// A lost link resets the backoff, but only once in this time.
  std::chrono::milliseconds steady_after{10000};
  std::chrono::milliseconds log_every{60000}; ///< see limited_log
};

struct link_limits {
  queue_limits queue;
  std::size_t receive_bytes =
      16 * 1024 * 1024; ///< received frames in use, before reading pauses
  std::size_t write_buffer_bytes = 256 * 1024;
  std::size_t unauthenticated_connections = 32; ///< or one for each peer, if that is more
  std::size_t operator_connections = 8;         ///< of all operators
  std::size_t operator_connections_a_key = 4;   ///< so that one key cannot take all places
  std::size_t operator_frame_bytes = 4 * 1024;
  std::size_t operator_queue_bytes = 2 * 1024 * 1024; ///< answers that are not read yet
  std::size_t operator_receive_bytes = 64 * 1024;
  std::size_t operator_frames_a_second = 500;
  std::size_t operator_bytes_a_second = 4 * 1024 * 1024;
  /// How long a key is blocked after its connection exceeded a limit.
  std::chrono::milliseconds operator_kept_out{10'000};
};

/// Why there is no link to a peer.
struct link_failure {
  enum class kind : std::uint8_t {
    not_connected, ///< an attempt to dial has failed
    key_refused,   ///< the peer has ended the TLS handshake, so it is running
    lost,          ///< the link was up
  };
  kind type = kind::not_connected;
  std::string text; ///< for people
};

struct link_settings {
  node_index own_index = 0;
  signing_key link_key;
  digest chain;
  std::string listen_host;          ///< empty: every address
  std::uint16_t listen_port = 0;    ///< 0: any free port; port_atom returns it
  std::vector<peer_identity> peers; ///< without this node
  link_timing timing;
  link_limits limits;
  std::vector<operator_identity> operators;
  /// For an operator's shell: dial all peers and do not listen. `link_key` is the operator's.
  bool as_operator = false;
  /// The blocks of the accepted recoveries. Peers must have the same last one (S30.9).
  std::vector<digest> plans = {};
  /// See resolver.hpp. If null, peer links start their own when they need one.
  caf::actor resolver = {};
  /// Gets the links of this node and of its peers. If null, no reports are sent or kept.
  std::shared_ptr<link_registry> registry = {};
  /// For an operator's shell: the link key of a member, which delegates to `link_key`.
  std::optional<signing_key> member_key = {};
  /// For an operator's shell, which shows failures instead of a log. It is called on the thread
  /// of the links, and must not block.
  std::function<void(node_index, const link_failure&)> on_failure = {};

  digest last_plan() const { return plans.empty() ? digest() : plans.back(); }
};

/// The messages to `sink`, and those to the returned actor, are listed in
/// messages/protocol/caf_types.hpp. If it cannot listen, the actor logs this and ends with an
/// error.
caf::actor spawn_links(caf::actor_system& system, link_settings settings, caf::actor sink);

/// Connects two nodes of one process. The sinks receive the same messages as from peer links.
/// The first returned actor carries frames from a to b, the second from b to a. They end
/// together, even if nobody holds them.
std::pair<caf::actor, caf::actor> connect_local(caf::actor_system& system, caf::actor sink_a,
                                                node_index index_a, caf::actor sink_b,
                                                node_index index_b);

} // namespace tallymesh::peer_link

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::peer_link::peer_list)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::peer_link::operator_list)
