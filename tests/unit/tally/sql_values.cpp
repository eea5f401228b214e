// The arithmetic and the date functions of `tally sql`, in queries that read no table.
#include "tools/cli/output.hpp"
#include "tools/sql/query.hpp"

#include <boost/test/unit_test.hpp>

namespace sql_values_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

/// The values, separated by spaces, or the error.
std::string answer_to(const std::string& selected) {
  client::connection unused(client::http_target{});
  const std::atomic<bool> is_interrupted = false;
  const auto answer = sql::run_query(unused, "select " + selected, {}, is_interrupted);
  if (!answer) return "error: " + answer.error().context;
  std::string text;
  for (const auto& row : answer->rows)
    for (const auto& each : row)
      text += " " + (sql::kind_of(each) == sql::kind::null ? "NULL" : sql::to_text(each));
  return text.substr(1);
}

void gives(const std::string& selected, const std::string& expected) {
  BOOST_TEST_INFO(selected);
  BOOST_TEST(answer_to(selected) == expected);
}

void refuses(const std::string& selected, const std::string& reason) {
  const auto answer = answer_to(selected);
  BOOST_TEST((answer.starts_with("error: ") && answer.find(reason) != answer.npos),
             selected << " gives " << answer);
}

struct in_utc {
  in_utc() { cli::set_zone("UTC"); }
};

const std::string largest(38, '9');

} // namespace

BOOST_AUTO_TEST_SUITE(sql_arithmetic)

BOOST_AUTO_TEST_CASE(sums_and_products_are_exact_or_refused) {
  gives("0.1 + 0.2, 1.50 - 2, 1.5 * -0.20, 1e3, 1.5 = 1.50", "0.3 -0.50 -0.300 1000 true");
  gives(largest + " - 1 + 1, 1e-76 < " + largest, largest + " true");
  for (const auto& each : {largest + " + 1", "-" + largest + " - " + largest, largest + " * 2"})
    refuses(each, "more than 38 digits");
  refuses("1e30 + 1e-10", "more than 38 digits");
  refuses("0.33333333333333333333 * 0.33333333333333333333", "more than 38 digits");
  refuses("1e30 + 1 / 1e10", "more than 38 digits"); // this quotient is exact
}

BOOST_AUTO_TEST_CASE(quotients_have_at_least_twenty_digits) {
  gives("7 / 2, 1.00 / 4, -2 / 3", "3.5 0.25 -0.66666666666666666667");
  gives("1e25 / 3, 1 / 3e5", "3333333333333333333333333 0.0000033333333333333333333");
  gives("5e37 / " + largest, "0.50000000000000000000");
  refuses(largest + " / 0.1", "more than 38 digits");
  refuses("1 / 0.0", "division by zero");
}

BOOST_AUTO_TEST_CASE(remainders_have_the_sign_of_the_dividend) {
  gives("-7 % 4, 7 % -4, 5.5 % 0.4, 1e37 % 0.07", "-3 3 0.3 0.06");
  refuses("1 % 0", "division by zero");
}

BOOST_AUTO_TEST_CASE(results_of_rounded_quotients_lose_only_their_last_decimals) {
  gives("(1/3) * (1/3)", "0.11111111111111111110888888888888888889");
  gives("round((1/3) * (-2/3) * (1/7) / (1/9) / 0.001, 12)", "-285.714285714286");
  gives("1e19 + 2/3", "10000000000000000000.666666666666666667");
  gives("round(x * x + 1000, 6) from (select avg(column1) x from (values (0), (0), (1)))",
        "1000.111111");
  gives("round(sum((column1 / 3) * (column1 / 7)), 10) from (values (1), (2), (100))",
        "476.4285714286");
  refuses("(1e30 / 3) * (1e30 / 3)", "more than 38 digits");
  refuses("(1e-40 / 3) * (1e-40 / 3)", "more than 38 digits");
  refuses("round(1/3, 20) * round(1/3, 20)", "more than 38 digits");
}

BOOST_AUTO_TEST_CASE(no_rounding_error_stays_behind_in_a_moving_sum) {
  const std::string sums = "sum(column1 / 3) over (rows 1 preceding) from ";
  gives(sums + "(values (1), (3), (6))",
        "0.33333333333333333333 1.33333333333333333333 3.00000000000000000000");
  refuses(sums + "(values (1e30), (1e-10), (1e-10))", "round(x, 6)");
}

BOOST_AUTO_TEST_CASE(rounding_goes_in_the_named_direction) {
  gives("round(2.5), round(-2.5), round(2.449, 1), round(150, -2), round(1, 2)",
        "3 -3 2.4 200 1.00");
  gives("floor(-1.1), ceil(-1.9), trunc(-1.99, 1), ceil(1e-76)", "-2 -1 -1.9 1");
  refuses("round(" + largest + ", -1)", "more than 38 digits");
}

BOOST_AUTO_TEST_CASE(a_cast_to_decimal_rounds_and_checks_the_size) {
  gives("cast(1.005 as decimal(10,2)), cast(' -7' as numeric(3, 2)), cast(2.5 as decimal(1))",
        "1.01 -7.00 3");
  gives("cast(null as decimal(2,1)), cast(0.994 as decimal(2,2))", "NULL 0.99");
  refuses("cast(-99.995 as decimal(4,2))", "does not fit into decimal(4, 2)");
  refuses("cast(1 as decimal(39,2))", "from 1 to 38");
  refuses("cast(1 as decimal(2,3))", "from 0 to 2");
  refuses("cast(1 as text(2))", "only decimal has a size");
}

BOOST_AUTO_TEST_CASE(aggregates_accept_all) {
  gives("sum(all column1), sum(distinct column1), count(all column1) from (values (2), (2))",
        "4 2 2");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(sql_dates, in_utc)

BOOST_AUTO_TEST_CASE(what_is_no_date_is_refused) {
  for (const std::string each :
       {"'202611'", "'2026-11'", "'2026-02-30'", "'08:30'", "''", "20261105", "x'20261105'"})
    for (const std::string function :
         {"date(", "datetime(", "time(", "strftime('%Y', ", "unixepoch(", "extract(year from "})
      refuses(function + each + ")", "");
  refuses("strftime('%Y-%m', '202611')", "the text '202611' is not a date");
  refuses("date(column1) from (values ('now'))", "is not a date");
  refuses("date '2026-11-05 08:30'", "a day that exists");
  gives("date('20261106'), date('2026/11/30')", "2026-11-06 2026-11-30");
}

BOOST_AUTO_TEST_CASE(unknown_modifiers_and_formats_are_refused) {
  for (const std::string each : {"localtime", "unixepoch", "start of week", "weekday 7", ""})
    refuses("date('2026-11-07', '" + each + "')", "is no modifier");
  for (const std::string each : {"1", "-1 fortnight", "1.5 days", "1 day 2 hours", "1e30 days"})
    refuses("date('2026-11-07', '" + each + "')", "is no interval");
  for (const std::string each : {"%y", "%s", "100%"})
    refuses("strftime('" + each + "', '2026-11-07')", "is no format");
}

BOOST_AUTO_TEST_CASE(only_null_gives_null) {
  gives("date(null), date('now', null), strftime(null, 'now'), extract(day from null), "
        "null + interval '1' day",
        "NULL NULL NULL NULL NULL");
}

BOOST_AUTO_TEST_CASE(modifiers_apply_in_order) {
  gives("date('2026-11-07', '-1 week'), date('2026-11-07', 'weekday 1')",
        "2026-10-31 2026-11-09");
  gives("date('2024-02-10', 'start of month', '+1 month', '-1 day')", "2024-02-29");
  gives("datetime('2026-11-07 08:30:00.000001', '-1.5 hours')", "2026-11-07T07:00:00.000001Z");
  gives("time('2026-11-07 08:30', 'start of year', '90 minutes')", "01:30:00");
  gives("date('now') = current_date, cast('now' as timestamp) = current_timestamp",
        "true true");
}

BOOST_AUTO_TEST_CASE(formats_and_parts_show_the_clocks_of_the_zone) {
  cli::set_zone("Asia/Shanghai");
  const std::string time = "timestamp '2026-12-31 16:04:05.678901Z'";
  gives("strftime('%F %T|%Y年%m月%d %H%M%S %f %j %w %W %%', " + time + ")",
        "2027-01-01 00:04:05|2027年01月01 000405 05.678 001 5 00 %");
  for (const auto& [part, expected] : {std::pair{"year", "2027"},
                                       {"month", "1"},
                                       {"day", "1"},
                                       {"hour", "0"},
                                       {"minute", "4"},
                                       {"second", "5.678901"}})
    gives("extract(" + std::string(part) + " from " + time + ")", expected);
}

BOOST_AUTO_TEST_CASE(months_end_at_their_last_day) {
  gives("date '2026-01-31' + interval '1' month, date('2026-01-31', '+1 month')",
        "2026-02-28 2026-02-28");
  gives("date '2024-02-29' - interval '1' year, interval '3 months' + date '2023-11-30'",
        "2023-02-28 2024-02-29");
  gives("date '1998-12-01' - interval '90' day (3)", "1998-09-02");
}

BOOST_AUTO_TEST_CASE(an_interval_is_only_added_or_subtracted) {
  for (const auto* each : {"interval '1' day", "current_date + interval '1' day * 2",
                           "interval '1' day - current_date"})
    refuses(each, "an interval can only be added");
  refuses("1 + interval '1' day", "is no date or time");
  refuses("current_date + interval 1 day", "interval '3' month");
  refuses("current_date + interval '1 day' hour", "only one unit");
}

BOOST_AUTO_TEST_CASE(hours_elapse_and_days_keep_the_clock_time) {
  cli::set_zone("America/New_York");
  gives("datetime('2026-03-07 12:00', '+24 hours'), datetime('2026-03-07 12:00', '+1 day')",
        "2026-03-08T13:00:00.000-04:00 2026-03-08T12:00:00.000-04:00");
  gives("timestamp '2026-11-01 01:30-05:00' - interval '1' hour",
        "2026-11-01T01:30:00.000-04:00");
  gives("datetime('2026-11-01 01:30-04:00', '+0 days')", "2026-11-01T01:30:00.000-04:00");
  gives("datetime('2026-03-07 02:30', '+1 day'), datetime('2026-10-31 01:30', '+1 day')",
        "2026-03-08T03:30:00.000-04:00 2026-11-01T01:30:00.000-05:00");
  gives("date '2026-03-08' + interval '8' hour", "2026-03-08T08:00:00.000-04:00");
  refuses("timestamp '2026-03-08 02:30'", "does not exist");
  refuses("timestamp '2026-11-01 01:30'", "occurs twice");
}

BOOST_AUTO_TEST_CASE(a_day_begins_at_its_first_moment) {
  cli::set_zone("America/Havana");
  gives("datetime('2026-03-08'), datetime('2026-11-01 12:00', 'start of day')",
        "2026-03-08T01:00:00.000-04:00 2026-11-01T00:00:00.000-04:00");
  gives("timestamp '2026-03-08 01:00' = date '2026-03-08'", "true");
  cli::set_zone("America/Toronto");
  gives("datetime('1919-03-31')", "1919-03-31T00:30:00.000-04:00");
}

BOOST_AUTO_TEST_CASE(results_stay_within_the_years_1_to_9999) {
  gives("date '0001-01-01' + interval '3652058' day", "9999-12-31");
  refuses("date('9999-12-31', '+1 day')", "years 1 to 9999");
  refuses("timestamp '0001-01-01 00:00' - interval '0.000001' second", "years 1 to 9999");
  cli::set_zone("Asia/Shanghai");
  gives("date('1900-01-01 16:00Z')", "1900-01-02"); // the offset was 8:05:43
  gives("strftime('%Y-%m', '9999-12-31 23:59Z')", "10000-01");
  refuses("date('9999-12-31 23:59Z')", "years 1 to 9999");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace sql_values_tests
