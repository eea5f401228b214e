// Event streams: nothing is missed or repeated, wherever a client continues.
#include "gateway_fixture.hpp"

namespace gateway_events_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

/// A client that reads a stream as fast as it can.
class subscriber {
public:
  subscriber(test_gateway& at, const std::string& query, const std::string& last_seen = {},
             const std::string& token = operator_token) {
    request x;
    x.method = "GET";
    x.target = "/v1/events" + query;
    x.authorization = "Bearer " + token;
    x.last_event_id = last_seen;
    at.handle(std::move(x), [this](response response) { opened_ = std::move(response); });
    text = opened_.body;
    read();
  }
  unsigned status() const { return opened_.status; }

  /// Each event as "57-1 change", without marks and heartbeats.
  std::vector<std::string> events() const {
    std::vector<std::string> all;
    std::istringstream lines(text);
    std::string id;
    for (std::string line; std::getline(lines, line);) {
      if (line.starts_with("id: ")) id = line.substr(4);
      if (line.starts_with("event: ")) all.push_back(id + " " + line.substr(7));
    }
    return all;
  }
  std::string last_id() const {
    const auto at = text.rfind("id: ") + 4;
    return text.substr(at, text.find('\n', at) - at);
  }

  std::string text;
  bool has_ended = false;

private:
  void read() {
    if (!opened_.more) return;
    opened_.more([this, alive = std::weak_ptr(alive_)](std::optional<std::string> part) {
      if (alive.expired()) return;
      has_ended = !part;
      if (!part) return;
      text += *part;
      read();
    });
  }
  response opened_;
  /// The gateway outlives its subscribers, and ends their streams when it stops.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

using list = std::vector<std::string>;

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_events)

BOOST_AUTO_TEST_CASE(a_stream_continues_exactly_behind_any_event) {
  test_gateway at;
  at.fill(store_city("1001", "a", "11") + "\n" + store_city("1002", "b", "11"));
  const subscriber whole(at, "?after=0-0");
  at.fill(store_city("1001", "c", "11"));
  const list all{"1-1 change", "1-2 receipt", "1-3 change",  "1-4 receipt",
                 "1-5 block",  "2-1 change",  "2-2 receipt", "2-3 block"};
  BOOST_TEST(whole.events() == all, boost::test_tools::per_element());
  for (std::size_t seen = 0; seen < all.size(); ++seen) {
    const subscriber rest(at, "", all[seen].substr(0, 3));
    BOOST_TEST(rest.events()
                   == list(all.begin() + static_cast<std::ptrdiff_t>(seen) + 1, all.end()),
               boost::test_tools::per_element());
  }
}

BOOST_AUTO_TEST_CASE(a_stored_block_is_not_read_before_its_contracts_are_in_force) {
  test_gateway at;
  at.fill(store_city("1001", "a", "11"));
  block_height in_force = 0;
  auto lagging = at.node.as_backend();
  lagging.height = [&] { return in_force; };
  const event_source source(lagging);
  const requester account = at.query_as(*lagging.authenticate(operator_token)).reader;
  const event_filter all{};
  event_place place{1, 0};

  BOOST_TEST(source.read(account, all, place, 100'000).value().empty());
  BOOST_TEST(place.height == 1u);
  in_force = 1;
  BOOST_TEST(!source.read(account, all, place, 100'000).value().empty());
}

/// An operation that was executed before has a position, but neither receipt nor changes.
BOOST_AUTO_TEST_CASE(repeated_operations_leave_gaps_in_a_block) {
  test_gateway at;
  at.fill(store_city("1001", "a", "11") + "\n" + store_city("1002", "b", "11"));
  auto block = *at.node.ledger->blocks.execution_of(1);
  for (auto& each : block.receipts)
    each.position = 3 * each.position + 2;
  for (auto& each : block.changes)
    each.position = 3 * each.position + 2;
  const auto context = at.query_as(*at.api.node.authenticate(operator_token));
  const event_filter changes{.kinds = {"change"}};
  event_list found;
  event_place place;
  event_reader(context, changes, found).read(block, place);
  BOOST_TEST_REQUIRE(found.events.size() == 2u);
  BOOST_TEST(found.events[1].at.to_text({}) == "1-3");
  BOOST_TEST(
      (std::get<attributed_change>(found.events[1].data).operation == block.receipts[1].id));
}

BOOST_AUTO_TEST_CASE(only_wanted_events_are_sent) {
  test_gateway at;
  const subscriber mine(at, "?table=divisions.cities&record=1002"), blocks(at, "?kinds=block"),
      foreign(at, "?kinds=change,receipt", "", reader_token);
  at.fill(store_city("1001", "a", "11") + "\n" + store_city("1002", "b", "11"));
  BOOST_TEST((mine.events() == list{"1-3 change", "1-5 block"}));
  BOOST_TEST(blocks.events() == list{"1-5 block"}, boost::test_tools::per_element());
  BOOST_TEST((foreign.events() == list{"1-1 change", "1-3 change"})); // no receipts of others
  BOOST_TEST(mine.text.find(R"("after":{"code":"1002","name":"b","provinceCode":"11"})")
             != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_filtered_stream_gets_the_ends_of_the_blocks_with_its_events) {
  test_gateway at;
  const auto store_in = [&](const std::string& table, const std::string& row) {
    at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":")" + table
            + R"(","row":)" + row + "}}");
  };
  at.fill(store_city("1001", "a", "11"));
  store_in("safes", R"({"id":"a","pin":"1"})");
  store_in("notes", R"({"id":"a","text":"of another account"})");
  store_in("pairs", R"({"a":"a","n":1})");
  const std::string query = "?table=divisions.cities,divisions.notes,divisions.pairs";
  BOOST_TEST((subscriber(at, query, "0-0", reader_token).events()
              == list{"1-1 change", "1-3 block", "4-1 change", "4-3 block"}));
  BOOST_TEST((subscriber(at, query, "4-1", reader_token).events() == list{"4-3 block"}));
  BOOST_TEST(subscriber(at, "?table=divisions.cities,divisions.secret").status() == 403u);
  BOOST_TEST(subscriber(at, query + "&record=1001").status() == 400u);
}

BOOST_AUTO_TEST_CASE(hidden_rows_and_fields_are_not_sent) {
  test_gateway at;
  const subscriber reader(at, "?kinds=change", "", reader_token);
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"notes","row":{"id":"a","text":"mine"}}})"
      "\n"
      R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":{"id":"a","team":"x","pay":77}}})");
  BOOST_TEST((reader.events() == list{"1-3 change"}));
  BOOST_TEST(reader.text.find("\"pay\"") == std::string::npos);
  BOOST_TEST(subscriber(at, "?table=divisions.secret").status() == 403u);
}

BOOST_AUTO_TEST_CASE(an_idle_stream_gets_a_heartbeat_with_its_place) {
  test_gateway at;
  const subscriber idle(at, "?kinds=delivery");
  at.fill(store_city("1001", "a", "11"));
  at.expire(std::chrono::steady_clock::now() + std::chrono::seconds(16));
  BOOST_TEST(idle.last_id() == "2-0");
  at.stop();
  BOOST_TEST(idle.has_ended);
  BOOST_TEST(idle.events().empty());
}

BOOST_AUTO_TEST_CASE(a_stream_gets_the_events_of_a_block_that_was_skipped) {
  test_gateway at;
  const subscriber cities(at, "?table=divisions.cities");
  at.post(store_city("1001", "a", "11"));
  at.node.make_block();
  at.executed(at.node.make_block());
  BOOST_TEST((cities.events() == list{"1-1 change", "1-3 block"}));
}

BOOST_AUTO_TEST_CASE(a_filter_skips_only_blocks_without_its_events) {
  const event_filter cities{.tables = {"divisions.cities"}};
  BOOST_TEST(!cities.may_match({"divisions.notes"}));
  BOOST_TEST(cities.may_match({"divisions.cities"}));
  BOOST_TEST(cities.may_match({"distribution.deliveries"}));
  BOOST_TEST(!event_filter{.contract = "orders"}.may_match({"divisions.cities"}));
  BOOST_TEST(!event_filter{.kinds = {"delivery"}}.may_match({"divisions.cities"}));
  BOOST_TEST(event_filter{.kinds = {"receipt"}}.may_match({}));
}

BOOST_AUTO_TEST_CASE(wrong_places_and_filters_are_refused) {
  test_gateway at;
  for (const auto* query : {"?after=57", "?after=57-", "?after=-1-1", "?after=1-1x",
                            "?kinds=all", "?record=1001", "?table=divisions.pairs&record=a"})
    BOOST_TEST(subscriber(at, query).status() == 400u, query);
  BOOST_TEST(subscriber(at, "?table=divisions.nothing").status() == 404u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_events_tests
