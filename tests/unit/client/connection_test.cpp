// Requests, retries, fail-over and events, against gateways whose answers the test provides.
#include "tests/unit/client/server.hpp"
#include "tools/client/connection.hpp"
#include "tools/client/event_parser.hpp"

#include <atomic>
#include <boost/test/unit_test.hpp>
#include <cstdlib>

namespace connection_tests {

using namespace std::chrono_literals;
using namespace tallymesh;
using namespace tallymesh::client;
using namespace tallymesh::client::fixture;

BOOST_AUTO_TEST_SUITE(http)

BOOST_AUTO_TEST_CASE(a_kept_alive_connection_that_the_server_closed_is_reopened) {
  std::atomic<int> count = 0;
  server gate([&](const received_request& incoming_request) -> std::optional<server_answer> {
    if (++count == 2) return std::nullopt;
    return server_answer{200, incoming_request.path, ""};
  });
  http_client client(gate.target());
  BOOST_TEST(client.send({http_method::get, "/one", "", "", std::chrono::seconds(5)})->body
             == "/one");
  const auto second = client.send({http_method::get, "/two", "", "", std::chrono::seconds(5)});
  BOOST_REQUIRE(second.has_value());
  BOOST_TEST(second->body == "/two");
  BOOST_TEST(count == 3);
}

BOOST_AUTO_TEST_CASE(a_request_without_an_answer_fails_with_a_timeout) {
  std::mutex held;
  held.lock();
  const auto start = std::chrono::steady_clock::now();
  {
    server gate([&](const received_request&) -> std::optional<server_answer> {
      const std::lock_guard wait(held);
      return std::nullopt;
    });
    http_client client(gate.target());
    const auto answer =
        client.send({http_method::get, "/", "", "", std::chrono::milliseconds(200)});
    BOOST_REQUIRE(!answer.has_value());
    BOOST_TEST((answer.error().code == errc::unavailable));
    BOOST_TEST(answer.error().context.find("no answer in time") != std::string::npos,
               answer.error().context);
    held.unlock();
  }
  BOOST_TEST((std::chrono::steady_clock::now() - start < std::chrono::seconds(10)));
}

BOOST_AUTO_TEST_CASE(a_refused_connection_names_the_gateway) {
  http_target gone;
  {
    server gate([](const received_request&) { return std::optional<server_answer>(); });
    gone = gate.target();
  }
  http_client client(gone);
  const auto answer = client.send({http_method::get, "/", "", "", std::chrono::seconds(5)});
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST(answer.error().context.find(gone.url() + ": cannot connect") == 0u,
             answer.error().context);
}

BOOST_AUTO_TEST_CASE(a_gateway_that_dies_with_a_request_is_not_reported_as_never_reached) {
  std::atomic<server*> dying = nullptr;
  server gate([&](const received_request&) -> std::optional<server_answer> {
    if (!dying) return server_answer{};
    dying.load()->refuse_connections();
    return std::nullopt;
  });
  http_client client(gate.target());
  BOOST_REQUIRE(client.send({.path = "/"}).has_value());
  dying = &gate;
  const auto answer = client.send({http_method::post, "/"});
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST(answer.error().context.starts_with(gate.target().url() + ": cannot get an answer"),
             answer.error().context);
}

BOOST_AUTO_TEST_CASE(a_request_goes_unchanged_to_its_gateway_and_nowhere_else) {
  std::atomic<int> strayed = 0;
  server other([&](const received_request&) { return ++strayed, server_answer{}; });
  const auto elsewhere = other.target().url();
  server gate([&](const received_request& request) {
    return server_answer{307, request.method + " " + request.path + " " + request.body,
                         "Location: " + elsewhere + "/\r\nRetry-After: 7\r\n"};
  });
  ::setenv("http_proxy", elsewhere.c_str(), 1);
  ::unsetenv("no_proxy");
  ::unsetenv("NO_PROXY");
  http_client client(gate.target());
  const auto posted = client.send({http_method::post, "/rows/../.?a=%2e", "x"}).value();
  BOOST_TEST(posted.body == "POST /rows/../.?a=%2e x");
  BOOST_TEST((posted.retry_after == 7s));
  BOOST_TEST(client.send({http_method::remove, "/rows/.."}).value().body == "DELETE /rows/.. ");
  BOOST_TEST(strayed == 0);
  ::unsetenv("http_proxy");
}

BOOST_AUTO_TEST_CASE(a_token_with_a_line_break_cannot_add_a_header) {
  std::atomic<int> requests = 0;
  server gate([&](const received_request&) {
    ++requests;
    return server_answer{};
  });
  auto target = gate.target();
  target.token = "secret\r\nTallymesh-Purpose: forged";
  const auto answer = http_client(target).send({.path = "/"});
  BOOST_TEST((!answer && answer.error().code == errc::bad_config));
  BOOST_TEST(requests == 0);
}

BOOST_AUTO_TEST_CASE(an_answer_that_breaks_off_or_exceeds_a_limit_is_an_error) {
  const std::string ok = "HTTP/1.1 200 OK\r\n";
  std::string long_head = ok;
  while (long_head.size() <= 256 * 1024)
    long_head += "A: " + std::string(1000, 'a') + "\r\n";
  const std::pair<std::string, errc> cases[] = {
      {ok, errc::unavailable},
      {"HTTP/1.1 100 Continue\r\n\r\n", errc::unavailable},
      {ok + "Content-Length: 2\r\n\r\n1", errc::unavailable},
      {ok + "Transfer-Encoding: chunked\r\n\r\n1\r\n1\r\n", errc::unavailable},
      {"no HTTP\r\n\r\n", errc::unavailable},
      {long_head + "\r\n", errc::unavailable},
      {ok + "Content-Length: 67108865\r\n\r\n", errc::too_large},
      {ok + "\r\n" + std::string(64 * 1024 * 1024 + 1, 'x'), errc::too_large}};
  for (const auto& bad : cases) {
    server gate([&](const received_request&) { return server_answer{0, bad.first}; });
    const auto answer = http_client(gate.target()).send({.path = "/"});
    BOOST_TEST((!answer && answer.error().code == bad.second), bad.first.substr(0, 60));
  }
}

BOOST_AUTO_TEST_CASE(a_refusal_shows_its_detail_and_code) {
  server gate([](const received_request&) -> std::optional<server_answer> {
    return problem_answer(404, "not_found", "no table x");
  });
  const auto answer = connection(gate.target()).row_page("x", {});
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST((answer.error().code == errc::not_found));
  BOOST_TEST(answer.error().reason == "not_found");
  BOOST_TEST(answer.error().context == gate.target().url() + ": no table x (not_found)");
}

BOOST_AUTO_TEST_CASE(only_the_node_can_say_that_a_row_is_absent) {
  server proxy([](const received_request&) { return server_answer{404, "<html>"}; });
  BOOST_TEST(!connection(proxy.target()).find_row("a.b", {"1"}).has_value());
  server gate([](const received_request&) { return problem_answer(404, "not_found"); });
  BOOST_TEST(!connection(gate.target()).find_row("a.b", {"1"}).value().has_value());
}

BOOST_AUTO_TEST_CASE(an_answer_that_is_not_json_is_an_error_of_one_line) {
  server gate([](const received_request&) -> std::optional<server_answer> {
    return server_answer{200, "<html>\n", ""};
  });
  const auto answer = connection(gate.target()).status();
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST(answer.error().context.find('\n') == std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_member_that_is_missing_or_has_another_type_is_an_error_that_names_it) {
  const std::pair<std::string, std::string> cases[] = {
      {R"({"epochs":[]})", "/next is missing"},
      {R"({"epochs":[{"epoch":2,"height":"7"}],"next":null})",
       "/epochs/0/height must be an unsigned"},
      {R"({"epochs":[],"next":-1})", "/next must be an unsigned"},
      {R"({"epochs":null,"next":null})", "/epochs must be an array"}};
  for (const auto& bad : cases) {
    server gate([&](const received_request&) { return server_answer{200, bad.first}; });
    const auto answer = connection(gate.target()).epochs(0);
    BOOST_REQUIRE(!answer.has_value());
    BOOST_TEST(answer.error().context.find(bad.second) != std::string::npos,
               answer.error().context);
  }
}

BOOST_AUTO_TEST_CASE(a_member_of_a_later_release_is_ignored) {
  BOOST_TEST(*api::parse<api::epoch_page>(R"({"epochs":[],"new":1,"next":3})").value().next
             == 3u);
}

BOOST_AUTO_TEST_CASE(urls_are_parsed_and_unsupported_parts_are_refused) {
  BOOST_TEST(http_target::from_url("http://h:80/")->url() == "http://h:80");
  BOOST_TEST(http_target::from_url("https://[::1]:9")->url() == "https://[::1]:9");
  BOOST_TEST(http_target::from_url("https://h")->port == 443u);
  for (const auto* bad : {"h:80", "ftp://h:1", "http://", "http://h:0", "http://h:99999",
                          "http://h:8/x", "http://h:", "http://h:65616", "http://h?q",
                          "http://h#f", "http://u@h:8", "http://h\r\nX: y:8"})
    BOOST_TEST(!http_target::from_url(bad), bad);
  BOOST_TEST(http_target::from_url("http://h%0d%0a")->host == "h%0d%0a");
  BOOST_TEST(url_encoded("a b/é,&") == "a%20b%2F%C3%A9%2C%26");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(retries)

BOOST_AUTO_TEST_CASE(a_query_goes_to_the_next_gateway_and_stays_there) {
  std::atomic<int> refused = 0;
  server busy([&](const received_request&) { return ++refused, server_answer{503, "{}"}; });
  server ready([](const received_request&) {
    return server_answer{200, R"({"key":["a",true],"row":{"name":"Ann"},"identity":"1-0"})"};
  });
  connection mesh(std::vector{busy.target(), ready.target()});
  BOOST_TEST(mesh.find_row("people.persons", {"a", "true"}).value()->text("name") == "Ann");
  BOOST_TEST(
      (mesh.find_row("people.persons", {"a", "true"}).value()->key == row_key{"a", "true"}));
  BOOST_TEST(refused == 1);
}

BOOST_AUTO_TEST_CASE(credentials_come_from_the_first_gateway_only) {
  server own([](const received_request&) { return server_answer{503, "{}"}; });
  server other([](const received_request&) { return server_answer{200, "[]"}; });
  connection mesh(std::vector{own.target(), other.target()});
  BOOST_TEST(!mesh.credentials().has_value());
}

BOOST_AUTO_TEST_CASE(an_unsigned_operation_is_repeated_unchanged_at_the_first_gateway_only) {
  std::vector<std::string> bodies;
  server own([&](const received_request& request) {
    bodies.push_back(request.body);
    if (bodies.size() == 1) return server_answer{429, "{}"};
    if (bodies.size() == 2) return server_answer{202, R"({"id":"1","status":"pending"})"};
    return server_answer{
        200, api::to_json(
                 api::receipt{.height = 7, .result = "refused_by_contract", .detail = "shut"})};
  });
  std::atomic<int> elsewhere = 0;
  server other([&](const received_request&) { return ++elsewhere, server_answer{503, "{}"}; });
  const client::operation request{"orders", "start"};
  const auto answer = connection(std::vector{own.target(), other.target()}, {.retry_for = 60s})
                          .submit(request)
                          .value();
  BOOST_TEST(!answer.ok);
  BOOST_TEST(answer.height == 7u);
  BOOST_TEST(answer.explanation() == "refused_by_contract (shut)");
  BOOST_TEST(bodies == std::vector(3, request.to_json()));
  BOOST_TEST(elsewhere == 0);
}

BOOST_AUTO_TEST_CASE(an_operation_that_may_be_executed_does_not_look_refused) {
  struct verifier_without_proofs final : receipt_verifier {
    result<void> expect(connection&, std::string_view, bool) override { return {}; }
    result<void> check(connection&, std::string_view) override {
      return make_error(errc::overloaded, "not signed yet");
    }
  };
  const auto error_after = [](const server_answer& answer) {
    server gate([&](const received_request&) { return answer; });
    auto target = gate.target();
    target.verifier = std::make_shared<verifier_without_proofs>();
    const auto received = connection(target).submit({"a", "b"});
    BOOST_REQUIRE(!received.has_value());
    return received.error().code;
  };
  const auto executed = api::to_json(api::receipt{.height = 7, .ok = true});
  BOOST_TEST((error_after({200, executed}) == errc::unavailable));
  BOOST_TEST((error_after({200, "<html>"}) == errc::unavailable));
  BOOST_TEST((error_after(problem_answer(500, "internal")) == errc::unavailable));
  BOOST_TEST((error_after(problem_answer(400, "wrong_type")) == errc::malformed));
}

BOOST_AUTO_TEST_CASE(a_refused_repetition_does_not_hide_that_an_operation_may_be_executed) {
  const auto error_after = [](const server_answer& first) {
    std::atomic<int> requests = 0;
    server gate([&](const received_request&) -> std::optional<server_answer> {
      if (++requests == 1) return first;
      return problem_answer(400, "wrong_type");
    });
    const auto received = connection(gate.target(), {.retry_for = 60s}).submit({"a", "b"});
    BOOST_REQUIRE(!received.has_value());
    return received.error().code;
  };
  BOOST_TEST((error_after({202, R"({"id":"1","status":"pending"})"}) == errc::unavailable));
  BOOST_TEST((error_after(problem_answer(503, "catching_up")) == errc::malformed));
}

BOOST_AUTO_TEST_CASE(a_connection_reads_its_own_writes_at_the_next_gateway) {
  server first([&](const received_request& incoming_request) {
    return incoming_request.method == "POST"
               ? server_answer{200, api::to_json(api::receipt{.height = 75, .ok = true}), ""}
               : server_answer{503, "", ""};
  });
  std::vector<std::string> paths;
  server second([&](const received_request& incoming_request) {
    paths.push_back(incoming_request.path);
    return server_answer{404};
  });
  connection mesh({first.target(), second.target()});
  BOOST_TEST_REQUIRE(mesh.submit({"a", "b"}).has_value());
  std::ignore = mesh.row_details("a.b", {"1"});
  std::ignore = mesh.status();
  BOOST_TEST(
      (paths == std::vector<std::string>{"/v1/tables/a.b/rows/1?min_height=75", "/v1/status"}));
}

BOOST_AUTO_TEST_CASE(administration_is_repeated_only_while_the_node_is_catching_up) {
  std::atomic<int> requests = 0;
  server gate([&](const received_request&) {
    return problem_answer(503, ++requests == 1 ? "catching_up" : "overloaded");
  });
  const auto answer = connection(gate.target(), {.retry_for = 5s}).rotate_webhook("w");
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST(answer.error().reason == "overloaded");
  BOOST_TEST(requests == 2);
}

BOOST_AUTO_TEST_CASE(administration_is_not_sent_again_if_its_answer_is_lost) {
  std::atomic<int> rotations = 0;
  server gate([&](const received_request& request) -> std::optional<server_answer> {
    if (request.method == "GET") return server_answer{};
    ++rotations;
    return std::nullopt;
  });
  connection node(gate.target(), {.retry_for = 5s});
  BOOST_REQUIRE(node.is_ready()); // leaves a connection open
  const auto answer = node.rotate_webhook("w");
  BOOST_TEST((!answer && answer.error().context.ends_with("may have been executed")));
  BOOST_TEST(rotations == 1);
}

BOOST_AUTO_TEST_CASE(retries_end_when_their_time_is_over) {
  server gate([](const received_request&) { return server_answer{503, "{}"}; });
  int waits = 0;
  const auto answer =
      connection(gate.target(), {.retry_for = 1s, .on_waiting = [&](const error&) { ++waits; }})
          .status();
  BOOST_REQUIRE(!answer.has_value());
  BOOST_TEST(answer.error().context.ends_with("; gave up after 1 s"));
  BOOST_TEST(waits <= 1);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(events)

BOOST_AUTO_TEST_CASE(a_broken_stream_continues_at_the_next_gateway_after_the_last_whole_event) {
  server first([](const received_request&) {
    return server_answer{
        200, "id: 4-0\n\nid: 5-1\nevent: change\ndata: 1\n\nid: 5-2\nevent: change\nda"};
  });
  std::string resumed;
  server second([&](const received_request& request) {
    resumed = request.path;
    return server_answer{
        200, "id: 5-2\nevent: change\ndata: 2\n\nid: 5-3\nevent: change\ndata: 3\n\n"};
  });
  std::string seen;
  const auto note = [&](const client::event& change) {
    return seen += change.id + " ", change.data.json != 2;
  };
  BOOST_TEST(connection(std::vector{first.target(), second.target()})
                 .follow({.table = "a.b"}, note)
                 .has_value());
  BOOST_TEST(seen == "5-1 5-2 ");
  BOOST_TEST(resumed == "/v1/events?table=a.b&after=5-1");
}

BOOST_AUTO_TEST_CASE(a_stream_ends_when_the_account_loses_its_access) {
  server gate([](const received_request&) {
    return server_answer{
        200,
        "id: 4-0\n\nevent: error\ndata: {\"code\":\"forbidden\",\"detail\":\"disabled\"}\n\n"};
  });
  const auto ended =
      connection(gate.target(), {.retry_for = 60s}).follow({}, [](const client::event&) {
        return true;
      });
  BOOST_REQUIRE(!ended.has_value());
  BOOST_TEST(ended.error().context == gate.target().url() + ": disabled");
}

BOOST_AUTO_TEST_CASE(an_event_without_an_end_is_refused) {
  event_parser parser;
  const auto line = "data: " + std::string(event_parser::max_event_bytes / 2, 'x') + "\n";
  BOOST_TEST(parser.feed(line).has_value());
  BOOST_TEST(!parser.feed(line).has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace connection_tests
