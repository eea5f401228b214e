// The client's side of an HTTP/1.1 connection, for callers that cannot use libcurl: webhooks
// share an io_context and check each address, and jobs must not load that library. Logins use
// this class too. It takes one step (`connect` or `exchange`) at a time, and must live until
// the step has ended. Runs on the thread of its io_context.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "messages/http/transport.hpp"

#include <chrono>
#include <optional>

namespace tallymesh::http {

struct client_request {
  std::string method, target;
  std::vector<std::pair<std::string, std::string>> headers;
  std::string body; ///< must be empty unless the method is POST
  /// If set, the time for the response's body, from the arrival of its head.
  std::optional<std::chrono::milliseconds> body_timeout{};
};

struct client_response {
  unsigned status = 0; ///< 0: not even the head has arrived
  std::string content_type, retry_after, body;
  std::string stale; ///< the header Tallymesh-Stale
};

class client_connection {
public:
  /// Failures include timed_out, and message_size for a long response. They close the
  /// connection.
  using done_function = std::function<void(boost::system::error_code)>;

  /// `tls`: null for plain HTTP. `host`: as the server's certificate names it.
  client_connection(boost::asio::io_context& io, std::shared_ptr<boost::asio::ssl::context> tls,
                    std::string host);
  ~client_connection();

  bool is_open() const;
  void close();
  /// To the first of the addresses that answers.
  void connect(const std::vector<boost::asio::ip::tcp::endpoint>& addresses,
               std::chrono::milliseconds timeout, done_function done);
  /// Instead of `connect`: takes a connected TCP socket for IPv4, and uses it without TLS.
  boost::system::error_code adopt(file_descriptor connected);
  /// `request` must live until `done`. Then `response()` has as much as has arrived. Interim
  /// responses (1xx) are skipped.
  void exchange(const client_request& request, std::size_t max_body_bytes,
                std::chrono::milliseconds timeout, done_function done);
  client_response& response();
  /// Describes the failure of the last step: "cannot connect: Connection refused".
  std::string describe(const boost::system::error_code& failure) const;

private:
  struct state;
  std::shared_ptr<state> state_;
};

/// Blocks until the name server has answered.
std::vector<boost::asio::ip::tcp::endpoint>
addresses_of(const std::string& host, std::uint16_t port, boost::system::error_code& failure);

} // namespace tallymesh::http
