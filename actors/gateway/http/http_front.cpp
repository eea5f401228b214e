#include "actors/gateway/http/http_front.hpp"

#include "actors/gateway/http/connection.hpp"

#include "actors/runtime/log.hpp"
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

namespace tallymesh::gateway {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;

struct http_front::state {
  state(std::shared_ptr<net::io_context> loop, front_settings settings, front_hooks hooks)
      : io(std::move(loop)),
        parts(std::make_shared<shared_parts>(io, std::move(settings), std::move(hooks))) {}

  const std::shared_ptr<net::io_context> io;
  /// Closed for new ones and no longer listed as open, but they may still wait for a worker.
  std::vector<std::weak_ptr<connection>> displaced;
  const std::shared_ptr<shared_parts> parts;
  tcp::acceptor acceptor{*io};
  net::steady_timer retry{*io};
  std::shared_ptr<net::ssl::context> tls; // null: plain HTTP
  std::uint16_t port = 0;
  std::chrono::steady_clock::time_point logged_full{};

  void accept();
  void on_accept(error_code failure, tcp::socket socket);
  void log_full();
  result<void> listen();
};

result<void> http_front::state::listen() {
  const auto& settings = parts->settings;
  const auto where = settings.host + ":" + std::to_string(settings.port);
  error_code failure;
  const auto address = net::ip::make_address(settings.host, failure);
  if (failure)
    return make_error(errc::bad_config,
                      "listen address '" + settings.host
                          + "' is not an IP address (try 127.0.0.1 or 0.0.0.0)");
  const tcp::endpoint endpoint(address, settings.port);
  acceptor.open(endpoint.protocol(), failure);
  if (!failure) acceptor.set_option(net::socket_base::reuse_address(true), failure);
  if (!failure) acceptor.bind(endpoint, failure);
  if (!failure) acceptor.listen(net::socket_base::max_listen_connections, failure);
  if (failure)
    return make_error(errc::unavailable,
                      "cannot listen on " + where + ": " + failure.message());
  port = acceptor.local_endpoint(failure).port();
  return {};
}

void http_front::state::accept() {
  acceptor.async_accept([this](error_code failure, tcp::socket socket) {
    on_accept(failure, std::move(socket));
  });
}

void http_front::state::on_accept(error_code failure, tcp::socket socket) {
  if (failure == net::error::operation_aborted || !acceptor.is_open()) return;
  if (failure) {
    // Probably no file descriptors are left, so trying again at once would fail, too.
    spdlog::warn("gateway: cannot accept a connection: {}", failure.message());
    retry.expires_after(std::chrono::milliseconds(200));
    retry.async_wait([this](error_code stopped) {
      if (!stopped) accept();
    });
    return;
  }
  const auto room = parts->open.make_room();
  if (room.displaced) {
    close_now(room.displaced);
    std::erase_if(displaced, [](const auto& each) { return each.expired(); });
    displaced.push_back(room.displaced);
  }
  if (!room.is_there || room.displaced) log_full();
  if (room.is_there) {
    error_code ignored;
    socket.set_option(tcp::no_delay(true), ignored);
    serve(parts, tls ? http::tls_transport(std::move(socket), tls)
                     : http::plain_transport(std::move(socket)));
  }
  accept();
}

void http_front::state::log_full() {
  const auto now = std::chrono::steady_clock::now();
  if (now < logged_full + std::chrono::minutes(1)) return;
  logged_full = now;
  spdlog::warn(
      "gateway: {} connections are open, the limit set by gateway.max_connections; new "
      "connections replace idle ones",
      parts->settings.connections);
}

http_front::http_front(std::shared_ptr<net::io_context> io, front_settings settings,
                       front_hooks hooks)
    : state_(std::make_unique<state>(std::move(io), std::move(settings), std::move(hooks))) {}

http_front::~http_front() {
  stop_accepting();
  // Connections hold shares of their accounts, and live until their pending handlers have run.
  // So we close them and run these handlers. The second pass releases those that wait for a
  // worker.
  for (const auto close : {close_now, abandon}) {
    for (const auto& each : state_->parts->open.all())
      close(each);
    for (const auto& each : state_->displaced)
      if (const auto waiting = each.lock()) close(waiting);
    state_->io->poll();
  }
}

result<void> http_front::start() {
  const auto& settings = state_->parts->settings;
  if (settings.tls_certificate.empty() != settings.tls_key.empty())
    return make_error(errc::bad_config, "TLS needs both a certificate file and a key file");
  TALLYMESH_CHECK(reload_certificates());
  TALLYMESH_CHECK(state_->listen());
  state_->accept();
  return {};
}

std::uint16_t http_front::bound_port() const { return state_->port; }

std::size_t http_front::connections() const { return state_->parts->open.size(); }

result<void> http_front::reload_certificates() {
  const auto& settings = state_->parts->settings;
  if (settings.tls_certificate.empty()) return {};
  TALLYMESH_TRY(state_->tls, http::load_tls(settings.tls_certificate, settings.tls_key,
                                            settings.client_certificates));
  return {};
}

std::optional<std::chrono::sys_seconds> http_front::certificate_expiry() const {
  return state_->tls ? http::expiry_of(*state_->tls) : std::nullopt;
}

void http_front::stop_accepting() {
  state_->parts->draining = true;
  error_code ignored;
  state_->acceptor.close(ignored);
  state_->retry.cancel();
  for (const auto& each : state_->parts->open.all())
    begin_drain(each);
}

} // namespace tallymesh::gateway
