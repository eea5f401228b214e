#include "actors/peer_link/listener.hpp"

#include <caf/all.hpp>
#include <caf/io/abstract_broker.hpp>
#include <caf/io/network/scribe_impl.hpp>

#include <cerrno>
#include <cstring>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::peer_link {

namespace net = caf::io::network;

namespace {

/// -1 with errno set.
int listening_socket(const addrinfo& where) {
  const int fd = ::socket(where.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  const int enabled = 1;
  if (::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &enabled, sizeof enabled) == 0
      && ::bind(fd, where.ai_addr, where.ai_addrlen) == 0 && ::listen(fd, SOMAXCONN) == 0)
    return fd;
  const int why = errno;
  ::close(fd);
  errno = why;
  return -1;
}

/// A socket holds a reference to itself until CAF's event loop reports its removal. If it is
/// added and removed in the same iteration, the loop drops both requests and reports nothing,
/// so the socket would never be freed. We therefore report the removal ourselves if the loop is
/// not watching the socket for input.
void stop_reading(net::event_handler& socket) {
  socket.passivate();
  if ((socket.eventbf() & net::input_mask) == 0) socket.removed_from_loop(net::operation::read);
}

class tcp_scribe : public net::scribe_impl {
public:
  using scribe_impl::scribe_impl;
  void remove_from_loop() override { stop_reading(stream_); }
};

} // namespace

caf::io::scribe_ptr make_scribe(net::multiplexer& loop, int socket) {
  net::keepalive(socket, true);
  return caf::make_counted<tcp_scribe>(dynamic_cast<net::default_multiplexer&>(loop), socket);
}

result<int> listen_on(const std::string& host, std::uint16_t port) {
  const auto endpoint = host + ":" + std::to_string(port);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  if (host.empty()) hints.ai_family = AF_INET;
  addrinfo* found = nullptr;
  const int failed = ::getaddrinfo(host.empty() ? nullptr : host.c_str(),
                                   std::to_string(port).c_str(), &hints, &found);
  if (failed != 0)
    return make_error(errc::bad_config,
                      "cannot listen on " + endpoint + ": " + gai_strerror(failed));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> all{found, &::freeaddrinfo};
  for (const auto* entry = found; entry != nullptr; entry = entry->ai_next)
    if (const int fd = listening_socket(*entry); fd >= 0) return fd;
  return make_error(errc::unavailable,
                    "cannot listen on " + endpoint + ": " + std::strerror(errno));
}

listener::listener(net::default_multiplexer& loop, int listening)
    : doorman(net::accept_hdl_from_socket(listening)),
      acceptor_(loop, listening, accept_policy{this}) {}

void listener::remove_from_loop() { stop_reading(acceptor_); }

bool listener::new_connection() {
  if (detached()) {
    ::close(acceptor_.accepted_socket());
    return false;
  }
  auto& loop = acceptor_.backend();
  auto scribe = make_scribe(loop, acceptor_.accepted_socket());
  const auto handle = scribe->hdl();
  parent()->add_scribe(std::move(scribe));
  return doorman::new_connection(&loop, handle);
}

std::string listener::addr() const {
  const auto address = net::local_addr_of_fd(acceptor_.fd());
  return address ? *address : std::string{};
}

std::uint16_t listener::port() const {
  const auto number = net::local_port_of_fd(acceptor_.fd());
  return number ? *number : std::uint16_t{0};
}

bool listener::accept_policy::try_accept(net::native_socket& accepted,
                                         net::native_socket listener) {
  accepted = ::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (accepted >= 0) return true;
  if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
    owner->stopped_ = true;
    owner->remove_from_loop();
  }
  return false;
}

bool listener::resume() {
  const bool was_stopped = std::exchange(stopped_, false);
  add_to_loop(); // does nothing if it has not stopped
  return was_stopped;
}

} // namespace tallymesh::peer_link
