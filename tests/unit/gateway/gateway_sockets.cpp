// The gateway over real sockets: limits, timeouts, keep-alive, TLS and shutdown.
#include "gateway_actors.hpp"

#include <arpa/inet.h>
#include <condition_variable>
#include <cstdio>
#include <future>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <poll.h>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace gateway_sockets_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;
using namespace std::chrono_literals;

namespace {

/// A blocking client that sends exactly what the test says.
class client {
public:
  /// Connects from the address 127.0.0.`host`.
  explicit client(std::uint16_t port, std::uint8_t host = 1)
      : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in from{}, to{};
    from.sin_family = to.sin_family = AF_INET;
    from.sin_addr.s_addr = htonl(0x7f000000u | host);
    to.sin_port = htons(port);
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    BOOST_TEST_REQUIRE(::bind(socket_, reinterpret_cast<sockaddr*>(&from), sizeof from) == 0);
    BOOST_TEST_REQUIRE(::connect(socket_, reinterpret_cast<sockaddr*>(&to), sizeof to) == 0);
  }
  ~client() { ::close(socket_); }
  client(const client&) = delete;
  client& operator=(const client&) = delete;

  /// False if the server has closed.
  bool send(std::string_view text) {
    while (!text.empty()) {
      const auto sent = ::send(socket_, text.data(), text.size(), MSG_NOSIGNAL);
      if (sent <= 0) return false;
      text.remove_prefix(static_cast<std::size_t>(sent));
    }
    return true;
  }
  /// One complete answer, or what arrived before the server closed the connection.
  std::string receive(std::chrono::milliseconds patience = 10s) {
    const auto end = std::chrono::steady_clock::now() + patience;
    while (true) {
      const auto head = held_.find("\r\n\r\n");
      if (head != std::string::npos) {
        const auto size = head + 4 + content_length(held_.substr(0, head));
        if (held_.size() >= size) {
          const auto out = held_.substr(0, size);
          held_.erase(0, size);
          return out;
        }
      }
      if (!read_until(end)) return std::exchange(held_, {});
    }
  }
  /// True if the server ends the connection in time.
  bool ended(std::chrono::milliseconds patience = 10s) {
    const auto end = std::chrono::steady_clock::now() + patience;
    while (read_until(end)) {
    }
    return closed_;
  }
  int socket() const { return socket_; }

private:
  static std::size_t content_length(const std::string& head) {
    const auto at = head.find("Content-Length: ");
    return at == std::string::npos ? 0 : std::stoul(head.substr(at + 16));
  }
  bool read_until(std::chrono::steady_clock::time_point end) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        end - std::chrono::steady_clock::now());
    pollfd waiting{socket_, POLLIN, 0};
    if (left <= 0ms || ::poll(&waiting, 1, static_cast<int>(left.count())) <= 0) return false;
    char part[16384];
    const auto count = ::recv(socket_, part, sizeof part, 0);
    if (count <= 0)
      closed_ = true;
    else
      held_.append(part, static_cast<std::size_t>(count));
    return count > 0;
  }

  int socket_;
  bool closed_ = false;
  std::string held_;
};

struct running_gateway {
  explicit running_gateway(gateway_settings settings = {}) : gateway(settings, node) {
    node.on_submit = [this] {
      const std::lock_guard lock(mutex);
      changed.notify_all();
    };
    const auto started = gateway.start();
    BOOST_TEST_REQUIRE(started.has_value(), started.error().context);
  }
  /// Waits until `count` operations are in the mempool, so that a block can contain them.
  void wait_for_operations(std::size_t count) {
    std::unique_lock lock(mutex);
    BOOST_TEST_REQUIRE(
        changed.wait_for(lock, 10s, [&] { return node.pending_count() >= count; }));
  }

  test_node node;
  std::mutex mutex;
  std::condition_variable changed;
  gateway_actors gateway;
};

std::string get(std::string_view target, std::string_view more = "") {
  return "GET " + std::string(target) + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "
         + operator_token + "\r\n" + std::string(more) + "\r\n";
}
std::string post(std::string_view target, std::string_view body,
                 std::string_view type = "application/json", std::string_view more = "") {
  return "POST " + std::string(target) + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "
         + operator_token + "\r\nContent-Type: " + std::string(type)
         + "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n" + std::string(more)
         + "\r\n" + std::string(body);
}
bool is(const std::string& answer, int status) {
  return answer.starts_with("HTTP/1.1 " + std::to_string(status) + " ");
}

/// Has one thread for each workload, and the city 4301.
struct narrow_gateway : running_gateway {
  narrow_gateway() : running_gateway({.front = {}, .workers_per_workload = 1}) {
    store(store_city("4301", "a", "43"));
  }
  void store(const std::string& operation) {
    client writer(gateway.bound_port());
    writer.send(post("/v1/operations", operation));
    BOOST_TEST_REQUIRE(is(writer.receive(), 202));
    gateway.executed(node.make_block());
  }
  /// Blocks the bulk thread and calls `trigger`. `slow` must get its response only when that
  /// thread continues; reading a row must not wait.
  void check_waits_for_bulk_thread(client& slow, int status,
                                   const std::function<void()>& trigger) {
    std::promise<void> blocked, released;
    gateway.parts->api.offload("blocker", [&blocked, resume = released.get_future().share()] {
      blocked.set_value();
      resume.wait();
    });
    client reader(gateway.bound_port());
    blocked.get_future().wait();
    trigger();
    reader.send(get("/v1/tables/divisions.cities/rows/4301"));
    BOOST_TEST(is(reader.receive(), 200));
    const auto early = slow.receive(100ms);
    BOOST_TEST(early.empty());
    released.set_value();
    if (early.empty()) BOOST_TEST(is(slow.receive(), status));
  }
  void check_waits_for_bulk_thread(const std::string& request, int status) {
    client slow(gateway.bound_port());
    check_waits_for_bulk_thread(slow, status, [&] { slow.send(request); });
  }
};

gateway_settings short_timeouts() {
  gateway_settings settings;
  settings.front.idle_timeout = 200ms;
  settings.front.body_timeout = 200ms;
  return settings;
}

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_sockets)

BOOST_AUTO_TEST_CASE(many_requests_share_a_connection_even_if_pipelined) {
  running_gateway at;
  client c(at.gateway.bound_port());
  for (int i = 0; i < 3; ++i) {
    BOOST_TEST(c.send(get("/v1/status")));
    BOOST_TEST(is(c.receive(), 200));
  }
  std::string burst;
  for (int i = 0; i < 200; ++i)
    burst += get(i % 2 == 0 ? "/v1/status" : "/v1/nothing");
  BOOST_TEST(c.send(burst));
  for (int i = 0; i < 200; ++i)
    BOOST_TEST(is(c.receive(), i % 2 == 0 ? 200 : 404));
}

BOOST_AUTO_TEST_CASE(head_has_the_length_but_no_body) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send("HEAD /livez HTTP/1.1\r\nHost: x\r\n\r\n" + get("/v1/nothing"));
  const auto both = c.receive();
  BOOST_TEST(both.find("Content-Length: 6\r\n") != std::string::npos);
  // The next answer begins directly after the header of the first one.
  BOOST_TEST(both.substr(both.find("\r\n\r\n") + 4, 6) == "HTTP/1");
}

BOOST_AUTO_TEST_CASE(an_http_1_0_connection_closes_after_one_answer) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send("GET /livez HTTP/1.0\r\n\r\n");
  const auto answer = c.receive();
  BOOST_TEST(is(answer, 200));
  BOOST_TEST(answer.find("Connection: close") != std::string::npos);
  BOOST_TEST(c.ended());
}

BOOST_AUTO_TEST_CASE(wait_finalized_answers_when_the_block_is_stored) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send(post("/v1/operations?wait=finalized", store_city("4301", "长沙市", "43")));
  at.wait_for_operations(1);
  at.gateway.executed(at.node.make_block());
  const auto answer = c.receive();
  BOOST_TEST(is(answer, 200));
  BOOST_TEST(answer.find("\"status\":\"finalized\"") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_wait_ends_at_its_timeout) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send(post("/v1/operations?wait=finalized&timeout_ms=100", store_city("4301", "a", "43")));
  const auto answer = c.receive();
  BOOST_TEST(is(answer, 202));
  BOOST_TEST(answer.find("pending") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_shorter_wait_ends_before_a_longer_one_that_began_earlier) {
  running_gateway at;
  client longer(at.gateway.bound_port()), shorter(at.gateway.bound_port());
  longer.send(
      post("/v1/operations?wait=finalized&timeout_ms=60000", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  shorter.send(
      post("/v1/operations?wait=finalized&timeout_ms=100", store_city("4302", "a", "43")));
  BOOST_TEST(is(shorter.receive(), 202));
}

BOOST_AUTO_TEST_CASE(bodies_and_headers_over_the_limit_are_refused_before_they_are_read) {
  gateway_settings settings;
  settings.front.request_bytes = 10'000;
  running_gateway at(settings);
  client big(at.gateway.bound_port());
  big.send(post("/v1/operations", std::string(10'001, 'x')));
  BOOST_TEST(is(big.receive(), 413));
  BOOST_TEST(big.ended());

  client huge(at.gateway.bound_port());
  huge.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
            + "\r\nContent-Length: 18446744073709551615\r\n\r\n");
  const auto refused = huge.receive();
  BOOST_TEST((is(refused, 413) || is(refused, 400)), refused);

  client chunked(at.gateway.bound_port());
  chunked.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
               + "\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n");
  for (int i = 0; i < 11 && chunked.send("3e8\r\n" + std::string(1000, 'x') + "\r\n"); ++i) {
  }
  BOOST_TEST(is(chunked.receive(), 413));

  client header(at.gateway.bound_port());
  header.send("GET /livez HTTP/1.1\r\nX: " + std::string(20'000, 'x') + "\r\n\r\n");
  BOOST_TEST(is(header.receive(), 431));
  client many(at.gateway.bound_port());
  std::string fields;
  for (int i = 0; i < 4000; ++i)
    fields += "a: b\r\n";
  many.send("GET /livez HTTP/1.1\r\n" + fields + "\r\n");
  BOOST_TEST(is(many.receive(), 431));
}

BOOST_AUTO_TEST_CASE(chunked_bodies_are_read) {
  running_gateway at;
  client c(at.gateway.bound_port());
  const auto body = store_city("4301", "a", "43");
  c.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
         + "\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n");
  for (const char byte : body)
    c.send(std::string("1\r\n") + byte + "\r\n");
  c.send("0\r\n\r\n" + get("/v1/status"));
  BOOST_TEST(is(c.receive(), 202));
  BOOST_TEST(is(c.receive(), 200));
}

BOOST_AUTO_TEST_CASE(requests_that_a_proxy_could_split_differently_are_refused) {
  running_gateway at;
  const std::string post = "POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer "
                           + operator_token + "\r\nContent-Type: application/json\r\n";
  const std::string chunked = post + "Transfer-Encoding: chunked\r\n\r\n";
  const std::string next = get("/v1/status");
  const std::string size = "Content-Length: " + std::to_string(next.size()) + "\r\n";
  for (const auto& bad : std::vector<std::string>{
           post + "Transfer-Encoding: xchunked\r\n\r\n",
           post + "Transfer-Encoding: chunked, identity\r\n" + size + "\r\n",
           post + "Transfer-Encoding: identity\r\n\r\n",
           post + "Transfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n",
           post + "Transfer-Encoding: \r\n\r\n",
           post + "Transfer-Encoding: chunked\r\nTransfer-Encoding: x\r\n\r\n0\r\n\r\n",
           post + "Transfer-Encoding: chunked\r\n" + size + "\r\n0\r\n\r\n",
           post + "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n",
           post + "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
           post + size + size + "\r\n",
           post + "Content-Length: 2, 2\r\n\r\n{}",
           post + "Content-Length: +2\r\n\r\n{}",
           post + "Content-Length: 0x2\r\n\r\n{}",
           post + "Content-Length:\r\n\r\n",
           post + "Host: a\r\nHost: b\r\n\r\n",
           post + "X: a\nContent-Length: 2\r\n\r\n{}",
           post + "X: a\rb\r\n\r\n",
           "POST /v1/operations HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
           "GET /livez HTTP/1.1\r\n" + size + "\r\n",
           "GET /livez HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n",
           "GET /livez HTTP/1.1 HTTP/1.1\r\n\r\n",
           "GET /livez\r\n\r\n",
           chunked + "2\n{}\r\n0\r\n\r\n",
           chunked + "2;a=\"\n\"\r\n{}\r\n0\r\n\r\n",
           chunked + "2\r\n{}}\r\n0\r\n\r\n",
           chunked + "0x2\r\n{}\r\n0\r\n\r\n",
           chunked + "-2\r\n{}\r\n0\r\n\r\n"}) {
    client c(at.gateway.bound_port());
    c.send(bad + next);
    const auto answer = c.receive();
    BOOST_TEST(is(answer, 400), bad << answer);
    BOOST_TEST(answer.find("Connection: close") != std::string::npos);
    BOOST_TEST(c.receive().empty(), bad);
    BOOST_TEST(c.ended(), bad);
  }
}

BOOST_AUTO_TEST_CASE(all_valid_forms_of_a_request_are_accepted) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send("\r\n" + get("http://node:8700/v1/status") + "\r\n\r\n"
         + get("HTTP://node/v1/status"));
  BOOST_TEST(is(c.receive(), 200));
  BOOST_TEST(is(c.receive(), 200));
  const auto body = store_city("4301", "a", "43");
  char size[17];
  std::snprintf(size, sizeof size, "%zX", body.size());
  c.send("POST http://node/v1/operations?wait=accepted HTTP/1.1\r\nauthorization:Bearer "
         + operator_token
         + "\r\nCONTENT-TYPE:\tapplication/json \r\ntransfer-encoding: Chunked\r\n\r\n" + "00"
         + size + ";name=\"a; b\"\r\n" + body + "\r\n0;last\r\nDigest: x\r\n\r\n"
         + get("/livez"));
  BOOST_TEST(is(c.receive(), 202));
  BOOST_TEST(is(c.receive(), 200));
}

BOOST_AUTO_TEST_CASE(an_endless_body_uses_no_memory) {
  running_gateway at;
  const std::string head = "POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer "
                           + operator_token
                           + "\r\nContent-Type: application/json\r\nTransfer-Encoding: "
                             "chunked\r\n\r\n";
  const std::string many(1000, 'x');
  const auto refuses = [&](const std::string& first, const std::string& again) {
    client c(at.gateway.bound_port());
    c.send(head + first);
    for (int i = 0; i < 5000 && c.send(again); ++i) {
    }
    const auto answer = c.receive();
    BOOST_TEST((answer.empty() || is(answer, 431)), answer);
    BOOST_TEST(c.ended());
  };
  refuses("0\r\n", "X: " + many + "\r\n");
  refuses("1;", many);
  refuses("", "1;" + many + "\r\na\r\n");
}

BOOST_AUTO_TEST_CASE(memory_for_bodies_is_limited_and_one_account_gets_half) {
  gateway_settings settings;
  settings.front.request_bytes = 20'000;
  settings.front.buffered_bytes = 80'000;
  running_gateway at(settings);
  std::vector<std::unique_ptr<client>> some;
  const auto begin = [&](const std::string& token, std::size_t arrives) {
    auto& c = *some.emplace_back(std::make_unique<client>(at.gateway.bound_port()));
    c.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + token
           + "\r\nContent-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: "
             "20000\r\n\r\n");
    BOOST_TEST(is(c.receive(), 100));
    c.send(std::string(arrives, ' '));
    return &c;
  };
  for (int i = 0; i < 20; ++i)
    begin(operator_token, 1);
  client other(at.gateway.bound_port());
  other.send(post("/v1/operations", store_city("4301", "a", "43")));
  BOOST_TEST(is(other.receive(), 202));
  // Five of these exceed half of the limit. Another account can still send a body.
  for (int i = 0; i < 4; ++i)
    begin(operator_token, 10'000);
  BOOST_TEST(is(begin(operator_token, 10'000)->receive(), 503));
  auto* reader = begin(reader_token, 15'000);
  reader->send(std::string(5'000, ' '));
  BOOST_TEST(is(reader->receive(), 400)); // read completely, but not JSON
}

BOOST_AUTO_TEST_CASE(without_a_token_a_body_is_never_read) {
  running_gateway at;
  client c(at.gateway.bound_port());
  c.send("POST /v1/operations HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: "
         "8000000\r\n\r\n");
  const auto answer = c.receive(); // before any byte of the body was sent
  BOOST_TEST(is(answer, 401));
  BOOST_TEST(answer.find("WWW-Authenticate: Bearer") != std::string::npos);
  BOOST_TEST(answer.find("Connection: close") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(expect_100_continue_is_answered) {
  running_gateway at;
  client c(at.gateway.bound_port());
  const auto body = store_city("4301", "a", "43");
  c.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
         + "\r\nContent-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: "
         + std::to_string(body.size()) + "\r\n\r\n");
  BOOST_TEST(is(c.receive(), 100));
  c.send(body);
  BOOST_TEST(is(c.receive(), 202));
}

BOOST_AUTO_TEST_CASE(slow_and_silent_clients_are_disconnected) {
  running_gateway at(short_timeouts());
  client silent(at.gateway.bound_port()), trickling(at.gateway.bound_port()),
      half(at.gateway.bound_port());
  half.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
            + "\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{");
  trickling.send("GET /livez HTTP/1.1\r\n");
  // Sending a byte every 20 ms does not extend the timeout.
  bool cut = false;
  for (int i = 0; i < 200 && !cut; ++i) {
    trickling.send("x");
    cut = trickling.ended(20ms);
  }
  BOOST_TEST(cut);
  BOOST_TEST(silent.ended());
  BOOST_TEST(half.ended());
}

BOOST_AUTO_TEST_CASE(the_idle_time_begins_after_the_answer) {
  gateway_settings settings;
  settings.front.idle_timeout = 600ms;
  running_gateway at(settings);
  for (const auto wait : {300ms, 900ms}) {
    client c(at.gateway.bound_port());
    const auto sent = std::chrono::steady_clock::now();
    c.send(get("/v1/operations/" + std::string(32, '1')
               + "?wait=finalized&timeout_ms=" + std::to_string(wait.count())));
    BOOST_TEST(is(c.receive(), 404));
    BOOST_TEST(c.ended());
    BOOST_TEST((std::chrono::steady_clock::now() - sent >= wait + settings.front.idle_timeout));
  }
}

BOOST_AUTO_TEST_CASE(a_slow_task_does_not_delay_one_that_arrived_with_it) {
  running_gateway at;
  auto& pool = at.gateway.parts->pools.front().queue;
  for (int round = 0; round < 100; ++round) { // at first, the threads may not be asleep yet
    const auto quick = std::make_shared<std::promise<void>>();
    const auto slow = std::make_shared<std::promise<bool>>();
    pool.add("a", [slow, done = quick->get_future().share()] {
      slow->set_value(done.wait_for(10s) == std::future_status::ready);
    });
    pool.add("b", [quick] { quick->set_value(); });
    pool.wake();
    BOOST_TEST_REQUIRE(slow->get_future().get());
  }
}

BOOST_AUTO_TEST_CASE(idle_connections_do_not_block_new_ones) {
  gateway_settings settings;
  settings.front.connections = 8;
  running_gateway at(settings);
  const auto port = at.gateway.bound_port();
  client neighbour(port, 2), known(port), working(port);
  known.send(get("/v1/status"));
  BOOST_TEST(is(known.receive(), 200));
  working.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  std::vector<std::unique_ptr<client>> silent;
  for (int i = 0; i < 50; ++i)
    silent.push_back(std::make_unique<client>(port));
  client fresh(port);
  fresh.send(get("/readyz"));
  BOOST_TEST(is(fresh.receive(), 200));
  // Only unused connections of one address were closed, the oldest first.
  BOOST_TEST(silent.front()->ended());
  neighbour.send(get("/livez"));
  BOOST_TEST(is(neighbour.receive(), 200));
  known.send(get("/v1/status"));
  BOOST_TEST(is(known.receive(), 200));
  at.gateway.executed(at.node.make_block());
  BOOST_TEST(is(working.receive(), 200));
}

BOOST_AUTO_TEST_CASE(an_account_that_keeps_connecting_does_not_block_others) {
  gateway_settings settings;
  settings.front.connections = 8;
  running_gateway at(settings);
  const auto port = at.gateway.bound_port();
  std::vector<std::unique_ptr<client>> many;
  const auto connect_eight = [&] {
    for (int i = 0; i < 8; ++i) {
      many.push_back(std::make_unique<client>(port));
      many.back()->send(get("/v1/status"));
      BOOST_TEST(is(many.back()->receive(), 200));
    }
  };
  connect_eight();
  client fresh(port, 2); // sends its request later
  connect_eight();
  fresh.send(get("/livez"));
  BOOST_TEST(is(fresh.receive(), 200));
}

BOOST_AUTO_TEST_CASE(unread_answers_use_limited_memory) {
  gateway_settings settings;
  settings.front.unread_bytes = 12'000'000;
  running_gateway at(settings);
  client slow(at.gateway.bound_port()), next(at.gateway.bound_port());
  slow.send(post("/v1/operations",
                 R"({"contract":"divisions","action":"copy","arguments":{"times":20,"words":")"
                     + std::string(249'000, 'w') + R"("}})"));
  BOOST_TEST(is(slow.receive(), 202));
  at.gateway.executed(at.node.make_block());
  const auto long_page = get("/v1/tables/divisions.papers/rows"); // more than 4 MB
  slow.send(long_page);
  pollfd begun{slow.socket(), POLLIN, 0};
  BOOST_TEST_REQUIRE(::poll(&begun, 1, 10'000) == 1);
  // Two of them exceed half of the limit. Other accounts and short answers are not affected.
  next.send(long_page);
  BOOST_TEST(is(next.receive(), 503));
  next.send("GET /v1/tables/divisions.papers/rows HTTP/1.1\r\nAuthorization: Bearer "
            + reader_token + "\r\n\r\n" + get("/v1/status"));
  BOOST_TEST(is(next.receive(), 200));
  BOOST_TEST(is(next.receive(), 200));
  BOOST_TEST(is(slow.receive(), 200));
  slow.send(long_page);
  BOOST_TEST(is(slow.receive(), 200));
}

BOOST_AUTO_TEST_CASE(slow_requests_of_one_account_do_not_delay_others) {
  running_gateway at;
  std::size_t slow = 0;
  bool go_on = false;
  at.node.on_usage = [&] {
    std::unique_lock lock(at.mutex);
    ++slow;
    at.changed.notify_all();
    at.changed.wait(lock, [&] { return go_on; });
  };
  std::vector<std::unique_ptr<client>> many;
  for (int i = 0; i < 16; ++i) {
    many.push_back(std::make_unique<client>(at.gateway.bound_port()));
    many.back()->send(get("/v1/usage"));
  }
  {
    std::unique_lock lock(at.mutex);
    BOOST_TEST(at.changed.wait_for(lock, 10s, [&] { return slow == 2; }));
  }
  client other(at.gateway.bound_port());
  other.send("GET /readyz HTTP/1.1\r\n\r\nGET /v1/tables HTTP/1.1\r\nAuthorization: Bearer "
             + reader_token + "\r\n\r\n");
  BOOST_TEST(is(other.receive(), 200));
  BOOST_TEST(is(other.receive(), 200));
  {
    const std::lock_guard lock(at.mutex);
    go_on = true;
  }
  at.changed.notify_all();
  for (const auto& each : many)
    BOOST_TEST(is(each->receive(), 200));
}

BOOST_AUTO_TEST_CASE(requests_beyond_the_limit_in_flight_get_503) {
  gateway_settings settings;
  settings.front.requests_in_flight = 2;
  running_gateway at(settings);
  client first(at.gateway.bound_port()), second(at.gateway.bound_port()),
      other(at.gateway.bound_port());
  first.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  second.send(get("/v1/status"));
  const auto refused = second.receive();
  BOOST_TEST(is(refused, 503));
  BOOST_TEST(refused.find("Retry-After: 1") != std::string::npos);
  // One account gets half of the limit. Requests that need no token do not count.
  other.send("GET /v1/status HTTP/1.1\r\nAuthorization: Bearer " + reader_token + "\r\n\r\n"
             + get("/readyz"));
  BOOST_TEST(is(other.receive(), 200));
  BOOST_TEST(is(other.receive(), 200));
  at.gateway.executed(at.node.make_block());
  BOOST_TEST(is(first.receive(), 200));
  second.send(get("/v1/status"));
  BOOST_TEST(is(second.receive(), 200));
}

BOOST_AUTO_TEST_CASE(a_refused_request_for_a_page_frees_its_slot) {
  gateway_settings settings;
  settings.front.requests_in_flight = 2; // one request for each account, and one page
  running_gateway at(settings);
  client writer(at.gateway.bound_port()), reader(at.gateway.bound_port());
  writer.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  const auto page = get("/v1/tables/divisions.cities/rows");
  reader.send(page);
  BOOST_TEST(is(reader.receive(), 503));
  at.gateway.executed(at.node.make_block());
  // The second response shows that the first request is no longer in flight.
  writer.send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
  BOOST_TEST(is(writer.receive(), 200));
  BOOST_TEST(is(writer.receive(), 200));
  reader.send(page);
  BOOST_TEST(is(reader.receive(), 200));
}

BOOST_AUTO_TEST_CASE(gzip_bodies_are_decompressed_by_bulk_threads) {
  for (const auto* target : {"/v1/operations", "/v1/import"})
    narrow_gateway().check_waits_for_bulk_thread(
        post(target, "not gzip", test_gateway::ndjson, "Content-Encoding: gzip\r\n"), 400);
}

BOOST_AUTO_TEST_CASE(many_short_lines_are_read_by_bulk_threads) {
  std::string lines;
  for (int i = 0; i < 1000; ++i)
    lines += "x\n";
  narrow_gateway().check_waits_for_bulk_thread(
      post("/v1/operations", lines, test_gateway::ndjson), 200);
}

BOOST_AUTO_TEST_CASE(long_answers_are_compressed_by_bulk_threads) {
  narrow_gateway at;
  at.store(R"({"contract":"divisions","action":"copy","arguments":{"times":1,"words":")"
           + std::string(200'000, 'w') + R"("}})");
  at.check_waits_for_bulk_thread(
      get("/v1/tables/divisions.papers/rows/c1", "Accept-Encoding: gzip\r\n"), 200);
}

BOOST_AUTO_TEST_CASE(results_of_many_operations_are_written_by_bulk_threads) {
  for (const bool times_out : {false, true}) {
    narrow_gateway at;
    std::string lines;
    for (int i = 0; i < 100; ++i)
      lines += store_city(std::to_string(1000 + i), "a", "43") + '\n';
    client slow(at.gateway.bound_port()), next(at.gateway.bound_port());
    slow.send(post("/v1/operations?wait=finalized", lines, test_gateway::ndjson));
    at.wait_for_operations(100);
    next.send(
        post("/v1/operations", std::string(70'000, ' '))); // the bulk thread is free again
    BOOST_TEST(is(next.receive(), 400));
    at.check_waits_for_bulk_thread(slow, 200, [&] {
      if (times_out) return at.gateway.mempool_restarted();
      at.gateway.executed(at.node.make_block());
    });
  }
}

BOOST_AUTO_TEST_CASE(waiting_requests_of_many_accounts_do_not_keep_others_out) {
  gateway_settings settings;
  settings.front.connections = 32;
  settings.front.request_bytes = 64 * 1024;
  settings.front.buffered_bytes = 0; // four requests
  settings.drain_timeout = 0ms;
  running_gateway at(settings);
  const auto port = at.gateway.bound_port();
  std::vector<std::unique_ptr<client>> waiting;
  for (int i = 0; i < 60; ++i) {
    const auto head = " HTTP/1.1\r\nAuthorization: Bearer guest-" + std::to_string(i) + "\r\n";
    auto& guest = *waiting.emplace_back(std::make_unique<client>(port));
    if (i % 2 == 0) {
      guest.send("GET /v1/operations/" + std::string(32, 'a') + "?wait=finalized" + head
                 + "\r\n");
      continue;
    }
    guest.send("POST /v1/operations" + head
               + "Content-Length: 65000\r\nExpect: 100-continue\r\n\r\n");
    guest.receive();
    guest.send(std::string(std::max(64'000 >> (i / 6), 1), ' '));
  }
  client administrator(port);
  administrator.send(post("/v1/operations?wait=finalized",
                          store_city("4301", "a", "43") + std::string(4000, ' ')));
  at.wait_for_operations(1);
  at.gateway.executed(at.node.make_block());
  BOOST_TEST(is(administrator.receive(), 200));
  client reader(port);
  reader.send("GET /v1/tables/divisions.cities/rows/4301 HTTP/1.1\r\nAuthorization: Bearer "
              + reader_token + "\r\n\r\n");
  BOOST_TEST(is(reader.receive(), 200));
}

BOOST_AUTO_TEST_CASE(invalid_http_is_refused_and_does_no_harm) {
  running_gateway at(short_timeouts());
  std::uint64_t state = 7;
  const auto next = [&] { return state = state * 6364136223846793005u + 1442695040888963407u; };
  for (int round = 0; round < 200; ++round) {
    client c(at.gateway.bound_port());
    std::string junk = round % 2 == 0 ? "" : "POST /v1/operations HTTP/1.1\r\nContent-Length: ";
    for (auto left = next() >> 56; left > 0; --left)
      junk += static_cast<char>(next() >> 40);
    c.send(junk + "\r\n\r\n");
    const auto answer = c.receive(2s);
    BOOST_TEST((answer.empty() || answer.starts_with("HTTP/1.1 4")), answer);
  }
  for (const auto* bad :
       {"GET /livez HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
        "POST /v1/operations HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: "
        "chunked\r\n\r\n",
        "POST /v1/operations HTTP/1.1\r\nContent-Length: -1\r\n\r\n",
        "GET /livez HTTP/1.1\r\nHost : x\r\n\r\n", "GET /li\x01vez HTTP/1.1\r\n\r\n",
        "GET  HTTP/1.1\r\n\r\n", "GET /livez HTTP/9.9\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x16\x03\x01\x02\x00\x01"}) {
    client c(at.gateway.bound_port());
    c.send(bad);
    const auto answer = c.receive(2s);
    BOOST_TEST((answer.empty() || answer.starts_with("HTTP/1.1 4")), bad);
  }
  client c(at.gateway.bound_port());
  c.send("POST /v1/operations HTTP/1.1\r\nAuthorization: Bearer " + operator_token
         + "\r\nContent-Type: application/json\r\nTransfer-Encoding: "
           "chunked\r\n\r\nffffffffffffffff1\r\n");
  BOOST_TEST(c.receive(2s).starts_with("HTTP/1.1 4"));
  client good(at.gateway.bound_port());
  good.send(get("/livez"));
  BOOST_TEST(is(good.receive(), 200));
}

BOOST_AUTO_TEST_CASE(a_client_that_disconnects_while_waiting_does_no_harm) {
  running_gateway at;
  for (std::size_t i = 0; i < 20; ++i) {
    client c(at.gateway.bound_port());
    c.send(
        post("/v1/operations?wait=finalized", store_city(std::to_string(1000 + i), "a", "43")));
    at.wait_for_operations(i + 1);
  }
  at.gateway.executed(at.node.make_block());
  client good(at.gateway.bound_port());
  good.send(get("/v1/digest"));
  BOOST_TEST(good.receive().find("\"records\":20") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(stopping_answers_waiting_requests_and_ends_in_time) {
  gateway_settings settings;
  settings.drain_timeout = 200ms;
  running_gateway at(settings);
  client waiting(at.gateway.bound_port()), idle(at.gateway.bound_port());
  waiting.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  const auto begin = std::chrono::steady_clock::now();
  at.gateway.stop();
  BOOST_TEST((std::chrono::steady_clock::now() - begin < 3s));
  BOOST_TEST(is(waiting.receive(), 503));
  BOOST_TEST(waiting.ended());
  BOOST_TEST(idle.ended());
  at.gateway.executed(at.node.make_block()); // a late block does no harm
}

BOOST_AUTO_TEST_CASE(stopping_waits_for_a_block_that_comes_in_time) {
  gateway_settings settings;
  settings.drain_timeout = 20s;
  running_gateway at(settings);
  client waiting(at.gateway.bound_port());
  waiting.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  std::thread stopper([&] { at.gateway.stop(); });
  at.gateway.executed(at.node.make_block());
  BOOST_TEST(is(waiting.receive(), 200));
  stopper.join();
}

BOOST_AUTO_TEST_CASE(clients_of_a_killed_actor_are_answered_and_its_successor_serves) {
  running_gateway at({.workers_per_workload = 1});
  client waiting(at.gateway.bound_port());
  waiting.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  at.gateway.kill("submissions");
  BOOST_TEST(is(waiting.receive(), 503));
  waiting.send(post("/v1/operations", store_city("4302", "a", "43")));
  BOOST_TEST(waiting.receive().find("switched off") != std::string::npos);
  at.gateway.restart("submissions");
  at.gateway.kill("quick_1");
  waiting.send(post("/v1/operations", store_city("4302", "a", "43")));
  at.gateway.restart("quick_1");
  BOOST_TEST(is(waiting.receive(), 202));
}

BOOST_AUTO_TEST_CASE(the_server_can_be_killed_while_others_work_for_its_clients) {
  running_gateway at;
  client waiting(at.gateway.bound_port()), stream(at.gateway.bound_port());
  stream.send(get("/v1/events"));
  waiting.send(post("/v1/operations?wait=finalized", store_city("4301", "a", "43")));
  at.wait_for_operations(1);
  at.gateway.kill("gateway");
  BOOST_TEST(waiting.ended());
  at.gateway.executed(at.node.make_block());
  at.gateway.restart("gateway");
  BOOST_TEST_REQUIRE(at.gateway.await_listening().has_value());
  client next(at.gateway.bound_port());
  next.send(get("/v1/tables/divisions.cities/rows/4301"));
  BOOST_TEST(is(next.receive(), 200));
}

BOOST_AUTO_TEST_CASE(a_killed_server_returns_the_places_of_unfinished_requests) {
  gateway_settings settings;
  settings.front.requests_in_flight = 3; // one scan
  running_gateway at(settings);
  client unfinished(at.gateway.bound_port());
  unfinished.send(
      "POST /v1/tables/divisions.cities/comparison HTTP/1.1\r\nAuthorization: Bearer "
      + operator_token + "\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n");
  BOOST_TEST_REQUIRE(is(unfinished.receive(), 100));
  BOOST_TEST(!at.gateway.parts->api.reserve(workload::scan, "operator@hq"));
  at.gateway.kill("gateway");
  BOOST_TEST(at.gateway.parts->api.reserve(workload::scan, "operator@hq").has_value());
}

BOOST_AUTO_TEST_CASE(other_workers_take_the_tasks_of_paused_ones) {
  running_gateway at;
  client reader(at.gateway.bound_port());
  for (const auto* name : {"quick_1", "quick_2", "quick_3"}) {
    at.gateway.pause(name);
    reader.send(get("/v1/status"));
    BOOST_TEST(is(reader.receive(), 200));
    caf::anon_send(at.gateway.actor(name), introspector::resume_atom::value);
  }
}

BOOST_AUTO_TEST_CASE(a_paused_server_answers_when_it_is_resumed) {
  running_gateway at;
  client reader(at.gateway.bound_port());
  at.gateway.pause("gateway");
  reader.send(get("/livez"));
  BOOST_TEST(reader.receive(100ms).empty());
  caf::anon_send(at.gateway.actor("gateway"), introspector::resume_atom::value);
  BOOST_TEST(is(reader.receive(), 200));
}

BOOST_AUTO_TEST_CASE(unusable_addresses_ports_and_certificates_are_reported) {
  running_gateway at;
  gateway_settings settings;
  settings.front.port = at.gateway.bound_port();
  test_node other;
  gateway_actors second(settings, other);
  const auto taken = second.start();
  BOOST_TEST_REQUIRE(taken.has_error());
  BOOST_TEST(taken.error().context.starts_with("cannot listen"));
  settings.front.host = "no address";
  gateway_actors third(settings, other);
  BOOST_TEST(third.start().error().context.find("not an IP address") != std::string::npos);
  settings.front.host = "127.0.0.1";
  settings.front.tls_certificate = "/nonexistent.pem";
  settings.front.tls_key = "/nonexistent.pem";
  gateway_actors fourth(settings, other);
  const auto bad = fourth.start();
  BOOST_TEST(bad.error().context.find("/nonexistent.pem") != std::string::npos);
}

// --- TLS

namespace {

/// A self-signed certificate and its key as two files.
void make_certificate(const std::filesystem::path& certificate,
                      const std::filesystem::path& key) {
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> pair(EVP_EC_gen("P-256"), EVP_PKEY_free);
  const std::unique_ptr<X509, void (*)(X509*)> x509(X509_new(), X509_free);
  ASN1_INTEGER_set(X509_get_serialNumber(x509.get()), 1);
  X509_gmtime_adj(X509_getm_notBefore(x509.get()), -60);
  X509_gmtime_adj(X509_getm_notAfter(x509.get()), 3600);
  X509_set_pubkey(x509.get(), pair.get());
  auto* name = X509_get_subject_name(x509.get());
  X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                             reinterpret_cast<const unsigned char*>("hq"), -1, -1, 0);
  X509_set_issuer_name(x509.get(), name);
  X509_sign(x509.get(), pair.get(), EVP_sha256());
  const auto write = [](const std::filesystem::path& file, const auto& put) {
    const std::unique_ptr<FILE, int (*)(FILE*)> out(std::fopen(file.c_str(), "w"), std::fclose);
    BOOST_TEST_REQUIRE(out != nullptr);
    put(out.get());
  };
  write(certificate, [&](FILE* out) { PEM_write_X509(out, x509.get()); });
  write(key, [&](FILE* out) {
    PEM_write_PrivateKey(out, pair.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
}

} // namespace

BOOST_AUTO_TEST_CASE(tls_clients_get_answers_and_plain_text_clients_do_not) {
  const storage::testing::temporary_directory files;
  gateway_settings settings = short_timeouts();
  settings.front.idle_timeout = 5s;
  settings.front.tls_certificate = files / "certificate.pem";
  settings.front.tls_key = files / "key.pem";
  make_certificate(settings.front.tls_certificate, settings.front.tls_key);
  running_gateway at(settings);
  caf::anon_send(at.gateway.actor("gateway"), node::reload_atom::value);

  client plain(at.gateway.bound_port());
  plain.send(get("/livez"));
  const auto answer = plain.receive();
  BOOST_TEST(answer.find("HTTP") == std::string::npos);

  client below(at.gateway.bound_port());
  const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_client_method()),
                                                             SSL_CTX_free);
  const std::unique_ptr<SSL, void (*)(SSL*)> tls(SSL_new(context.get()), SSL_free);
  SSL_set_fd(tls.get(), below.socket());
  BOOST_TEST_REQUIRE(SSL_connect(tls.get()) == 1);
  for (int i = 0; i < 3; ++i) {
    const auto asked = get("/v1/status");
    BOOST_TEST(SSL_write(tls.get(), asked.data(), static_cast<int>(asked.size())) > 0);
    char part[4096];
    const auto count = SSL_read(tls.get(), part, sizeof part);
    BOOST_TEST_REQUIRE(count > 0);
    BOOST_TEST(is(std::string(part, static_cast<std::size_t>(count)), 200));
  }
}

BOOST_AUTO_TEST_CASE(a_body_without_a_token_in_the_header_is_short_and_comes_soon) {
  running_gateway at(short_timeouts());
  const std::string head =
      "POST /soap/divisions HTTP/1.1\r\nHost: x\r\nContent-Type: text/xml\r\n";
  const std::string message =
      "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/'><s:Header><Security>"
      "<UsernameToken><Password>"
      + operator_token
      + "</Password></UsernameToken></Security></s:Header><s:Body><List_cities/></s:Body>"
        "</s:Envelope>";
  const auto length = [](std::size_t body_bytes) {
    return "Content-Length: " + std::to_string(body_bytes) + "\r\n\r\n";
  };
  client known(at.gateway.bound_port());
  known.send(head + "Expect: 100-continue\r\n" + length(message.size()));
  BOOST_TEST(is(known.receive(), 100));
  known.send(message);
  BOOST_TEST(is(known.receive(), 200));
  char size[20];
  std::snprintf(size, sizeof size, "%zx", message.size());
  known.send(head + "Transfer-Encoding: chunked\r\n\r\n" + size + "\r\n" + message
             + "\r\n0\r\n\r\n");
  BOOST_TEST(is(known.receive(), 200));

  client large(at.gateway.bound_port());
  large.send(head + length(100'000) + std::string(100'000, ' '));
  BOOST_TEST(is(large.receive(), 413));
  client slow(at.gateway.bound_port());
  slow.send(head + length(1000) + "<");
  BOOST_TEST(slow.ended());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_sockets_tests
