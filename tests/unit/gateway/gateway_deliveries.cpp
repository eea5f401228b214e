// The deliveries of a node: pages, waiting, access rights and acknowledgements.
#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "gateway_fixture.hpp"

namespace gateway_deliveries_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

namespace distribution = contracts::distribution;
using contracts::make_row;

/// Node hq with two cities, and functions that distribute rows.
struct inbox : test_gateway {
  explicit inbox(api_limits settings = {}) : test_gateway(settings) {
    fill(store_city("4301", "长沙市", "43") + "\n" + store_city("4302", "株洲市", "43"));
  }
  void in_next_block(std::function<void(contracts::transaction&)> changes) {
    node.direct_changes = std::move(changes);
    executed(node.make_block());
  }
  void distribute(const std::string& table, const std::string& key, value_map to) {
    in_next_block([&](contracts::transaction& tx) {
      const auto asked =
          distribution::request_from("divisions", table, {key}, to, tx.facts().time_ms);
      BOOST_TEST_REQUIRE(asked.has_value());
      const auto done = distribution::distribute(tx, *asked);
      BOOST_TEST_REQUIRE(done.has_value(), done.error().detail);
    });
  }
  void distribute_city(const std::string& code) {
    distribute("cities", code, {{"party", "hq"}});
  }
  void hand_over(std::int64_t first, std::int64_t last) {
    in_next_block([&](contracts::transaction& tx) {
      const auto done = distribution::contract().perform(
          tx, "hand_over", make_row({{"first", first}, {"last", last}}));
      BOOST_TEST_REQUIRE(done.has_value(), done.error().detail);
    });
  }
  /// The numbers and cities of a page, "1 4301, 2 4302; next 2".
  static std::string shown(const json::value& read) {
    std::string text;
    for (const auto& each : read.at("deliveries").as_array())
      text += (text.empty() ? "" : ", ") + std::to_string(each.at("number").to_number<int>())
              + " " + std::string(each.at("key").as_array().at(0).as_string());
    return text + "; next " + std::to_string(read.at("next").to_number<int>());
  }
  std::string page(const std::string& query, const std::string& token = operator_token) {
    const auto answer = get("/v1/deliveries" + query, token);
    BOOST_TEST_REQUIRE(answer.get().status == 200u, answer.get().body);
    return shown(answer.json());
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_deliveries)

BOOST_AUTO_TEST_CASE(a_delivery_longer_than_a_page_is_returned_alone) {
  inbox at({.page_bytes = 1});
  at.distribute_city("4301");
  at.distribute_city("4302");
  BOOST_TEST(at.page("") == "1 4301; next 1");
  BOOST_TEST(at.page("?after=1") == "2 4302; next 2");
}

BOOST_AUTO_TEST_CASE(a_subscriber_gets_the_rows_and_the_next_position) {
  inbox at;
  BOOST_TEST(at.page("") == "; next 0");
  at.distribute_city("4301");
  at.distribute_city("4302");
  BOOST_TEST(at.page("") == "1 4301, 2 4302; next 2");
  BOOST_TEST(at.page("?after=1") == "2 4302; next 2");
  BOOST_TEST(at.page("?after=2") == "; next 2");
  BOOST_TEST(at.page("?limit=1") == "1 4301; next 1");
  BOOST_TEST(at.page("?table=divisions.pairs") == "; next 2");
  const auto answer = at.get("/v1/deliveries?limit=1").json();
  const auto& first = answer.at("deliveries").at(0);
  BOOST_TEST(text_of(first.at("row"), "name") == "长沙市");
  BOOST_TEST(text_of(first, "table") == "divisions.cities");
  BOOST_TEST(text_of(first, "state") == "pending");
  BOOST_TEST(text_of(first, "author") == "operator@hq");
}

BOOST_AUTO_TEST_CASE(a_waiting_subscriber_gets_a_delivery_when_its_block_is_stored) {
  inbox at;
  const auto answer = at.get("/v1/deliveries?after=0&wait_ms=5000");
  BOOST_TEST(!answer.arrived());
  at.fill(store_city("4303", "湘潭市", "43")); // a block without deliveries
  BOOST_TEST(!answer.arrived());
  at.distribute_city("4302");
  BOOST_TEST(inbox::shown(answer.json()) == "1 4302; next 1");
  at.distribute_city("4301");                                       // must not answer again
  BOOST_TEST(at.page("?after=1&wait_ms=5000") == "2 4301; next 2"); // no wait
}

BOOST_AUTO_TEST_CASE(an_account_that_is_disabled_while_it_waits_gets_no_delivery) {
  inbox at;
  const auto answer = at.get("/v1/deliveries?after=0&wait_ms=5000");
  at.node.barred = "the account is disabled";
  at.distribute_city("4301");
  BOOST_TEST(answer.get().status == 401u);
  BOOST_TEST(answer.get().body.find("4301") == std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_token_that_is_replaced_while_it_waits_gets_no_delivery) {
  inbox at;
  const auto answer = at.get("/v1/deliveries?after=0&wait_ms=5000", reader_token);
  at.node.replaced_token = reader_token;
  at.distribute_city("4301");
  BOOST_TEST(answer.get().status == 401u);
  BOOST_TEST(answer.get().body.find("4301") == std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_wait_without_deliveries_ends_with_an_empty_page) {
  inbox at;
  at.distribute_city("4301");
  const auto answer = at.get("/v1/deliveries?after=1&wait_ms=50");
  BOOST_TEST_REQUIRE(at.next_deadline().has_value());
  at.expire(*at.next_deadline() - std::chrono::milliseconds(1));
  BOOST_TEST(!answer.arrived());
  at.expire(*at.next_deadline());
  BOOST_TEST(inbox::shown(answer.json()) == "; next 1");
}

BOOST_AUTO_TEST_CASE(a_subscriber_without_a_position_starts_at_the_oldest_unacknowledged_one) {
  inbox at;
  for (const auto* code : {"4301", "4302", "4301", "4302"})
    at.distribute_city(code); // the later ones supersede the first two
  BOOST_TEST(at.page("") == "3 4301, 4 4302; next 4");
  at.hand_over(1, 3);
  BOOST_TEST(at.page("") == "4 4302; next 4");
  BOOST_TEST(at.page("?after=0") == "4 4302; next 4");
  at.hand_over(4, 4);
  BOOST_TEST(at.page("") == "; next 4");
}

BOOST_AUTO_TEST_CASE(the_distributed_row_is_shown_only_to_sender_recipient_and_readers) {
  inbox at;
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"notes","row":{"id":"n1","text":"t"}}})");
  const auto distribute = [&](const std::string& table, const std::string& key,
                              const std::string& to) {
    at.fill(R"({"contract":"divisions","action":"distribute","arguments":{"table":")" + table
            + R"(","key":[")" + key + R"("],"to":)" + to + "}}");
  };
  distribute("notes", "n1", R"({"party":"coop"})");
  distribute("notes", "n1", R"({"account":"reader@hq"})");
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"safes","row":{"id":"s1","pin":"1111"}}})");
  distribute("safes", "s1", R"({"party":"coop"})");
  const auto seen = [&](const std::string& row, const std::string& token) {
    const auto shown = at.get("/v1/tables/distribution.deliveries/rows/" + row, token).json();
    const auto& fields = shown.at("row").as_object();
    BOOST_TEST(fields.contains("row") == fields.contains("row_key"));
    BOOST_TEST(fields.contains("row") == fields.contains("record"));
    BOOST_TEST(text_of(fields, "state") == "open");
    return fields.contains("row");
  };
  BOOST_TEST(seen("coop,1", operator_token)); // the sender
  BOOST_TEST(!seen("coop,1", reader_token));
  BOOST_TEST(seen("hq,1", reader_token));   // the recipient
  BOOST_TEST(seen("coop,2", reader_token)); // may read the table
  const auto of_table =
      at.get("/v1/tables/distribution.deliveries/rows?table=divisions.notes", reader_token);
  BOOST_TEST(of_table.json().at("rows").as_array().size() == 2u);
  const auto by_record =
      at.get("/v1/tables/distribution.deliveries/rows?table=divisions.notes&record="
                 + std::string(64, '0'),
             reader_token);
  BOOST_TEST(by_record.get().status == 403u);
}

BOOST_AUTO_TEST_CASE(deliveries_leave_out_hidden_fields) {
  inbox at;
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"safes","row":{"id":"s1","pin":"1111"}}})");
  at.distribute("safes", "s1", {{"party", "hq"}});
  const auto pin_for = [&](const std::string& token) {
    const auto page = at.get("/v1/deliveries", token).json();
    return page.at("deliveries").at(0).at("row").as_object().contains("pin");
  };
  BOOST_TEST(pin_for(operator_token));
  BOOST_TEST(!pin_for(reader_token));
}

BOOST_AUTO_TEST_CASE(deliveries_for_other_accounts_or_of_unreadable_tables_are_skipped) {
  inbox at;
  at.in_next_block([](contracts::transaction& tx) {
    const auto done = tx.put("divisions.secret", make_row({{"id", "x"}}));
    BOOST_TEST_REQUIRE(done.has_value());
  });
  at.distribute("cities", "4301", {{"account", "reader@hq"}});
  at.distribute("secret", "x", {{"party", "hq"}});
  at.distribute_city("4302");
  BOOST_TEST(at.page("") == "3 4302; next 3");
  BOOST_TEST(at.page("", reader_token) == "1 4301, 3 4302; next 3");
}

BOOST_AUTO_TEST_CASE(an_acknowledgement_is_an_operation_of_the_account_that_sends_it) {
  inbox at;
  at.distribute_city("4301");
  const auto ack = [&](const std::string& body) {
    return at.ask("POST", "/v1/deliveries/ack", body);
  };
  const auto good = ack(R"({"first":1,"last":1,"id":"00112233445566778899aabbccddeeff"})");
  BOOST_TEST(!good.arrived()); // not before it is final
  BOOST_TEST_REQUIRE(at.node.pending.size() == 1u);
  const auto& pending = at.node.pending.front();
  BOOST_TEST(pending.contract == "distribution");
  BOOST_TEST(pending.action == "hand_over");
  BOOST_TEST(pending.author == "operator");
  BOOST_TEST(pending.id.hex() == "00112233445566778899aabbccddeeff");
  BOOST_TEST(
      (pending.arguments == make_row({{"first", std::int64_t{1}}, {"last", std::int64_t{1}}})));
  at.node.pending.clear();
  BOOST_TEST(ack("[1]").get().status == 400u);
  BOOST_TEST(text_of(ack(R"({"first":1})").json(), "code") == "missing_field");
  BOOST_TEST(text_of(ack(R"({"first":1,"last":1,"colour":"red"})").json(), "code")
             == "unknown_field");
  BOOST_TEST(at.node.pending.empty());
}

BOOST_AUTO_TEST_CASE(an_acknowledgement_may_name_its_deliveries_one_by_one) {
  inbox at;
  for (const auto* code : {"4301", "4302"})
    at.distribute_city(code);
  at.distribute("cities", "4301", {{"account", "reader@hq"}});
  const auto ack = [&](const std::string& numbers) {
    return at.ask("POST", "/v1/deliveries/ack", "{\"numbers\":" + numbers + "}");
  };
  const auto good = ack("[2,12]");
  BOOST_TEST_REQUIRE(at.node.pending.size() == 1u);
  BOOST_TEST((at.node.pending.front().arguments
              == make_row({{"first", std::int64_t{2}},
                           {"last", std::int64_t{12}},
                           {"only", bytes{0x01, 0x04}}})));
  at.node.pending.clear();
  for (const auto* bad : {"[]", "[2,2]", "[3,2]", "[-1]", "[\"2\"]", "7", "[1,1001]"})
    BOOST_TEST(ack(bad).get().status == 400u, bad);
  BOOST_TEST(at.ask("POST", "/v1/deliveries/ack", R"({"numbers":[1],"first":1})").get().status
             == 400u);
  BOOST_TEST(ack(std::string(100'000, '[')).get().status == 413u);
}

BOOST_AUTO_TEST_CASE(a_page_of_deliveries_is_limited_in_bytes) {
  inbox at;
  const auto big =
      contracts::parse(R"(return { contract = "big", version = 1, tables = { notes = {
    key = {"id"}, fields = { id = int64{}, words = text{max=200000} },
    read = {"hq"} } } })",
                       "big.lua");
  BOOST_TEST_REQUIRE(big.has_value());
  at.node.rules = at.node.rules->with({*big, "", nullptr}).value();
  contract_executor::genesis_facts facts;
  facts.mesh.parties = {{"hq", contracts::tier::level1}};
  facts.contracts = {{*big, "", nullptr}};
  at.node.executor.emplace(contract_executor::machine::make(std::move(facts)).value());
  for (std::int64_t id = 1; id <= 30; ++id)
    at.in_next_block([&](contracts::transaction& tx) {
      BOOST_TEST_REQUIRE(
          tx.put("big.notes", make_row({{"id", id}, {"words", std::string(200'000, 'x')}}))
              .has_value());
      const auto asked = distribution::request_from("big", "notes", {id}, {{"party", "hq"}}, 1);
      BOOST_TEST_REQUIRE(distribution::distribute(tx, *asked).has_value());
    });
  const auto first = at.get("/v1/deliveries?limit=1000");
  BOOST_TEST(first.get().body.size() > 4'000'000u);
  BOOST_TEST(first.get().body.size() < 4'600'000u);
  const auto next = first.json().at("next").to_number<int>();
  const auto second = at.get("/v1/deliveries?after=" + std::to_string(next)).json();
  BOOST_TEST(first.json().at("deliveries").as_array().size()
                 + second.at("deliveries").as_array().size()
             == 30u);
}

BOOST_AUTO_TEST_CASE(a_subscriber_is_answered_by_a_worker_or_told_to_try_again) {
  inbox at;
  const auto answer = at.get("/v1/deliveries?after=0&wait_ms=60000");
  at.room_for_tasks = false;
  at.distribute_city("4301");
  BOOST_TEST(answer.get().status == 503u);
}

BOOST_AUTO_TEST_CASE(waiting_subscribers_are_limited_per_account) {
  api_limits small;
  small.subscriptions.polls_per_account = 2;
  inbox at(small);
  const auto first = at.get("/v1/deliveries?wait_ms=5000");
  const auto second = at.get("/v1/deliveries?wait_ms=5000");
  BOOST_TEST(at.get("/v1/deliveries?wait_ms=5000").get().status == 429u);
  const auto other = at.get("/v1/deliveries?wait_ms=5000", reader_token);
  BOOST_TEST(!other.arrived());
  at.distribute_city("4301");
  BOOST_TEST(first.arrived());
  BOOST_TEST(second.arrived());
  BOOST_TEST(other.arrived());
}

BOOST_AUTO_TEST_CASE(waiting_subscribers_are_limited_and_answered_when_the_node_stops) {
  api_limits small;
  small.subscriptions.polls = 1;
  inbox at(small);
  const auto first = at.get("/v1/deliveries?wait_ms=5000");
  BOOST_TEST(at.get("/v1/deliveries?wait_ms=5000").get().status == 429u);
  BOOST_TEST(at.get("/v1/deliveries?wait_ms=60001").get().status == 400u);
  BOOST_TEST(at.get("/v1/deliveries?after=x").get().status == 400u);
  BOOST_TEST(at.get("/v1/deliveries?after=9223372036854775807").get().status == 400u);
  BOOST_TEST(!first.arrived());
  at.stop();
  BOOST_TEST(inbox::shown(first.json()) == "; next 0");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_deliveries_tests
