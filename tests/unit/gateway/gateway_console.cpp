// What the console relies on and a browser test cannot arrange: time, TLS, faulty peers. Also
// the rights of the search.
#include "actors/gateway/console/headers.hpp"
#include "gateway_fixture.hpp"
#include "messages/introspection/reports.hpp"

namespace gateway_console_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;
using namespace std::chrono_literals;

namespace {

using introspection::consensus_peer_report;

/// What /v1/mesh says of coop, when hq has 20 blocks that are `age_ms` old.
json::value coop_in_mesh(consensus_peer_report peer, std::int64_t age_ms,
                         const char* path = "/v1/mesh") {
  test_gateway at;
  for (int i = 0; i < 20; ++i)
    at.fill(store_city("4301", std::to_string(i), "43"));
  peer.node = peer.view = 1;
  const auto report = std::make_shared<introspection::node_report>();
  report->tree.height = 20;
  report->tree.now_ms = at.node.begun_ms + age_ms;
  report->consensus = introspection::consensus_report{.finalized_height = 20, .peers = {peer}};
  at.node.report = report;
  return at.get(path, reader_token).json().at("nodes").at(1);
}

} // namespace

BOOST_AUTO_TEST_SUITE(browser_console)

BOOST_AUTO_TEST_CASE(a_session_ends_when_it_is_idle_or_old) {
  console::secrets all(2h, 3h);
  const auto now = console::secrets::clock::now();
  const auto idle = *all.add("a", "token", {}, now), busy = *all.add("a", "token", {}, now);
  all.use(busy, now + 90min);
  BOOST_TEST(all.find(idle, now + 90min).has_value());
  all.use(idle, now + 2h);
  BOOST_TEST(!all.find(idle, now + 2h));
  BOOST_TEST(all.find(busy, now + 2h).has_value());
  BOOST_TEST(!all.find(busy, now + 3h));
}

BOOST_AUTO_TEST_CASE(many_log_ins_end_only_sessions_of_the_same_account) {
  console::secrets all(1h, 1h);
  const auto now = console::secrets::clock::now();
  const auto other = *all.add("b", "token", {}, now), first = *all.add("a", "token", {}, now);
  for (std::size_t i = 0; i < console::secrets::max_per_account; ++i)
    all.add("a", "token", {}, now + 1s);
  BOOST_TEST(!all.find(first, now + 2s));
  BOOST_TEST(all.find(other, now + 2s).has_value());
}

BOOST_AUTO_TEST_CASE(only_loopback_and_listed_hosts_are_known) {
  const std::vector<std::string> listed{"HQ.example", "fd00:0::1"};
  for (const auto* each :
       {"localhost", "127.0.0.2:80", "[::1]:8700", "hq.example", "[fd00::1]"})
    BOOST_TEST(console::is_known_host(each, listed), each);
  for (const auto* each : {"", "127.0.0.1.evil.example", "127.0.0.1.5", "localhost.evil",
                           "a.hq.example", "hq.example:80@evil", "10.0.0.1"})
    BOOST_TEST(!console::is_known_host(each, listed), each);
}

BOOST_AUTO_TEST_CASE(a_cookie_counts_only_with_its_whole_name_and_once) {
  BOOST_TEST(console::cookie_value("xa=1; ab=2; a=3; a", "a") == "3");
  BOOST_TEST(console::cookie_value("a=1; a=2", "a").empty());
}

BOOST_AUTO_TEST_CASE(with_tls_the_cookie_is_secure_and_bound_to_the_host) {
  test_gateway at;
  request x{"POST", "/v1/session", "Bearer " + reader_token};
  x.host = "localhost";
  x.is_secure = true;
  response answered;
  x.origin = "http://localhost";
  at.handle(x, [&](response given) { answered = std::move(given); });
  BOOST_TEST(answered.status == 403u);
  x.origin = "https://localhost";
  at.handle(x, [&](response given) { answered = std::move(given); });
  const auto& cookie = answered.headers.at(0).second;
  BOOST_TEST(cookie.starts_with("__Host-tallymesh-hq-"));
  BOOST_TEST(cookie.ends_with("; Path=/; HttpOnly; SameSite=Strict; Secure"));
}

BOOST_AUTO_TEST_CASE(a_peer_is_behind_only_if_it_had_time_to_report_the_blocks) {
  const consensus_peer_report peer{.finalized_height = 1};
  BOOST_TEST(coop_in_mesh(peer, 1000).at("state") == "ok");
  const auto later = coop_in_mesh(peer, 10'000);
  BOOST_TEST(later.at("state") == "behind");
  BOOST_TEST(later.at("lag") == 19);
}

BOOST_AUTO_TEST_CASE(a_connected_peer_can_be_silent_or_differ) {
  BOOST_TEST(coop_in_mesh({.heard_ms = 60'000}, 0).at("state") == "silent");
  const auto other = coop_in_mesh({.differs_at = 7}, 0);
  BOOST_TEST(other.at("state") == "differs");
  BOOST_TEST(other.at("differs_at") == 7);
}

BOOST_AUTO_TEST_CASE(why_needs_an_administrator_and_an_introspector) {
  test_gateway at;
  BOOST_TEST(at.get("/v1/why", reader_token).get().status == 403u);
  BOOST_TEST(at.get("/v1/why").get().status == 503u);
}

BOOST_AUTO_TEST_CASE(the_search_shows_only_what_the_account_may_read) {
  test_gateway at;
  for (const std::string each :
       {R"("notes","row":{"id":"k1","text":"own"})",
        R"("safes","row":{"id":"k1","pin":"4711"})", R"("secret","row":{"id":"k1"})"})
    at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":)" + each + "}}");
  BOOST_TEST(at.get("/v1/search?q=k1").json().at("rows").as_array().size() == 2u);
  for (const auto* target : {"/v1/search?q=k1", "/v1/search?q=k"}) {
    const auto rows = at.get(target, reader_token).json().at("rows").as_array();
    BOOST_TEST_REQUIRE(rows.size() == 1u);
    BOOST_TEST(rows[0].at("table") == "divisions.safes");
    BOOST_TEST(json::serialize(rows[0].at("row")) == R"({"id":"k1"})");
  }
  BOOST_TEST(at.get("/v1/search?q=secret").json().at("tables").as_array().empty());
  BOOST_TEST(at.get("/v1/search?q=" + std::string(601, 'k')).get().status == 400u);
}

BOOST_AUTO_TEST_CASE(a_voter_without_its_key_is_reported) {
  BOOST_TEST(coop_in_mesh({.voter = true, .votes = false}, 0).at("state") == "observing");
  BOOST_TEST(coop_in_mesh({.voter = true, .votes = true}, 0).at("state") == "ok");
}

BOOST_AUTO_TEST_CASE(a_node_that_is_not_in_its_own_tables_yet_is_unavailable) {
  test_gateway at;
  at.node.rules = at.node.rules->with_mesh({});
  for (const auto* path : {"/v1/status", "/v1/nodes", "/v1/accounts"})
    BOOST_TEST(at.get(path).get().status == 503u);
}

BOOST_AUTO_TEST_CASE(a_voter_that_is_behind_does_not_count_as_voting) {
  const consensus_peer_report peer{.epoch = node::node_status().epoch, .finalized_height = 1};
  BOOST_TEST(coop_in_mesh(peer, 1000, "/v1/nodes").at("votes").as_bool());
  BOOST_TEST(!coop_in_mesh(peer, 10'000, "/v1/nodes").at("votes").as_bool());
}

BOOST_AUTO_TEST_CASE(an_old_report_of_links_is_unknown) {
  test_gateway at;
  const auto now = std::chrono::steady_clock::now();
  const auto row_of = [&](std::size_t number) {
    const auto row = at.get("/v1/mesh/links", reader_token)
                         .json()
                         .at("nodes")
                         .at(number)
                         .at("round_trip_us");
    return json::serialize(json::array{row.at(0), row.at(1)});
  };
  at.api.node.links->set(1, {{0, 250}, {1, 7}, {999, 7}}, now);
  BOOST_TEST(row_of(0) == "[null,null]");
  BOOST_TEST(row_of(1) == "[250,null]");
  at.api.node.links->set(1, {{0, 250}}, now - peer_link::link_registry::lifetime - 1s);
  BOOST_TEST(row_of(1) == "[null,null]");
}

BOOST_AUTO_TEST_CASE(percentiles_of_latency_are_within_five_percent) {
  latency_histogram latencies;
  BOOST_TEST(!latencies.percentile_us(50));
  for (int i = 1; i <= 99; ++i)
    latencies.add(i * 1ms);
  latencies.add(1000h);
  BOOST_TEST(std::abs(*latencies.percentile_us(50) - 50'000) < 2500);
  BOOST_TEST(std::abs(*latencies.percentile_us(99) - 99'000) < 4950);
}

BOOST_AUTO_TEST_CASE(steps_that_were_not_measured_are_gaps) {
  load_history history;
  const load_history::time_point start(5h);
  const auto newest = [&](std::chrono::seconds after, std::size_t count) {
    const auto hour = history.last_hour(start + after);
    std::string text;
    for (const auto& each : std::span(hour.samples).last(count))
      text += each.operations ? std::to_string(*each.operations) : "-";
    return text;
  };
  history.record(start, 100, {});
  history.record(start + 10s, 107, {});
  history.record(start + 20s, 107, {});
  history.record(start + 30s, std::nullopt, {}); // catching up
  history.record(start + 40s, 900, {});
  history.record(start + 50s, 902, {});
  history.record(start + 70s, 903, {}); // the process stood still
  history.record(start + 85s, 904, {});
  history.record(start + 90s, 905, {});
  history.record(start + 100s, 908, {});
  BOOST_TEST(newest(101s, 11) == "-70--2----3");
  BOOST_TEST(newest(130s, 4) == "3---");
  BOOST_TEST(newest(3700s, load_history::length) == std::string(load_history::length, '-'));
}

BOOST_AUTO_TEST_CASE(decisions_on_a_synchronisation_are_bounded_and_expire) {
  node::sync_registry registry;
  node::sync_state report{.name = "erp", .account = "erp@hq"};
  for (int i = 0; i < 22; ++i)
    report.entries.push_back({.number = i, .status = "refused", .version = "v0"});
  registry.set(report);
  const auto decide = [&](int number, std::chrono::seconds age = 0s) {
    return registry
        .decide("erp@hq", "erp",
                {.number = number,
                 .version = "v0",
                 .action = "retry",
                 .requested = std::chrono::steady_clock::now() - age})
        .has_value();
  };
  BOOST_TEST(decide(0, node::sync_decision::timeout + 1s));
  BOOST_TEST(registry.set(report)->empty());
  BOOST_TEST(registry.all().at(0).decisions.at(0).state == "expired");
  for (int i = 1; i <= 20; ++i)
    BOOST_TEST(decide(i));
  BOOST_TEST(!decide(21));
  report.decisions = {
      {1, "v0", "retry", "done"}, {1, "v0", "retry", "changed"}, {2, "v1", "retry", "done"}};
  BOOST_TEST(registry.set(report)->size() == 19u);
  BOOST_TEST(registry.all().at(0).decisions.at(0).state == "done");
  BOOST_TEST(decide(21));
  BOOST_TEST(registry.all().at(0).decisions.size() == 20u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_console_tests
