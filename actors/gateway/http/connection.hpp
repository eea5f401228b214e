// A client's connection: reads requests, has them handled one at a time, and writes the
// responses. Keeps itself alive while it waits for something. For the server's thread.
//
// Its phases are `greeting` (TLS), then `head`, `body`, `handled` and `writing` for each
// request, and at last `lingering`. While it waits for the client, it has a deadline. While it
// waits for a handler, it has none, and reads nothing, so a client that sends faster than we
// work is slowed down by TCP.
//
// What a request with a valid token uses counts against the share of its account: a slot among
// the requests in flight, the memory of its body, and that of a long response. A connection
// that is closed keeps these until its worker has answered. Otherwise a client could send a
// request, have its connection closed, and repeat this to queue work without limit.
#pragma once

#include "actors/gateway/http/connection_list.hpp"
#include "actors/gateway/http/http_front.hpp"
#include "actors/gateway/scheduling/fair_quota.hpp"
#include "messages/http/transport.hpp"

#include <algorithm>

namespace tallymesh::gateway {

/// Shared by all connections.
struct shared_parts {
  shared_parts(std::weak_ptr<boost::asio::io_context> loop, front_settings server_settings,
               front_hooks server_hooks)
      : io(std::move(loop)), settings(std::move(server_settings)),
        hooks(std::move(server_hooks)), open(settings.connections),
        // One account can fill half of this quota, and the next one half of the rest. The
        // factor 4 leaves that second account room for a body of the largest size.
        buffered(std::max(settings.buffered_bytes, 4 * settings.request_bytes),
                 guaranteed_body_bytes),
        unread(settings.unread_bytes),
        // Requests can use 3/8 of the connections, and streams half of them. So some
        // connections are always idle, and can be closed for a new one. Each account is
        // guaranteed four requests, or fewer at a server with less than 256 connections.
        in_flight(settings.max_in_flight(),
                  std::clamp<std::size_t>(settings.max_in_flight() / 24, 1, 4)),
        streams(settings.connections / 2) {}

  static constexpr std::size_t guaranteed_body_bytes = 16 * 1024;

  const std::weak_ptr<boost::asio::io_context> io;
  const front_settings settings;
  const front_hooks hooks;
  connection_list open;
  fair_quota buffered, unread, in_flight, streams;
  bool draining = false;
};

void serve(std::shared_ptr<shared_parts> parts, std::unique_ptr<http::transport> bytes);

/// Closes it now, or after the response to the current request.
void begin_drain(const std::shared_ptr<connection>& client);
/// Closes it now.
void close_now(const std::shared_ptr<connection>& client);
/// Closes it, and forgets the work that it waits for.
void abandon(const std::shared_ptr<connection>& client);

} // namespace tallymesh::gateway
