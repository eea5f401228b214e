#include "tools/job/dialed_channel.hpp"

#include "messages/http/client_connection.hpp"
#include "tools/client/channel.hpp"
#include "tools/job/dialer.hpp"

#include <boost/asio/io_context.hpp>
#include <cerrno>

namespace tallymesh::tally::job {

namespace {

file_descriptor dialer_of_clients;

class dialed_channel final : public client::channel {
public:
  result<client::raw_response> exchange(const client::http_request& request,
                                        const client::http_headers& headers) override {
    TALLYMESH_INVARIANT(!request.on_body); // no job follows events
    const http::client_request outgoing{to_string(request.method), request.path, headers,
                                        request.body};
    // Below, a request that fails on a reused connection is sent again. So one that must not
    // arrive twice gets a new connection.
    if (!request.is_repeatable) connection_.close();
    for (;;) {
      const bool is_reused = connection_.is_open();
      if (!is_reused) TALLYMESH_CHECK(connect());
      boost::system::error_code failure;
      connection_.exchange(outgoing, client::max_answer_bytes, request.timeout,
                           [&](boost::system::error_code outcome) { failure = outcome; });
      io_.restart();
      io_.run();
      if (auto& answer = connection_.response(); !failure)
        return client::raw_response{answer.status, answer.content_type, answer.retry_after,
                                    answer.stale, std::move(answer.body)};
      if (failure == boost::asio::error::message_size) return client::answer_too_large();
      // The gateway may have closed an idle connection: try again with a new one.
      if (!is_reused || failure == boost::asio::error::timed_out)
        return make_error(errc::unavailable, connection_.describe(failure));
    }
  }

private:
  result<void> connect() {
    auto socket = dial(dialer_of_clients.get());
    const auto failure =
        socket ? connection_.adopt(std::move(socket))
               : boost::system::error_code(errno, boost::system::system_category());
    if (failure)
      return error{errc::unavailable, "cannot connect: " + failure.message(), "",
                   error_tag::not_sent};
    return {};
  }

  boost::asio::io_context io_{1};
  http::client_connection connection_{io_, nullptr, ""};
};

} // namespace

void connect_clients_through(file_descriptor dialer) { dialer_of_clients = std::move(dialer); }

} // namespace tallymesh::tally::job

namespace tallymesh::client {

result<std::unique_ptr<channel>> open_channel(const http_target& gateway) {
  if (gateway.tls)
    return make_error(errc::bad_config, "a job cannot use TLS; give it an http URL");
  return std::unique_ptr<channel>(std::make_unique<tally::job::dialed_channel>());
}

} // namespace tallymesh::client
