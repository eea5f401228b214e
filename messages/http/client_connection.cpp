#include "messages/http/client_connection.hpp"

#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <optional>

namespace tallymesh::http {

namespace net = boost::asio;
namespace beast_http = boost::beast::http;
using boost::system::error_code;

/// For the header, and for chunk extensions and trailers, which Beast does not limit.
constexpr std::size_t max_unparsed_bytes = 256 * 1024;

struct client_connection::state : std::enable_shared_from_this<state> {
  state(net::io_context& io, std::shared_ptr<net::ssl::context> tls_context, std::string name)
      : deadline(io), tls(std::move(tls_context)), host(std::move(name)) {}

  void close() {
    error_code ignored;
    if (wire) wire->socket().close(ignored);
  }
  /// When the time is up, we close the socket, which makes the pending operation fail. A timer
  /// that has already expired cannot be cancelled, so its handler can run after its step has
  /// ended. It then must not close the connection, which is why it compares `step`.
  void must_end_within(std::chrono::milliseconds timeout) {
    deadline.expires_after(timeout);
    deadline.async_wait([weak = weak_from_this(), waited_for = step](error_code cancelled) {
      const auto self = weak.lock();
      if (cancelled || !self || self->step != waited_for) return;
      self->is_late = true;
      self->close();
    });
  }
  /// Returns the function that ends the step.
  done_function begin(std::chrono::milliseconds timeout, done_function done) {
    is_late = false;
    must_end_within(timeout);
    return [this, done = std::move(done)](error_code failure) {
      ++step;
      deadline.cancel();
      if (failure) close();
      done(failure && is_late ? net::error::timed_out : failure);
    };
  }

  void expect_response() {
    parser.emplace();
    parser->header_limit(max_unparsed_bytes);
    // Beast checks Content-Length against this limit while it parses the head, and would then
    // fail without giving us the status. So parse_some sets the real limit after the head.
    parser->body_limit(UINT64_MAX);
  }
  /// Parses at most the head, or a part of the body.
  error_code parse_some() {
    const bool had_head = parser->is_header_done();
    error_code failure;
    buffer.consume(parser->put(buffer.data(), failure));
    if (failure || had_head || !parser->is_header_done()) return failure;
    // An interim response is followed by the real one, except for 101 (Switching Protocols).
    if (const auto status = parser->get().result_int(); status / 100 == 1 && status != 101) {
      expect_response();
      return {};
    }
    parser->body_limit(max_body_bytes);
    if (parser->content_length().value_or(0) > max_body_bytes)
      return beast_http::error::body_limit;
    if (body_timeout) must_end_within(*body_timeout);
    return {};
  }

  void read(done_function done) {
    doing = "get an answer";
    wire->read_some(buffer.prepare(64 * 1024), [this, done = std::move(done)](
                                                   error_code failure, std::size_t count) {
      buffer.commit(count);
      // A body without a length ends with the connection, and put_eof then clears `failure`. If
      // the response was cut off instead, it sets another error.
      if (failure == net::error::eof && parser->got_some()) parser->put_eof(failure);
      while (!failure && !parser->is_done() && buffer.size() > 0)
        failure = parse_some();
      if (failure == beast_http::error::need_more && buffer.size() > max_unparsed_bytes)
        failure = beast_http::error::header_limit;
      if (failure == beast_http::error::need_more || (!failure && !parser->is_done()))
        return read(done);
      if (parser->is_header_done()) take_response();
      done(failure == beast_http::error::body_limit ? net::error::message_size : failure);
    });
  }
  void take_response() {
    auto& message = parser->get();
    response = {message.result_int(), message[beast_http::field::content_type],
                message[beast_http::field::retry_after], std::move(message.body()),
                message["Tallymesh-Stale"]};
    // Bytes behind the response would be taken for the next one.
    if (!parser->keep_alive() || buffer.size() > 0) close();
  }

  net::steady_timer deadline;
  const std::shared_ptr<net::ssl::context> tls;
  const std::string host;
  std::unique_ptr<transport> wire;
  std::uint64_t step = 0;
  bool is_late = false;
  const char* doing = "";
  std::string head;
  std::size_t max_body_bytes = 0;
  std::optional<std::chrono::milliseconds> body_timeout;
  boost::beast::flat_buffer buffer;
  std::optional<beast_http::response_parser<beast_http::string_body>> parser;
  client_response response;
};

client_connection::client_connection(net::io_context& io,
                                     std::shared_ptr<net::ssl::context> tls, std::string host)
    : state_(std::make_shared<state>(io, std::move(tls), std::move(host))) {}
client_connection::~client_connection() = default;

bool client_connection::is_open() const {
  return state_->wire && state_->wire->socket().is_open();
}
void client_connection::close() { state_->close(); }
client_response& client_connection::response() { return state_->response; }

std::string client_connection::describe(const error_code& failure) const {
  return "cannot " + std::string(state_->doing) + ": "
         + (failure == net::error::timed_out ? "no answer in time" : failure.message());
}

void client_connection::connect(const std::vector<net::ip::tcp::endpoint>& addresses,
                                std::chrono::milliseconds timeout, done_function done) {
  auto& my = *state_;
  net::ip::tcp::socket socket(my.deadline.get_executor());
  my.wire = my.tls ? tls_transport(std::move(socket), my.tls, my.host)
                   : plain_transport(std::move(socket));
  my.buffer.clear();
  my.doing = "connect";
  auto connected = [&my, end = my.begin(timeout, std::move(done))](error_code failure,
                                                                   const auto&) {
    if (!failure) my.wire->socket().set_option(net::ip::tcp::no_delay(true), failure);
    if (failure) return end(failure);
    my.doing = "establish TLS";
    my.wire->handshake([end](error_code failed, std::size_t) { end(failed); });
  };
  net::async_connect(my.wire->socket(), addresses, std::move(connected));
}

error_code client_connection::adopt(file_descriptor connected) {
  auto& my = *state_;
  my.wire = plain_transport(net::ip::tcp::socket(my.deadline.get_executor()));
  my.buffer.clear();
  error_code failure;
  my.wire->socket().assign(net::ip::tcp::v4(), connected.get(), failure);
  if (failure) return failure;
  connected.release();
  my.wire->socket().set_option(net::ip::tcp::no_delay(true), failure);
  return failure;
}

void client_connection::exchange(const client_request& request, std::size_t max_body_bytes,
                                 std::chrono::milliseconds timeout, done_function done) {
  auto& my = *state_;
  my.head = request.method + " " + request.target + " HTTP/1.1\r\n";
  for (const auto& [name, text] : request.headers)
    my.head.append(name).append(": ").append(text).append("\r\n");
  if (request.method == "POST")
    my.head += "Content-Length: " + std::to_string(request.body.size()) + "\r\n";
  my.head += "\r\n";
  my.response = {};
  my.max_body_bytes = max_body_bytes;
  my.body_timeout = request.body_timeout;
  my.expect_response();
  my.doing = "send";
  my.wire->write_all(
      {net::buffer(my.head), net::buffer(request.body)},
      [&my, end = my.begin(timeout, std::move(done))](error_code failure, std::size_t) {
        if (failure)
          end(failure);
        else
          my.read(end);
      });
}

std::vector<net::ip::tcp::endpoint> addresses_of(const std::string& host, std::uint16_t port,
                                                 error_code& failure) {
  net::io_context io;
  const auto found = net::ip::tcp::resolver(io).resolve(host, std::to_string(port), failure);
  return {found.begin(), found.end()};
}

} // namespace tallymesh::http
