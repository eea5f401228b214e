// Orders of certificates of consistency: who may give them, how often, and who may sign.
#include "tests/unit/contracts/settlement_fixture.hpp"

#include "contracts/builtin/reconciliation.hpp"
#include "contracts/builtin/row_id.hpp"

namespace certify_tests {

using namespace settlement_test;

namespace {

struct certifying : mesh_in_memory {
  std::uint16_t next_id = 0;

  operation_id last_id() const {
    return {{static_cast<std::uint8_t>(next_id), static_cast<std::uint8_t>(next_id >> 8)}};
  }
  refusal certify(std::string_view node, std::string_view table, std::int64_t at = 0,
                  std::string_view caller = {}, std::string_view account = "clerk") {
    auto as = facts(node, account, caller);
    ++next_id;
    as.operation = last_id();
    return run(as, [&](transaction& tx) {
      auto given = make_row({{"table", std::string(table)}, {"salt", bytes(32, 5)}});
      if (at > 0) put(given, "height", n(at));
      return rules()->find_entry("reconciliation")->native->perform(tx, "certify", given);
    });
  }
  outcome attest(std::string_view node, std::string_view account = "node",
                 const std::string& orderer = "clerk@hq") {
    return act("reconciliation", node, "attest",
               {{"id", row_id(orderer, last_id())},
                {"records", n(1)},
                {"content", bytes(32)},
                {"signature", bytes(64)}},
               account)
        .why;
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(ordering_certificates, certifying)

BOOST_AUTO_TEST_CASE(only_who_may_read_all_of_a_table_can_have_it_certified) {
  BOOST_TEST(certify("coop", "shop.orders").why == outcome::forbidden, "a field is hidden");
  BOOST_TEST(certify("desk", "shop.notes").why == outcome::forbidden);
  BOOST_TEST(certify("hq", "reconciliation.certificates").why == outcome::forbidden);
  BOOST_TEST(certify("hq", "shop.orders", 0, "shop").why == outcome::forbidden);
  BOOST_TEST(certify("hq", "shop.nothing").why == outcome::unknown_table);
  BOOST_TEST(certify("hq", "shop.orders", 2).why == outcome::out_of_range);
  BOOST_TEST(certify("hq", "shop.orders").why == outcome::done);
  BOOST_TEST(number_in(rows("reconciliation.certificates").at(0), "height") == 1);
}

BOOST_AUTO_TEST_CASE(anyone_can_order_all_tables_but_only_at_the_newest_block) {
  BOOST_TEST(certify("desk", "*.*", 1).why == outcome::out_of_range);
  BOOST_TEST(certify("desk", "*.*", 0, "shop").why == outcome::forbidden);
  BOOST_TEST(certify("desk", "*.*").why == outcome::done);
}

BOOST_AUTO_TEST_CASE(an_account_orders_again_when_a_quorum_has_signed_or_an_hour_has_passed) {
  BOOST_TEST(attest("hq") == outcome::not_found);
  BOOST_TEST(certify("hq", "shop.orders").why == outcome::done);
  BOOST_TEST(attest("hq", "clerk") == outcome::forbidden);
  for (const std::string node : {"hq", "coop", "east"}) {
    BOOST_TEST(attest(node) == outcome::done);
    const auto id = next_id;
    BOOST_TEST(certify("hq", "shop.orders").detail == "busy");
    next_id = id;
  }
  BOOST_TEST(attest("west") == outcome::done); // four of five
  BOOST_TEST(certify("hq", "shop.orders").why == outcome::done);
  BOOST_TEST(certify("hq", "shop.orders").detail == "busy");
  time_ms += reconciliation::max_order_ms + 1;
  BOOST_TEST(certify("hq", "shop.orders").why == outcome::done);
}

BOOST_AUTO_TEST_CASE(all_accounts_of_a_node_share_a_limit_and_administrators_have_a_reserve) {
  for (std::size_t i = 0; i < reconciliation::max_orders_per_hour; ++i)
    BOOST_TEST(certify("desk", "*.*", 0, {}, "user" + std::to_string(i)).why == outcome::done);
  BOOST_TEST(certify("desk", "*.*", 0, {}, "guest").detail == "too_often");
  BOOST_TEST(certify("desk", "*.*").why == outcome::done);
  BOOST_TEST(certify("hq", "*.*", 0, {}, "guest").why == outcome::done);
  time_ms += 3'600'000;
  BOOST_TEST(certify("desk", "*.*", 0, {}, "guest").why == outcome::done);
}

BOOST_AUTO_TEST_CASE(one_account_leaves_half_of_the_orders_to_its_colleagues) {
  const auto order_and_sign = [&] {
    const auto refused = certify("desk", "*.*", 0, {}, "guest");
    for (const auto* node : {"hq", "coop", "east", "west"})
      attest(node, "node", "guest@desk");
    return refused.detail;
  };
  for (std::size_t i = 0; i < reconciliation::max_orders_per_hour / 2; ++i)
    BOOST_TEST(order_and_sign() == "");
  BOOST_TEST(order_and_sign() == "too_often");
  BOOST_TEST(certify("desk", "*.*", 0, {}, "colleague").why == outcome::done);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace certify_tests
