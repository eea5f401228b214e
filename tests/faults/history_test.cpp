// Tests for comparing client histories with ledgers, and for reducing scripts.
#define BOOST_TEST_MODULE faults_history
#include "tools/lab/faults/history.hpp"
#include "tools/lab/faults/language/parser.hpp"
#include "tools/lab/faults/reduction.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh::faults;
using namespace std::chrono_literals;

namespace {

client_history two_acknowledged() {
  client_history clients;
  clients.submitted("a", 0, 1s);
  clients.submitted("b", 1, 1s);
  clients.submitted("never answered", 1, 1s);
  clients.acknowledged("a", 0, 2s);
  clients.acknowledged("b", 1, 3s);
  return clients;
}

const block_copy first{1, "x1", {"a"}}, second{2, "x2", {"b"}};

/// There is exactly one finding, and it contains the text.
void found_one(const std::vector<finding>& found, check failed_check, const std::string& text) {
  BOOST_REQUIRE(found.size() == 1u);
  BOOST_TEST((found[0].violated == failed_check));
  BOOST_TEST(found[0].text.find(text) != found[0].text.npos, found[0].text);
}

} // namespace

BOOST_AUTO_TEST_CASE(equal_ledgers_with_all_acknowledged_operations_pass) {
  BOOST_TEST(judge(two_acknowledged(), {{0, {first, second}}, {1, {first, second}}}).empty());
}

BOOST_AUTO_TEST_CASE(an_acknowledged_operation_that_a_ledger_lacks_is_lost) {
  found_one(judge(two_acknowledged(), {{0, {first, {2, "x2", {}}}}}), check::no_lost_ack,
            "operation b, acknowledged by n2 at 3s, is not on n1");
}

BOOST_AUTO_TEST_CASE(a_call_is_lost_if_its_own_node_lacks_it) {
  client_history clients;
  clients.submitted("a", 1, 1s, "line 9: sd calls orders.receive");
  clients.acknowledged("a", 1, 2s);
  const block_copy without{1, "x1", {}};
  BOOST_TEST(judge(clients, {{0, {without}}, {1, {first}}}).empty());
  found_one(judge(clients, {{0, {first}}, {1, {without}}}), check::no_lost_ack, "is not on n2");
}

BOOST_AUTO_TEST_CASE(balances_must_add_up_to_zero_in_each_currency) {
  const balance debt{"CNY", "hq", {-300, 1}};
  BOOST_TEST(judge_balances({0, {debt, {"CNY", "mall", {300, 1}}}, 1}, 1).empty());
  found_one(judge_balances({0, {debt, {"CNY", "mall", {299, 1}}}, 1}, 1), check::balances_zero,
            "CNY do not add up to zero");
  BOOST_TEST(judge_balances({0, {debt, {"EUR", "mall", {300, 1}}}, 1}, 1).size() == 2u);
}

BOOST_AUTO_TEST_CASE(a_transfer_that_is_lost_or_doubled_is_found_although_the_sum_is_zero) {
  const settlement_copy copy{0, {{"CNY", "hq", {-60, 0}}, {"CNY", "mall", {60, 0}}}, 2};
  found_one(judge_balances(copy, 1), check::balances_zero,
            "2 transfers, but the receipts report 1");
  found_one(judge_balances(copy, 3), check::balances_zero,
            "2 transfers, but the receipts report 3");
}

BOOST_AUTO_TEST_CASE(balances_zero_fails_if_nothing_was_settled) {
  found_one(judge_balances({0, {{"CNY", "hq", {0, 0}}}, 0}, 0), check::balances_zero,
            "nothing to check");
}

BOOST_AUTO_TEST_CASE(a_refused_operation_is_on_no_ledger) {
  auto clients = two_acknowledged();
  clients.submitted("c", 0, 4s);
  clients.refused("c", 0, 5s, "expired");
  BOOST_TEST(judge(clients, {{0, {first, second}}}).empty());
  found_one(judge(clients, {{0, {first, second, {3, "x3", {"c"}}}}}), check::no_lost_ack,
            "operation c, acknowledged by n1 at 5s as refused, has run on n1");
}

BOOST_AUTO_TEST_CASE(only_a_wrong_clock_excuses_a_refusal) {
  client_history clients;
  clients.submitted("a", 0, 1s);
  clients.refused("a", 1, 2s, "unsigned_operation");
  const auto found = judge(clients, {});
  BOOST_REQUIRE(found.size() == 1u);
  BOOST_TEST(found[0].text == "operation a was refused at n2: unsigned_operation");
}

BOOST_AUTO_TEST_CASE(an_operation_that_ran_twice_is_found) {
  found_one(judge(two_acknowledged(), {{0, {first, {2, "x2", {"b", "a"}}}}}),
            check::exactly_once, "operation a ran twice on n1, again at height 2");
}

BOOST_AUTO_TEST_CASE(different_blocks_at_one_height_are_a_divergence) {
  found_one(judge(two_acknowledged(), {{0, {first, second}}, {1, {first, {2, "y", {"b"}}}}}),
            check::no_divergence, "at height 2 n2 holds y, n1 holds x2");
}

BOOST_AUTO_TEST_CASE(a_ledger_that_ends_early_has_not_converged) {
  found_one(judge({}, {{0, {first, second}}, {1, {first}}}), check::converged,
            "n2 ends at height 1, n1 ends at height 2");
}

BOOST_AUTO_TEST_CASE(live_needs_an_operation_submitted_and_acknowledged_in_time) {
  const auto clients = two_acknowledged();
  BOOST_TEST(clients.was_live(1s, 2s));
  BOOST_TEST(!clients.was_live(1s, 1900ms));
  BOOST_TEST(!clients.was_live(1100ms, 9s));
}

BOOST_AUTO_TEST_CASE(a_failing_script_is_reduced_to_the_necessary_statements) {
  const auto whole =
      parse_script("name \"x\"\nnodes n1..n4\nload * rate 5/s\nat 1s kill n1\n"
                   "at 2s kill n2\nat 3s cut n3\nat 4s clock n4 +1h\n"
                   "at 5s start n1\nat 9s heal\nwithin 9s after heal converged\n",
                   "x");
  BOOST_REQUIRE(whole.has_value());
  const auto needs = [](const script& fault_script, const char* text) {
    for (const auto& each : fault_script.statements)
      if (each.text == text) return true;
    return false;
  };
  const auto left = reduce(*whole, [&](const script& fault_script) {
    return needs(fault_script, "at 2s kill n2") && needs(fault_script, "at 5s start n1");
  });
  BOOST_REQUIRE(left.statements.size() == 3u);
  BOOST_TEST(left.statements[0].text == "at 2s kill n2");
  BOOST_TEST(left.statements[1].text == "at 5s start n1");
  BOOST_TEST(left.expects(check::converged));
}
