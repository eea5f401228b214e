// Sends messages to the target of one webhook, one at a time, over a connection that stays open
// between them. Never blocks. For the thread that runs `io`.
//
// A message needs up to three steps: look up the host, connect, and exchange request and
// response. The second step checks each address with why_refused, and connects to exactly those
// that pass. To check the name only when the webhook is added would not be enough: its owner
// could later point it to 127.0.0.1 (DNS rebinding).
//
// A target can close a connection just when we reuse it. That is no failure of the target, so
// the message is sent once more over a new connection.
#pragma once

#include "actors/gateway/api/node_api.hpp"
#include "actors/gateway/webhooks/message.hpp"
#include "actors/gateway/webhooks/target.hpp"

#include <functional>

namespace boost::asio {
class io_context;
namespace ssl {
class context;
}
} // namespace boost::asio

namespace tallymesh::gateway {

/// What all senders use.
struct sender_tools {
  node_api& api; ///< its workers ask name servers
  std::shared_ptr<boost::asio::io_context> io;
  std::shared_ptr<boost::asio::ssl::context> tls; ///< trusts the system's authorities
  configs::webhook_targets allowed;
  std::string share{}; ///< under which lookups take turns; empty: the name that is looked up

  static sender_tools make(node_api& api, std::shared_ptr<boost::asio::io_context> io,
                           configs::webhook_targets allowed);
};

class webhook_sender {
public:
  using done_function = std::function<void(webhook_answer)>;

  webhook_sender(const sender_tools& tools, webhook_target target);
  /// Calls `done` later, from `io`, also if this object has gone. Connection and answer each
  /// have a time limit. The lookup has none of ours, and takes as long as the system's
  /// resolver. Connecting can take long, so it fails instead of writing the message if
  /// `is_outdated` then returns true.
  void send(webhook_message message, done_function done,
            std::function<bool()> is_outdated = {});

private:
  struct state;
  std::shared_ptr<state> state_;
};

/// Reads the header Retry-After: seconds or a date.
std::optional<std::chrono::seconds> retry_after_in(std::string_view text, std::int64_t now_ms);

} // namespace tallymesh::gateway
