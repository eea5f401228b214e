// Distribution: recipients, states of a delivery, and who may change them.
#include "tests/unit/contracts/settlement_fixture.hpp"

#include "contracts/builtin/copy_reports.hpp"
#include "messages/encoding/encoding.hpp"

namespace distribution_tests {

using namespace settlement_test;
namespace copy_reports = contracts::copy_reports;

namespace {

struct inboxes : mesh_in_memory {
  inboxes() {
    for (const std::string id : {"A1", "A2"})
      must(run(facts("hq", "clerk"), [&](transaction& tx) {
        return tx.put("shop.orders", make_row({{"id", id}, {"price", n(1)}}));
      }));
    must(run(facts("hq", "clerk"), [&](transaction& tx) {
      return tx.put("shop.notes", make_row({{"year", n(2026)}, {"number", n(1)}}));
    }));
  }
  static void must(const refusal& verdict) {
    BOOST_TEST_REQUIRE(verdict.why == outcome::done, verdict.why << " " << verdict.detail);
  }
  refusal distribute(const std::string& table, const value_list& key,
                     std::initializer_list<std::pair<std::string_view, value>> to) {
    return run(facts("hq", "clerk"), [&](transaction& tx) -> result<void, refusal> {
      const auto request =
          distribution::request_from("shop", table, key, make_row(to), time_ms);
      if (!request) return request.error();
      return distribution::distribute(tx, *request);
    });
  }
  value_map delivery(const std::string& node, std::int64_t number) {
    return row("distribution.deliveries", {node, number});
  }
  std::string state(const std::string& node, std::int64_t number) {
    return distribution::state_of(text_in(delivery(node, number), "state"), number,
                                  number_in(row("distribution.inboxes", {node}), "applied"));
  }
  refusal confirm(const std::string& node, std::int64_t last,
                  const std::string& account = "node") {
    const value_list confirmed{make_row({{"party", node}, {"last", last}})};
    return act("distribution", node, "confirm", {{"inboxes", confirmed}}, account);
  }
  refusal report_copy(const std::string& node, const std::string& account,
                      copy_reports::cause why, std::int64_t previous_height) {
    const copy_reports::report report{.id = {"hq", copy_reports::source::recorded, "nightly"},
                                      .account = "clerk",
                                      .tables = {{.table = "shop.orders", .why = why}}};
    return run(facts(node, account), [&](transaction& tx) {
      return copy_reports::store(tx, report.to_arguments(previous_height));
    });
  }
  refusal hand_over(const std::string& node, std::int64_t first, std::int64_t last,
                    const std::string& account = "clerk") {
    return act("distribution", node, "hand_over", {{"first", first}, {"last", last}}, account);
  }
};

outcome why(const refusal& verdict) { return verdict.why; }

} // namespace

BOOST_FIXTURE_TEST_SUITE(distributing, inboxes)

BOOST_AUTO_TEST_CASE(a_tier_a_node_and_an_account_each_get_a_delivery) {
  must(distribute(
      "orders", {"A1"},
      {{"tier", "level3"}, {"party", value_list{"coop"}}, {"account", "clerk@desk"}}));
  BOOST_TEST(rows("distribution.deliveries").size() == 4u);
  for (const std::string node : {"east", "west", "coop", "desk"})
    BOOST_TEST(state(node, 1) == "pending");
  BOOST_TEST(text_in(delivery("desk", 1), "account") == "clerk");
  BOOST_TEST(text_in(delivery("coop", 1), "row") == "A1");
  BOOST_TEST(text_in(delivery("coop", 1), "table") == "shop.orders");
  BOOST_TEST(find(delivery("coop", 1), "account") == nullptr);
}

BOOST_AUTO_TEST_CASE(only_the_node_of_a_party_reports_on_its_copies) {
  const auto report = [&](const std::string& node, const std::string& account) {
    return report_copy(node, account, copy_reports::cause::none, 0).why;
  };
  BOOST_TEST(report("coop", "node") == outcome::forbidden);
  BOOST_TEST(report("hq", "clerk") == outcome::forbidden);
  BOOST_TEST(report("hq", "node") == outcome::done);
}

BOOST_AUTO_TEST_CASE(a_node_cannot_invent_copies_or_tables) {
  const auto report = [&](copy_reports::source source, const std::vector<std::string>& tables) {
    copy_reports::report invented{.id = {"hq", source, "erp"}, .account = "clerk"};
    for (const auto& table : tables)
      invented.tables.push_back({.table = table});
    return run(facts("hq", "node"),
               [&](transaction& tx) {
                 return copy_reports::store(tx, invented.to_arguments(0));
               })
        .why;
  };
  using enum copy_reports::source;
  BOOST_TEST(report(sync, {"shop.orders"}) == outcome::not_found);
  BOOST_TEST(report(sync, {"shop.orders", "shop.orders"}) == outcome::out_of_range);
  BOOST_TEST(report(recorded, {"shop.notes", "shop.orders"}) == outcome::out_of_range);
  BOOST_TEST(report(recorded, {"shop.nothing"}) == outcome::not_found);
}

BOOST_AUTO_TEST_CASE(a_delayed_report_on_a_copy_does_not_replace_a_newer_one) {
  const auto on_chain = [&] {
    return copy_reports::report::from_row(
        row("distribution.copy_reports", {"hq", "recorded", "nightly"}));
  };
  must(report_copy("hq", "node", copy_reports::cause::loading, 0));
  const auto first_height = on_chain().height;
  next_block();
  must(report_copy("hq", "node", copy_reports::cause::silent, first_height));
  next_block();

  must(report_copy("hq", "node", copy_reports::cause::none, first_height));

  BOOST_TEST(to_string(on_chain().tables.at(0).why) == "silent");
}

BOOST_AUTO_TEST_CASE(a_recipient_named_twice_gets_one_delivery) {
  must(distribute("orders", {"A1"}, {{"tier", "level3"}, {"party", "east"}}));
  BOOST_TEST(rows("distribution.deliveries").size() == 2u);
}

BOOST_AUTO_TEST_CASE(unknown_rows_and_recipients_are_refused) {
  BOOST_TEST(why(distribute("orders", {"A9"}, {{"party", "east"}})) == outcome::not_found);
  BOOST_TEST(why(distribute("nothing", {"A1"}, {{"party", "east"}})) == outcome::unknown_table);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"party", "moon"}})) == outcome::not_found);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"tier", "level9"}})) == outcome::not_found);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"account", "moon@east"}}))
             == outcome::not_found);
  BOOST_TEST(why(distribute("orders", {"A1"}, {})) == outcome::malformed_arguments);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"party", n(1)}})) == outcome::wrong_type);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"party", "east"}, {"colour", "red"}}))
             == outcome::malformed_arguments);
  BOOST_TEST(why(distribute("orders", {"A1"}, {{"party", "east"}, {"within_s", n(-1)}}))
             == outcome::out_of_range);
  BOOST_TEST(rows("distribution.deliveries").empty());
  BOOST_TEST(rows("distribution.inboxes").empty());
}

BOOST_AUTO_TEST_CASE(accounts_with_the_right_can_distribute_by_an_operation) {
  const auto send = [&](const std::string& node, value_map given,
                        std::string_view caller = {}) {
    return why(run(facts(node, "clerk", caller), [&](transaction& tx) {
      return distribution::distribute_by_operation(tx, *rules()->find_contract("shop"), given);
    }));
  };
  const auto good = make_row(
      {{"key", value_list{"A1"}}, {"table", "orders"}, {"to", make_row({{"party", "east"}})}});
  BOOST_TEST(send("hq", good) == outcome::forbidden);
  BOOST_TEST(send("coop", {}) == outcome::malformed_arguments);
  BOOST_TEST(send("coop", make_row({{"key", "A1"}, {"table", "orders"}, {"to", value_map{}}}))
             == outcome::malformed_arguments);
  BOOST_TEST(send("coop", good, "other") == outcome::forbidden); // through a contract
  BOOST_TEST(send("coop", good) == outcome::done);
  BOOST_TEST(state("east", 1) == "pending");
}

BOOST_AUTO_TEST_CASE(a_delivery_records_the_time_of_each_state) {
  must(distribute("orders", {"A1"}, {{"party", "east"}, {"within_s", n(60)}}));
  BOOST_TEST(number_in(delivery("east", 1), "deadline_ms") == time_ms + 60'000);
  next_block();
  must(confirm("east", 1));
  BOOST_TEST(number_in(row("distribution.inboxes", {"east"}), "applied_ms") == time_ms);
  next_block();
  must(hand_over("east", 1, 1));
  BOOST_TEST(state("east", 1) == "handed_over");
  BOOST_TEST(number_in(delivery("east", 1), "handed_over_ms") == time_ms);
  BOOST_TEST(text_in(delivery("east", 1), "handed_over_to") == "clerk@east");
}

BOOST_AUTO_TEST_CASE(a_subscriber_can_take_a_delivery_before_it_is_confirmed) {
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  must(hand_over("east", 1, 1));
  must(confirm("east", 1));
  BOOST_TEST(state("east", 1) == "handed_over");
}

BOOST_AUTO_TEST_CASE(a_confirmation_covers_all_earlier_deliveries_and_no_later_one) {
  for (const std::string id : {"A1", "A2"})
    must(distribute("orders", {id}, {{"party", "east"}}));
  BOOST_TEST(why(confirm("east", 3)) == outcome::out_of_range);
  must(confirm("east", 2));
  must(confirm("east", 1)); // late: a state never goes back
  must(distribute("orders", {"A1"}, {{"account", "clerk@east"}}));
  BOOST_TEST(state("east", 1) == "applied");
  BOOST_TEST(state("east", 2) == "applied");
  BOOST_TEST(state("east", 3) == "pending");
}

BOOST_AUTO_TEST_CASE(only_the_named_deliveries_are_handed_over) {
  for (const std::string id : {"A1", "A2"})
    must(distribute("orders", {id}, {{"party", "coop"}}));
  must(distribute("orders", {"A1"}, {{"account", "clerk@coop"}}));
  must(act("distribution", "coop", "hand_over",
           {{"first", n(1)}, {"last", n(3)}, {"only", bytes{0x05}}}));
  BOOST_TEST(state("coop", 1) == "handed_over");
  BOOST_TEST(state("coop", 2) == "pending");
  BOOST_TEST(state("coop", 3) == "handed_over");
}

BOOST_AUTO_TEST_CASE(a_range_can_end_at_the_largest_number) {
  const auto last = std::numeric_limits<std::int64_t>::max();
  must(hand_over("coop", last - 1, last));
}

BOOST_AUTO_TEST_CASE(only_the_node_itself_confirms) {
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  BOOST_TEST(why(confirm("east", 1, "clerk")) == outcome::forbidden);
  BOOST_TEST(why(confirm("west", 1)) == outcome::out_of_range); // its own inbox is empty
  BOOST_TEST(state("east", 1) == "pending");
}

BOOST_AUTO_TEST_CASE(a_newer_version_supersedes_what_was_not_handed_over) {
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  must(distribute("orders", {"A2"}, {{"party", "east"}}));
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  BOOST_TEST(state("east", 1) == "superseded");
  BOOST_TEST(number_in(delivery("east", 1), "superseded_by") == 3);
  BOOST_TEST(state("east", 2) == "pending");
  must(hand_over("east", 1, 3));
  BOOST_TEST(state("east", 1) == "superseded");
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  BOOST_TEST(state("east", 3) == "handed_over");
  BOOST_TEST(state("east", 4) == "pending");
}

BOOST_AUTO_TEST_CASE(deliveries_to_an_account_are_separate_from_those_to_its_node) {
  must(distribute("orders", {"A1"}, {{"account", "clerk@east"}}));
  must(distribute("orders", {"A1"}, {{"party", "east"}}));
  BOOST_TEST(state("east", 1) == "pending");
  must(hand_over("east", 1, 2, "intern"));
  BOOST_TEST(state("east", 1) == "pending");
  BOOST_TEST(state("east", 2) == "handed_over");
  must(hand_over("east", 1, 2));
  BOOST_TEST(state("east", 1) == "handed_over");
}

BOOST_AUTO_TEST_CASE(an_account_cannot_take_rows_that_it_may_not_read) {
  must(distribute("notes", {n(2026), n(1)}, {{"party", value_list{"east", "coop"}}}));
  BOOST_TEST(text_in(delivery("east", 1), "row") == "2026,1");
  must(hand_over("east", 1, 1));
  BOOST_TEST(state("east", 1) == "pending");
  must(hand_over("coop", 1, 1));
  BOOST_TEST(state("coop", 1) == "handed_over");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace distribution_tests
