// The sum of all balances stays zero, whatever writes the accounts.
#include "contracts/builtin/settlement/zero_sum.hpp"
#include "messages/encoding/encoding.hpp"
#include "tests/unit/contracts/settlement_fixture.hpp"

namespace zero_sum_tests {

using namespace settlement_test;

namespace {

bytes account(const std::string& currency, const std::string& node, std::int64_t hundredths) {
  return encode(make_row({{"currency", currency},
                          {"party", node},
                          {"balance", cents(hundredths)},
                          {"entries", n(0)}}));
}
bytes key(const std::string& currency, const std::string& node) {
  const auto& table = *rules()->find_table("settlement.accounts");
  return encode_key(table, table.key, value_list{currency, node});
}
change moved(const std::string& currency, const std::string& node,
             std::optional<std::int64_t> before, std::optional<std::int64_t> after) {
  change x;
  x.table = "settlement.accounts";
  x.key = key(currency, node);
  if (before) x.before = account(currency, node, *before);
  if (after) x.after = account(currency, node, *after);
  return x;
}

} // namespace

BOOST_AUTO_TEST_SUITE(zero_sum)

BOOST_AUTO_TEST_CASE(the_changes_of_a_block_must_be_balanced) {
  BOOST_TEST(!unbalanced_currency(std::span<const change>()).has_value());
  const std::vector good{moved("CNY", "coop", {}, -5), moved("CNY", "hq", 1, 6),
                         moved("CNY", "hq", 6, 8), moved("CNY", "east", 7, 5)};
  BOOST_TEST(!unbalanced_currency(good).has_value());
  BOOST_TEST(unbalanced_currency(std::span(good).first(3)).value_or("") == "CNY");
}

BOOST_AUTO_TEST_CASE(each_currency_is_balanced_and_removed_accounts_must_be_empty) {
  const std::vector across{moved("CNY", "coop", 0, -5), moved("EUR", "coop", 0, 5)};
  BOOST_TEST(unbalanced_currency(across).value_or("") == "CNY");
  const std::vector gone{moved("EUR", "coop", 5, {})};
  BOOST_TEST(unbalanced_currency(gone).value_or("") == "EUR");
}

BOOST_FIXTURE_TEST_CASE(the_stored_accounts_must_be_balanced, mesh_in_memory) {
  BOOST_TEST(!unbalanced_currency(stored).has_value());
  const auto must = [](const refusal& verdict) {
    BOOST_TEST_REQUIRE(verdict.why == outcome::done, verdict);
  };
  must(settle_action("hq", "define_currency",
                     {{"currency", "CNY"}, {"decimals", n(2)}, {"limit", cents(1000)}}));
  must(settle_action("hq", "open_period", {{"period", "2026-11"}}));
  must(settle_action("coop", "transfer", {{"to", "hq"}, {"amount", cents(5)}}));
  next_block();
  BOOST_TEST(!unbalanced_currency(stored).has_value());
  const std::vector forged{moved("CNY", "west", {}, 1)};
  stored.apply(height, forged, {});
  BOOST_TEST(unbalanced_currency(stored).value_or("") == "CNY");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace zero_sum_tests
