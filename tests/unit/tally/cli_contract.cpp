// The messages of `tally contract` about contract files.
#include "contracts/execution/test_runner.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/common/contract/proposals.hpp"

#include <boost/test/unit_test.hpp>

namespace cli_contract_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

/// A contract with one table; `fields` and `rest` are lines 5 and 6.
std::string orders(const std::string& fields, const std::string& rest) {
  return "-- Orders.\nreturn {\n  contract = \"orders\", version = 1,\n  tables = { orders = "
         "{\n"
         "    fields = { id = text{max=8}, "
         + fields + " },\n    key = { \"id\" }, " + rest + " } },\n}\n";
}

std::string problem_of(const std::string& source) {
  const auto checked = check_contract(source, "orders.lua");
  return checked ? std::string() : checked.error().context;
}

contracts::contract good(const std::string& source) {
  return check_contract(source, "orders.lua").value();
}

void check_contains(const std::string& text, std::string_view part) {
  BOOST_TEST(text.find(part) != text.npos, "\"" << part << "\" is not in: " << text);
}

using lines = std::vector<std::string>;

} // namespace

BOOST_AUTO_TEST_SUITE(contract_files)

BOOST_AUTO_TEST_CASE(the_contract_template_is_valid) {
  const auto text = contract_template("parts_2").value();
  const auto parsed = check_contract(text, "parts_2.lua");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  BOOST_TEST(parsed->name == "parts_2");
  const auto tests = contracts::test_runner::make(text, "parts_2.lua").value();
  BOOST_TEST(parsed->tests.size() == 1u);
  for (const auto& each : parsed->tests)
    BOOST_TEST(tests->run(each).ok(), tests->run(each).text);
  for (const std::string bad : {"", "Orders", "2nd", "or-ders", "a\nb"})
    BOOST_TEST(contract_template(bad).has_error());
  BOOST_TEST(contract_template(std::string(65, 'a')).has_error());
}

BOOST_AUTO_TEST_CASE(a_mistake_is_shown_with_its_line) {
  const auto no_max = problem_of(orders("a = text{min=1}", ""));
  BOOST_TEST(no_max.starts_with("orders.lua:5: "), no_max);
  check_contains(no_max, "write text{max=64}");
  check_contains(no_max, "\n  5 |     fields = { id = text{max=8}, a = text{min=1} },");
}

BOOST_AUTO_TEST_CASE(a_mistake_in_a_declaration_is_shown_with_its_line) {
  const auto no_field = problem_of(orders("a = bool", "index = { {\"b\"} }"));
  BOOST_TEST(no_field.starts_with("orders.lua:6: tables.orders.index[1]: "), no_field);
  check_contains(no_field, "\n  6 |     key = { \"id\" }, index = { {\"b\"} } } },");
  const auto unknown = problem_of(orders("a = bool", "reed = { \"level1\" }"));
  BOOST_TEST(unknown.starts_with("orders.lua:4: tables.orders: "), unknown);
}

BOOST_AUTO_TEST_CASE(forbidden_globals_are_named_with_their_line) {
  const auto opened = problem_of("return io.open(\"x\")");
  BOOST_TEST(opened.starts_with("orders.lua:1:8: there is no \"io\""), opened);
  const auto global = problem_of("-- a\nlimit = 5\nreturn {}");
  BOOST_TEST(global.starts_with("orders.lua:2:1: "), global);
  check_contains(global, "local");
}

BOOST_AUTO_TEST_CASE(a_forbidden_global_in_an_action_is_shown_with_line_and_column) {
  const auto text = orders("a = int64", "");
  const auto with_action =
      text.substr(0, text.size() - 2)
      + "  actions = { go = { may = { \"anyone\" }, run = function(ctx, p)\n"
        "    local cost = 1\n"
        "    local now = cost + os.time()\n"
        "    return math.floor(now)\n  end } },\n}\n";
  const auto problem = problem_of(with_action);
  BOOST_TEST(problem.starts_with("orders.lua:9:24: there is no \"os\"; write ctx.time"),
             problem);
  check_contains(problem, "\n  9 |     local now = cost + os.time()");
  auto next = with_action;
  next.replace(next.find("os.time()"), 9, "ctx.time");
  BOOST_TEST(problem_of(next).starts_with("orders.lua:10:12: there is no \"math.floor\""),
             problem_of(next));
}

BOOST_AUTO_TEST_CASE(any_text_gets_an_error_with_a_line) {
  for (const auto& text : {std::string(), std::string("\0\n", 2), std::string("return"),
                           std::string("\xff"), std::string("return { contract = \"x\" }")})
    BOOST_TEST(problem_of(text).starts_with("orders.lua:"), problem_of(text));
}

BOOST_AUTO_TEST_CASE(a_failed_test_shows_its_line_and_the_actual_value) {
  const auto text = orders("a = int64", "store = {\"anyone\"}");
  const auto with_tests =
      text.substr(0, text.size() - 2)
      + "  tests = {\n"
        "    [\"finds\"] = function(t)\n"
        "      t.store(\"orders\", { id = \"x\", a = 1 })\n"
        "      t.equal(t.get(\"orders\", \"x\").a, 2)\n"
        "    end,\n"
        "    [\"keeps nothing of another test\"] = function(t)\n"
        "      t.equal(t.get(\"orders\", \"x\"), nil)\n"
        "    end,\n"
        "    [\"is refused\"] = function(t)\n"
        "      t.refused(\"missing_field\", \"store\", { table = \"orders\", row = "
        "{ id = \"x\" } })\n"
        "      t.as(\"clerk@coop\", \"level2\")\n"
        "      t.store(\"orders\", { id = \"y\" })\n"
        "    end,\n  },\n}\n";
  const auto tests = contracts::test_runner::make(with_tests, "orders.lua").value();
  const auto failed = tests->run("finds");
  BOOST_TEST(!failed.ok());
  BOOST_TEST(failed.text.starts_with("orders.lua:10: "), failed.text);
  check_contains(failed.text, "expected 2, got 1");
  BOOST_TEST(tests->run("keeps nothing of another test").ok());
  const auto refused = tests->run("is refused");
  BOOST_TEST(refused.text.starts_with("orders.lua:18: "), refused.text);
  check_contains(refused.text, "missing_field");
}

BOOST_AUTO_TEST_CASE(differences_are_described_in_words) {
  const auto before = good(orders("a = text{max=4}, b = bool", "read = { \"level1\" }"));
  const auto after = good(orders("a = text{max=9}, c = optional(int64)",
                                 "read = { \"anyone\" }, unique = { {\"a\"} }"));
  const lines expected = {"table orders.orders: field b removed",
                          "table orders.orders: field a: text{max=4} -> text{max=9}",
                          "table orders.orders: field c added: optional(int64{})",
                          "table orders.orders: index {a} added",
                          "table orders.orders: read: level1 -> anyone",
                          "table orders.orders: unique {a} added"};
  BOOST_TEST(differences_between(before, after) == expected, boost::test_tools::per_element());
  BOOST_TEST(differences_between(after, after) == lines(), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(differences_include_what_only_databases_use) {
  const auto before = good(orders("a = int64, b = text{max=8}", "sql = { serial = \"a\" }"));
  const auto after = good(orders(
      "a = int64, b = text{max=8}",
      "sql = { cleaned = true, references = { { fields = {\"b\"}, table = \"orders\" } } }"));
  const lines expected = {"table orders.orders: serial field a removed",
                          "table orders.orders: cleaned added",
                          "table orders.orders: foreign key {b} -> orders.orders added"};
  BOOST_TEST(differences_between(before, after) == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(two_texts_are_compared_like_diff_does) {
  const auto shown = text_difference("a\nb\n", "old", "a\n\x1b[31mc\n", "new");
  check_contains(shown, "--- old\n+++ new\n");
  check_contains(shown, "\n-b\n");
  BOOST_TEST(shown.find('\x1b') == shown.npos);
  BOOST_TEST(text_difference("a\n", "old", "a\n", "new") == "");
}

BOOST_AUTO_TEST_CASE(a_version_number_never_selects_the_digest_of_another_version) {
  const std::vector<boost::json::value> versions{
      boost::json::parse(R"({"version": 1, "digest": "0b0000000000"})"),
      boost::json::parse(R"({"version": 2, "digest": "1f0000000000"})"),
      boost::json::parse(R"({"version": 3, "digest": "1fa000000000"})"),
      boost::json::parse(R"({"version": 4, "digest": "712345678900"})")};
  const auto selected = [&](const std::string& version) {
    const auto found = select_version(versions, "orders", version);
    return found ? *found : std::string("none");
  };
  BOOST_TEST(selected("1") == "0b0000000000");
  BOOST_TEST(selected("1fa") == "1fa000000000");
  BOOST_TEST(selected("71234567") == "712345678900");
  for (const auto* unclear : {"7", "1f", ""})
    BOOST_TEST(selected(unclear) == "none");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_contract_tests
