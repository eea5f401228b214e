// The comparison of nodes, and printed output.
#include "tests/unit/client/server.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/operations.hpp"
#include "tools/tally/comparison.hpp"

#include <boost/test/unit_test.hpp>
#include <sstream>

namespace cli_client_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

BOOST_AUTO_TEST_SUITE(comparing)

namespace {

node_digest at(const std::string& node, std::uint64_t height, const std::string& execution,
               std::uint64_t cities, const std::string& digest) {
  return {node, {}, height, execution, {{"divisions.cities", {cities, digest}}}};
}

std::string all(const node_comparison& comparison) {
  std::string out = comparison.identical  ? "identical"
                    : comparison.complete ? "different"
                                          : "not compared";
  for (const auto& each : comparison.differences)
    out += "|" + each;
  return out;
}

} // namespace

BOOST_AUTO_TEST_CASE(nodes_that_hold_the_same_are_identical) {
  BOOST_TEST(all(compare({at("a", 5, "e", 3, "d"), at("b", 5, "e", 3, "d")})) == "identical");
}

BOOST_AUTO_TEST_CASE(a_node_that_differs_from_the_majority_is_named_with_the_table) {
  BOOST_TEST(all(compare({at("a", 5, "x", 2, "y"), at("b", 5, "e", 3, "d"),
                          at("c", 5, "e", 3, "d"), at("d", 5, "e", 3, "d")}))
             == "different|a differs in divisions.cities: 2 records, digest y, others 3 "
                "records, digest d|a differs in its execution digest: x, others e");
}

BOOST_AUTO_TEST_CASE(a_different_record_is_detected_although_the_counts_are_equal) {
  BOOST_TEST(!compare({at("a", 5, "e", 3, "d"), at("b", 5, "e", 3, "D")}).identical);
}

BOOST_AUTO_TEST_CASE(a_missing_table_is_a_difference) {
  auto without = at("b", 5, "e", 3, "d");
  without.tables.clear();
  BOOST_TEST(
      all(compare({at("a", 5, "e", 3, "d"), without}))
      == "different|b differs in divisions.cities: no such table, others 3 records, digest d");
}

BOOST_AUTO_TEST_CASE(nodes_at_other_heights_or_without_an_answer_are_not_compared) {
  BOOST_TEST(all(compare({at("a", 5, "e", 3, "d"), at("b", 6, "f", 4, "g")}))
             == "not compared|b is at height 6, others at 5");
  auto silent = at("b", 5, "e", 3, "d");
  silent.failure = make_error(errc::unavailable, "gone");
  BOOST_TEST(all(compare({at("a", 5, "e", 3, "d"), silent}))
             == "not compared|b did not answer: gone");
  BOOST_TEST(all(compare({})) == "not compared");
  BOOST_TEST(all(compare({at("a", 5, "e", 3, "d")}))
             == "not compared|there is no other node to compare a with");
}

BOOST_AUTO_TEST_CASE(a_node_without_an_answer_does_not_hide_a_difference_of_the_others) {
  const auto silent = node_digest::from("c", make_error(errc::unavailable, "gone"));
  BOOST_TEST(
      all(compare({at("a", 5, "e", 3, "d"), at("b", 5, "x", 3, "d"), silent}))
      == "different|c did not answer: gone|b differs in its execution digest: x, others e");
}

BOOST_AUTO_TEST_CASE(digests_with_different_salts_are_not_compared) {
  auto a = at("a", 5, "e", 3, "d"), b = at("b", 5, "e", 3, "D");
  b.salt_digest = "other";
  BOOST_TEST(all(compare({a, b}))
             == "not compared|b has another signature of block 5; compare again after the next "
                "block, and suspect it if this stays");
  BOOST_TEST(all(compare({a, b, at("c", 5, "e", 3, "x")}))
             == "different|c differs in divisions.cities: 3 records, digest x, others 3 "
                "records, digest d");
  b.execution = "x"; // still comparable, like the number of records
  b.tables["divisions.cities"].records = 4;
  BOOST_TEST(
      all(compare({a, b}))
      == "different|b differs in divisions.cities: 4 records, others 3 records|b differs "
         "in its execution digest: x, others e");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(printing)

BOOST_AUTO_TEST_CASE(columns_are_aligned_with_chinese_text_too) {
  std::ostringstream out;
  print_table(out, {{"name"}, {"n", true}}, {{"北京", "7"}, {"a", "123"}});
  BOOST_TEST(out.str() == "name    n\n北京    7\na     123\n");
}

BOOST_AUTO_TEST_CASE(a_row_cannot_send_control_characters_to_the_terminal) {
  BOOST_TEST(printable("a\033[2Jb") == "a\uFFFD[2Jb");
  BOOST_TEST(printable("two\nlines") == "two lines");
  BOOST_TEST(printable("\xff\xc2\x9b\xe2\x80\xaeok") == "\uFFFD\uFFFD\uFFFDok");
}

BOOST_AUTO_TEST_CASE(numbers_and_durations_are_readable) {
  BOOST_TEST(grouped(0) == "0");
  BOOST_TEST(grouped(999) == "999");
  BOOST_TEST(grouped(1234567) == "1,234,567");
  BOOST_TEST(duration_text(std::chrono::milliseconds(850)) == "850 ms");
  BOOST_TEST(duration_text(std::chrono::milliseconds(12'340)) == "12.3 s");
  BOOST_TEST(duration_text(std::chrono::milliseconds(245'000)) == "4 min 5 s");
}

BOOST_AUTO_TEST_CASE(balances_on_several_pages_are_read_at_one_height) {
  const auto page = [](const std::string& balance, const std::string& rest) {
    return client::fixture::server_answer{
        200, R"({"rows":[{"key":["a"],"identity":"1-0","row":{"balance":")" + balance + "\"}}],"
                 + rest + "}"};
  };
  client::fixture::server gate([&](const client::fixture::received_request& request) {
    if (request.path.find("after=c") == std::string::npos)
      return page("5", R"("next":"c","height":7)");
    if (request.path.find("at=7") != std::string::npos)
      return page("-5", R"("next":null,"height":7)");
    return page("-6", R"("next":null,"height":8)"); // after a further transfer
  });
  client::connection node(gate.target());
  const auto accounts = list_table(node, "settlement.accounts").value();
  BOOST_TEST(accounts.size() == 2u);
  BOOST_TEST(sum_of_balances(accounts).value_or("none") == "0.0000");
}

BOOST_AUTO_TEST_CASE(balances_are_added_up_exactly) {
  const auto sum = [](const std::string& accounts) {
    const auto list = *parse_json(accounts);
    return sum_of_balances({list.as_array().begin(), list.as_array().end()}).value_or("none");
  };
  BOOST_TEST(sum("[]") == "0.0000");
  BOOST_TEST(sum(R"([{"balance":"-12.5000"},{"balance":"12.4999"},{"balance":"0.0001"}])")
             == "0.0000");
  BOOST_TEST(sum(R"([{"balance":"-12.5000"},{"balance":"12.5001"}])") == "0.0001");
  BOOST_TEST(sum(R"([{"balance":"twelve"}])") == "none");
  BOOST_TEST(sum(R"([{"balance":"900000000000000"},{"balance":"900000000000000"}])") == "none");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_client_tests
