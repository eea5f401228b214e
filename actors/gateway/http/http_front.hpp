// The HTTP server: sockets, TLS, limits and deadlines of connections. Each connection serves
// one request at a time. For the thread that runs its event loop.
#pragma once

#include "actors/gateway/http/message.hpp"
#include "actors/gateway/scheduling/callback.hpp"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <memory>
#include <optional>

namespace boost::asio {
class io_context;
}

namespace tallymesh::gateway {

struct front_settings {
  std::string host = "127.0.0.1";
  std::uint16_t port = 0; ///< 0: any free port
  /// PEM files of the certificate chain and its key. Both empty: HTTP without TLS.
  std::filesystem::path tls_certificate, tls_key;
  bool client_certificates = false; ///< clients are asked for one

  /// At this number, a new connection replaces an idle one.
  std::size_t connections = 1024;
  std::size_t header_bytes = 16 * 1024;
  std::size_t request_bytes = 8 * 1024 * 1024;
  // Accounts share these three, see fair_quota.
  /// All request bodies in memory. At least four times `request_bytes`.
  std::size_t buffered_bytes = 64 * 1024 * 1024;
  /// All long responses that clients have not read yet.
  std::size_t unread_bytes = 256 * 1024 * 1024;
  /// Requests with a valid token. Always fewer than `connections`. Beyond it, each account can
  /// still have a few.
  std::size_t requests_in_flight = 512;
  std::chrono::milliseconds idle_timeout{30'000}; ///< from the last response to the next header
  std::chrono::milliseconds body_timeout{60'000}; ///< for a whole body
  std::chrono::milliseconds write_timeout{60'000};
  /// True if the headers X-Forwarded-Proto and X-Forwarded-For count from this IP address.
  std::function<bool(std::string_view)> is_trusted_proxy = [](auto) { return false; };

  std::size_t max_in_flight() const {
    return std::clamp<std::size_t>(3 * connections / 8, 1, requests_in_flight);
  }
};

struct front_hooks {
  /// Called before the body is read, so that clients without a token cannot use memory.
  std::function<screened(const request& head)> screen;
  std::function<void(unsigned status)> answered; ///< for the metrics
  /// Runs `parse` on another thread, for an account, and passes its result to `done`.
  std::function<void(const std::string& account, const callback<std::size_t>& done,
                     std::function<std::size_t()> parse)>
      parse_on_worker;
};

class http_front {
public:
  http_front(std::shared_ptr<boost::asio::io_context> io, front_settings settings,
             front_hooks hooks);
  ~http_front(); ///< closes all connections; `io` must not run afterwards
  http_front(const http_front&) = delete;
  http_front& operator=(const http_front&) = delete;

  /// Binds and listens. Errors: bad_config (address, certificate),
  /// unavailable (the port is taken).
  result<void> start();
  std::uint16_t bound_port() const;
  std::size_t connections() const;

  /// Reads the certificate files again, for new connections.
  result<void> reload_certificates();
  /// Of the certificate in use; none without TLS.
  std::optional<std::chrono::sys_seconds> certificate_expiry() const;

  /// Accepts no more connections, and closes those without a request.
  void stop_accepting();

private:
  struct state;
  std::unique_ptr<state> state_;
};

} // namespace tallymesh::gateway
