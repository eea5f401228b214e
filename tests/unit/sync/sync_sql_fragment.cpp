// What can become part of a statement, and how.
#include "tools/sync/dialects/dialect.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_sql_fragment_tests {

using namespace tallymesh::tally;
using namespace tallymesh::tally::sync;
using database::cell_type;

template <class Text>
concept is_appended = requires(sql_fragment sql, Text text) {
  sql += text;
};
template <class Text>
concept is_executed = requires(database::session& session, Text text) {
  session.execute(text);
};
template <class Text>
constexpr bool is_taken_as_sql =
    std::disjunction_v<std::is_constructible<sql_fragment, Text>,
                       std::is_constructible<sql_argument, std::string_view, Text>,
                       std::is_invocable<std::plus<>, sql_fragment, Text>,
                       std::is_invocable<std::plus<>, Text, sql_fragment>,
                       std::bool_constant<is_appended<Text> || is_executed<Text>>>;

static_assert(is_taken_as_sql<decltype("a literal")>);
static_assert(!is_taken_as_sql<std::string> && !is_taken_as_sql<const std::string&>);
static_assert(!is_taken_as_sql<std::string_view>);
static_assert(!is_taken_as_sql<const char*> && !is_taken_as_sql<char (&)[8]>);
static_assert(!std::is_convertible_v<sql_fragment, std::string>);
static_assert(
    std::is_same_v<decltype(join(std::vector<std::string>(), std::identity())), std::string>);

/// With each bound value in angle brackets.
std::string shown(const sql_fragment& sql) {
  const auto in_brackets = [](database::parameter value) {
    return "<" + trusted_sql(value.content) + ">";
  };
  return sql.with_placeholders(in_brackets).text();
}

BOOST_AUTO_TEST_CASE(a_name_or_a_literal_cannot_end_its_quotes) {
  BOOST_TEST(identifier("a\"; --").text() == "\"a\"\"; --\"");
  BOOST_TEST(database::backtick_identifier("a`b").text() == "`a``b`");
  BOOST_TEST(bare_identifier("tally_1").text() == "tally_1");
  BOOST_TEST(bare_identifier("tally_1; drop").text() == "\"tally_1; drop\"");
  BOOST_TEST(text_literal("it's").text() == "'it''s'");
  BOOST_TEST(postgresql_dialect({"public"}, "erp")->quoted("\\'").text() == "E'\\\\'''");
}

BOOST_AUTO_TEST_CASE(values_keep_their_places_and_contents) {
  const std::string like_a_value("\0t1:x", 5);
  const auto sql = "a = " + database::bound_text(like_a_value) + " or "
                   + ("b = " + database::bound_bytes(""));
  std::vector<std::pair<std::string, bool>> values;
  const auto sent = sql.with_placeholders([&](database::parameter value) {
    values.emplace_back(value.content, value.is_bytes);
    return "$" + sql_number(values.size());
  });
  BOOST_TEST(sent.text() == "a = $1 or b = $2");
  BOOST_TEST((values == decltype(values){{like_a_value, false}, {"", true}}));
  BOOST_TEST(sql.beginning() == "a = ");
  BOOST_TEST(!(trusted_sql(like_a_value) + identifier(like_a_value)).has_values());
}

BOOST_AUTO_TEST_CASE(only_a_number_is_written_without_quotes) {
  const auto sql = sqlite_dialect();
  for (const std::string number : {"0", "-12.50", "1.0e+20", "-9e999"})
    BOOST_TEST(shown(sql->parameter({cell_type::number, number})) == number);
  for (const std::string other : {"", "1 or true", "1--", "1-1", "e", "nan"})
    BOOST_TEST(shown(sql->parameter({cell_type::number, other})) == "<" + other + ">");
}

BOOST_AUTO_TEST_CASE(a_label_cannot_end_its_comment) {
  const local_column column{.name = "a", .type = "text", .comment = "*/, b"};
  BOOST_TEST(sqlite_dialect()->definition(column).text() == "\"a\" text /* ?/, b */");
}

BOOST_AUTO_TEST_CASE(many_rows_are_split_into_whole_statements) {
  const std::string large(200'000, 'x');
  const std::vector<cell_row> rows(3, {number_cell(1), text_or_null(large)});
  const auto all = sqlite_dialect()->inserts("t", rows, " end");
  const auto row = "(1, <" + large + ">)";
  BOOST_TEST_REQUIRE(all.size() == 2u);
  BOOST_TEST((shown(all[0]) == "insert into t values " + row + "," + row + " end"));
  BOOST_TEST((shown(all[1]) == "insert into t values " + row + " end"));
}

} // namespace sync_sql_fragment_tests
