// Times, numbers and floats: random values are written and read again, and a parser takes its
// whole input or nothing.
#include "tools/tables/database/drivers.hpp"
#include "tools/tables/reconcile/tolerance.hpp"
#include "tools/tables/source/cells.hpp"
#include "tools/tables/source/column_form.hpp"

#include <bit>
#include <boost/test/unit_test.hpp>
#include <cmath>
#include <ctime>
#include <random>

namespace cli_notations_tests {

using namespace tallymesh;
using namespace tallymesh::tally;
using text::cell_type;

namespace {

std::string read_as(const field_rule& rule, std::string_view written) {
  const auto value = read_value(rule, written);
  return value ? *value : "refused: " + value.error().context;
}

field_rule time_rule(const std::string& zone, day_order order = day_order::ymd) {
  return {.as = reading_as::datetime, .order = order, .zone = zone};
}

/// By the C library, which knows nothing of our code.
std::string formatted(std::time_t seconds, const char* form) {
  std::tm parts{};
  char out[64];
  return {out, std::strftime(out, sizeof out, form, ::gmtime_r(&seconds, &parts))};
}

constexpr std::time_t year_1900 = -2'208'988'800, year_2200 = 7'258'118'400;

} // namespace

BOOST_AUTO_TEST_SUITE(notations)

BOOST_AUTO_TEST_CASE(random_times_are_read_in_each_notation_and_with_each_offset) {
  const std::pair<const char*, day_order> forms[] = {
      {"%Y-%m-%dT%H:%M:%S", day_order::ymd},
      {"%Y/%-m/%-d %-H:%M:%S", day_order::ymd},
      {"%Y%m%d%H%M%S", day_order::ymd},
      {"%Y年%-m月%-d日 %-H时%-M分%-S秒", day_order::ymd},
      {"%d.%m.%Y %H:%M:%S,000", day_order::dmy},
      {"%-m/%-d/%Y %H:%M:%S.000000", day_order::mdy}};
  const std::pair<const char*, int> offsets[] = {
      {"", 480}, {"Z", 0}, {" UTC", 0}, {"-05", -300}, {"-0330", -210}, {" +05:45", 345}};
  std::mt19937_64 random(1);
  for (int i = 0; i < 20'000; ++i) {
    const auto moment = std::uniform_int_distribution(year_1900, year_2200)(random);
    const auto [form, order] = forms[random() % std::size(forms)];
    const auto [offset, minutes] = offsets[random() % std::size(offsets)];
    const auto written = formatted(moment + 60 * minutes, form) + offset;
    const auto rule = time_rule("+08:00", order);
    BOOST_TEST_REQUIRE(read_as(rule, written) == formatted(moment, "%FT%T.000Z"), written);
    for (const auto* rest : {"x", " PM", "-", ":", " 1", "+8", "年"})
      BOOST_TEST_REQUIRE(!read_value(rule, written + rest), written + rest);
  }
}

BOOST_AUTO_TEST_CASE(random_times_are_written_so_that_their_zone_reads_them_back) {
  std::mt19937_64 random(2);
  for (const auto* zone : {"Europe/Berlin", "Asia/Shanghai", "Australia/Lord_Howe", "-03:30"}) {
    column_form form(time_rule(zone, day_order::dmy));
    form.learn("02.01.2025 03:04:05");
    for (int i = 0; i < 2000; ++i) {
      const std::time_t clocks_go_back = 1'792'890'000; // in Berlin
      const auto moment = i < 100 ? clocks_go_back + 100 * (i - 50)
                                  : std::uniform_int_distribution(year_1900, year_2200)(random);
      const auto value = formatted(moment, "%FT%T.000Z");
      BOOST_TEST_REQUIRE(read_as(form.rule(), *form.write(value)) == value);
    }
  }
}

BOOST_AUTO_TEST_CASE(a_named_zone_has_summer_time_and_refuses_what_is_not_one_moment) {
  const auto berlin = time_rule("Europe/Berlin");
  BOOST_TEST(read_as(berlin, "2026-11-05 09:30") == "2026-11-05T08:30:00.000Z");
  BOOST_TEST(read_as(berlin, "2026-07-05 10:30:00.123") == "2026-07-05T08:30:00.123Z");
  BOOST_TEST(read_as(berlin, "2026-07-05 10:30:00.0001") == "2026-07-05T08:30:00.000100Z");
  BOOST_TEST(read_as(berlin, "2026-10-25 02:30+02") == "2026-10-25T00:30:00.000Z");
  BOOST_TEST(read_as(berlin, "2026-10-25 02:30").find("occurs twice") != std::string::npos);
  BOOST_TEST(read_as(berlin, "2026-03-29 02:30").find("does not exist") != std::string::npos);
  BOOST_TEST(read_as(time_rule("Asia/Shanghai"), "1990-07-01 09:00")
             == "1990-07-01T00:00:00.000Z");
  BOOST_TEST(read_as(time_rule(""), "2026-11-05 09:30").find("no time zone")
             != std::string::npos);
  for (const auto* other :
       {"2026-02-30", "2026-11-05-05:00", "2026-11-05 24:00", "2026-11-05 8", "2026-11/05",
        "2026-11-05 08:30:00.0000001", "2026-11-05 08:30:60"})
    BOOST_TEST(!read_value(berlin, other), other);
  for (const auto* other : {"", "localtime", "/etc/passwd", "Europe/../UTC", "+8", "+25:00"})
    BOOST_TEST(!configs::is_time_zone(other), other);
}

BOOST_AUTO_TEST_CASE(a_local_time_is_read_as_it_is_written_and_has_no_offset) {
  const configs::field_rule rule{.as = reading_as::local_datetime};
  BOOST_TEST(read_as(rule, "2026-03-29 02:30:00.000001") == "2026-03-29T02:30:00.000001");
  BOOST_TEST(!read_value(rule, "2026-03-29 02:30+01"));
}

BOOST_AUTO_TEST_CASE(random_numbers_are_written_and_read_back) {
  std::mt19937_64 random(3);
  for (int i = 0; i < 20'000; ++i) {
    const bool has_comma = random() % 2 == 0;
    column_form form({.as = reading_as::number,
                      .decimal_comma = has_comma,
                      .decimals = i % 3 == 0 ? 2u : 0u});
    if (i % 2 == 0) form.learn(has_comma ? "1.000" : "1,000");
    const auto value =
        tallymesh::value(decimal{static_cast<std::int64_t>(random()) >> random() % 64, 2})
            .to_text();
    const auto written = *form.write(value);
    BOOST_TEST_REQUIRE(read_as(form.rule(), written) == value);
    for (const auto* rest : {"x", "--", ".", ",", "e1", "%", " 1"})
      BOOST_TEST_REQUIRE(!read_value(form.rule(), written + rest), written + rest);
  }
}

BOOST_AUTO_TEST_CASE(a_float_keeps_its_value_and_has_no_digits_that_it_does_not_know) {
  using database::float_cell;
  BOOST_TEST(float_cell(0.1f).text == "0.1");
  BOOST_TEST(float_cell(12345678901234.56).text == "12345678901234.56");
  BOOST_TEST(float_cell(1234567.25f).text == "1234567.25");
  BOOST_TEST(float_cell(200000.01f).text == "200000.015625");
  BOOST_TEST(float_cell(123456789.f).text == "123456792");
  BOOST_TEST(float_cell(-0.0).text == "0");
  BOOST_TEST((float_cell(std::nan("")).type == cell_type::unreadable));
  std::mt19937_64 random(4);
  for (int i = 0; i < 5000; ++i) {
    const auto any = std::bit_cast<double>(random());
    if (std::isfinite(any))
      BOOST_TEST_REQUIRE(std::strtod(float_cell(any).text.c_str(), nullptr) == any);
    const auto amount =
        std::to_string(random() % 10'000'000'000'000) + ".0" + std::to_string(1 + i % 9);
    BOOST_TEST_REQUIRE(float_cell(std::stod(amount)).text == amount);
  }
}

BOOST_AUTO_TEST_CASE(the_notation_of_a_mapping_does_not_change_a_typed_cell) {
  const std::vector<configs::bound_rule> rules{
      {{.column = "a", .as = reading_as::number, .decimal_comma = true}, 0},
      {{.column = "b", .as = reading_as::date, .order = day_order::mdy}, 1},
      {{.column = "c"}, 2}};
  const text::text_row typed{
      .cells = {"1.234", "2026-11-05", "C2: no result"},
      .types = {cell_type::number, cell_type::date, cell_type::unreadable}};
  const auto copy = untyped_cells(rules, typed); // as in the file of refused rows
  for (const auto& row : {typed, text::text_row{.cells = {copy.begin(), copy.end()}}}) {
    BOOST_TEST(**read_cell(rules[0], {}, row) == "1.234");
    BOOST_TEST(**read_cell(rules[1], {}, row) == "2026-11-05");
    BOOST_TEST(!read_cell(rules[2], {}, row));
  }
}

BOOST_AUTO_TEST_CASE(a_tolerance_applies_to_any_number_of_decimals) {
  BOOST_TEST(is_within("1234.505", "1234.50", "0.01"));
  BOOST_TEST(is_within("-0.005", "0.005", "0.01"));
  BOOST_TEST(is_within("0.30000000000000004440892", "0.30", "0.000001"));
  BOOST_TEST(!is_within("1234.5100000000000000000001", "1234.50", "0.01"));
  BOOST_TEST(!is_within("-9223372036854775808", "9223372036854775807", "1"));
  BOOST_TEST(!is_within("", "0", "1"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_notations_tests
