#include "tools/lab/faults/real/malicious_clients.hpp"

#include "actors/peer_link/tls_session.hpp"
#include "tools/lab/faults/real/clients.hpp"
#include "tools/lab/faults/real/sockets.hpp"

namespace tallymesh::faults {

namespace {

using clock = std::chrono::steady_clock;
constexpr int beats_per_s = 20;

/// Calls `send_some(count)` twenty times a second, so that the counts add up to the rate.
template <class F>
void at_rate(std::uint64_t rate_per_s, duration lasting, const std::atomic<bool>& stopping,
             F send_some) {
  const auto began = clock::now();
  std::uint64_t sent = 0;
  while (!stopping && clock::now() < began + lasting) {
    const auto gone = std::chrono::duration<double>(clock::now() - began).count();
    const auto due = static_cast<std::uint64_t>(gone * static_cast<double>(rate_per_s)) + 1;
    if (due > sent) send_some(due - sent);
    sent = std::max(sent, due);
    std::this_thread::sleep_for(std::chrono::milliseconds(1000 / beats_per_s));
  }
}

void send_once(std::uint16_t port, std::string_view payload) {
  const int number = connect_loopback(port);
  if (number < 0) return;
  static_cast<void>(!::send(number, payload.data(), payload.size(), MSG_NOSIGNAL));
  ::close(number);
}

void send_garbage(std::uint16_t port, simulation::random_source& chance) {
  std::string bytes(chance.below(2000) + 1, '\0');
  for (auto& each : bytes)
    each = static_cast<char>(chance.next());
  // Half of the messages start like TLS.
  if (chance.chance(500)) bytes.insert(0, "\x16\x03\x01\x02", 4);
  send_once(port, bytes);
}

/// Starts a TLS handshake that the node must reject.
void try_handshake(std::uint16_t port, const peer_link::tls_context& key) {
  peer_link::tls_session session(key, peer_link::tls_role::dialing,
                                 [](const public_key&) { return true; });
  const int number = connect_loopback(port);
  if (number < 0) return;
  const auto flush = [&] {
    std::vector<char> out;
    session.drain(out);
    return ::send(number, out.data(), out.size(), MSG_NOSIGNAL) >= 0;
  };
  if (session.start() && flush()) {
    bytes wire(16 * 1024), plain;
    for (int turns = 0; turns < 8; ++turns) {
      const auto count = ::recv(number, wire.data(), wire.size(), 0);
      if (count <= 0) break;
      const bytes_view read(wire.data(), static_cast<std::size_t>(count));
      if (!session.receive(read, plain) || !flush()) break;
    }
  }
  ::close(number);
}

} // namespace

malicious_clients::~malicious_clients() {
  stopping_ = true;
  for (auto& each : threads_)
    each.join();
}

void malicious_clients::flood_operations(std::uint16_t node, std::uint64_t rate_per_s,
                                         duration lasting) {
  // The number of earlier floods gives each one other random numbers. The constant is "flood"
  // in ASCII, and sets them apart from other uses of the seed.
  threads_.emplace_back([this, node, rate_per_s, lasting, seed = seed_ + threads_.size()] {
    client::connection over(gateways_[node]);
    simulation::random_source chance(simulation::mix(seed ^ 0x666C6F6F64));
    at_rate(rate_per_s, lasting, stopping_, [&](std::uint64_t count) {
      std::string lines;
      for (std::uint64_t i = 0; i < count; ++i)
        lines += operation_line(random_id(chance), 256);
      static_cast<void>(over.submit_lines(std::move(lines), {{"wait", "accepted"}},
                                          std::chrono::seconds(1))); // the node may refuse them
    });
  });
}

void malicious_clients::flood_garbage(std::uint16_t port, std::uint64_t rate_per_s,
                                      duration lasting) {
  threads_.emplace_back([this, port, rate_per_s, lasting, seed = seed_ + threads_.size()] {
    // The constant is "garb" in ASCII, and has the same purpose as that in `flood_operations`.
    simulation::random_source chance(simulation::mix(seed ^ 0x67617262));
    at_rate(rate_per_s, lasting, stopping_, [&](std::uint64_t count) {
      for (std::uint64_t i = 0; i < count && !stopping_; ++i)
        send_garbage(port, chance);
    });
  });
}

void malicious_clients::flood_strangers(std::uint16_t node, std::uint16_t port,
                                        std::uint64_t rate_per_s, duration lasting) {
  threads_.emplace_back([this, node, port, rate_per_s, lasting] {
    const auto key = peer_link::tls_context::make(signing_key::generate());
    if (!key) return;
    auto unknown = gateways_[node];
    unknown.token = std::string(unknown.token.size(), '0');
    at_rate(rate_per_s, lasting, stopping_, [&](std::uint64_t count) {
      client::connection over(unknown, {.timeout = std::chrono::seconds(1)});
      for (std::uint64_t i = 0; i < count && !stopping_; ++i) {
        try_handshake(port, *key);
        static_cast<void>(over.status()); // other tests check the refusal
      }
    });
  });
}

void malicious_clients::flood_slow_readers(std::uint16_t node, std::uint64_t rate_per_s,
                                           duration lasting) {
  threads_.emplace_back([this, node, rate_per_s, lasting] {
    constexpr int pages = 100;
    constexpr std::size_t max_open = 500;
    const auto& where = gateways_[node];
    std::string asked;
    for (int i = 0; i < pages; ++i)
      asked += "GET /v1/blocks?limit=100 HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer "
               + where.token + "\r\n\r\n";
    std::vector<int> open;
    at_rate(rate_per_s, lasting, stopping_, [&](std::uint64_t count) {
      for (; count > 0 && open.size() < max_open; --count) {
        const int number = connect_loopback(where.port);
        if (number < 0) return;
        static_cast<void>(!::send(number, asked.data(), asked.size(), MSG_NOSIGNAL));
        open.push_back(number);
      }
    });
    for (const auto each : open)
      ::close(each);
  });
}

} // namespace tallymesh::faults
