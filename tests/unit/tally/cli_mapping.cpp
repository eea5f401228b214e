// Mappings: how columns of people's files become fields.
#include "tools/tables/source/column_form.hpp"
#include "tools/tables/source/notation.hpp"
#include "tools/tables/source/rows.hpp"

#include <boost/test/unit_test.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <unistd.h>

namespace cli_mapping_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

/// The first row of the file as an object, or what is wrong.
std::string mapped(const std::string& map, const std::string& csv) {
  auto parsed = mapping::parse(map, "m.toml");
  if (!parsed) return parsed.error().context;
  auto text = text::text_stream::open("f", text::bytes_of(csv), "UTF-8");
  auto table = open_table(std::move(*text), row_format::csv);
  auto rows = row_reader::open(std::move(*table), std::move(*parsed));
  if (!rows) return rows.error().context;
  const auto row = rows->next();
  return (*row)->problem.empty() ? (*row)->object : (*row)->problem;
}

std::string quoted(const std::string& value) { return R"({"x":")" + value + R"("})"; }

/// What a value is read as by a rule such as `as = "date"`.
std::string one(const std::string& rule, const std::string& value) {
  return mapped("ignore = [\"b\"]\n[fields]\nx = { from = \"a\", " + rule + " }",
                "a\tb\n" + value + "\tx\n");
}

} // namespace

BOOST_AUTO_TEST_SUITE(mappings)

BOOST_AUTO_TEST_CASE(columns_get_the_names_of_fields) {
  BOOST_TEST(
      mapped("ignore = [\"备注\"]\n[fields]\nid = \"订单号\"\nsource = { value = \"erp\" }\n",
             "订单号,备注\nA-1,x\n")
      == R"({"id":"A-1","source":"erp"})");
}

BOOST_AUTO_TEST_CASE(no_column_is_left_out_silently) {
  BOOST_TEST(mapped("[fields]\nid = \"a\"\n", "a,b\n1,2\n")
             == "m.toml: the column \"b\" is not mapped; add it to [fields], or to `ignore`");
  BOOST_TEST(mapped("[fields]\nid = \"c\"\n", "a\n1\n")
             == "m.toml: fields.id: the data has no column \"c\"");
  BOOST_TEST(mapped("[fields]\nid = \"a\"\n", "a,#why\n1,2\n") == R"({"id":"1"})");
}

BOOST_AUTO_TEST_CASE(dates_are_written_as_iso_8601) {
  const std::string date = R"(as = "date")";
  for (const auto* day : {"2026/11/5", "2026-11-05", "20261105", "2026年11月5日", "2026.11.5",
                          " 2026/11/05 0:00:00"})
    BOOST_TEST(one(date, day) == quoted("2026-11-05"));
  BOOST_TEST(one(date + R"(, order = "dmy")", "05/11/2026") == quoted("2026-11-05"));
  BOOST_TEST(one(date + R"(, order = "mdy")", "11/5/2026") == quoted("2026-11-05"));
  for (const auto* other :
       {"01/12/2026", "2026/11", "2026/11/5 8:30", "45966", "soon", "2026/11/005"})
    BOOST_TEST(one(date, other) == "column a: \"" + std::string(other) + "\" is not a date");
  const std::string time = R"(as = "datetime", zone = "+08:00")";
  BOOST_TEST(one(time, "2026/11/5 8:30") == quoted("2026-11-05T00:30:00.000Z"));
  BOOST_TEST(one(time, "2026-11-05 08:30:01.25") == quoted("2026-11-05T00:30:01.250Z"));
}

BOOST_AUTO_TEST_CASE(numbers_lose_their_thousands_separators_only) {
  const std::string number = R"(as = "number")", comma = R"(as = "number", decimal = ",")";
  BOOST_TEST(one(number, "1,234,567.50") == quoted("1234567.50"));
  BOOST_TEST(one(number, "-1234.5") == quoted("-1234.5"));
  BOOST_TEST(one(comma, "1.234,50") == quoted("1234.50"));
  BOOST_TEST(one(comma, "0,5") == quoted("0.5"));
  for (const auto* other :
       {"1,23", "0,125", "12,3456", "1.", ",5", "1,234,5", "1.10101E+17", "1 234", "-"})
    BOOST_TEST(one(number, other)
               == "column a: \"" + std::string(other) + "\" is not a number");
}

BOOST_AUTO_TEST_CASE(amounts_in_a_smaller_unit_get_their_decimals) {
  const std::string fen = R"(as = "number", unit = "0.01")";
  BOOST_TEST(one(fen, "1250") == quoted("12.50"));
  BOOST_TEST(one(fen, "-5") == quoted("-0.05"));
  BOOST_TEST(one(fen, "12.5") == "column a: \"12.5\" is not a number");
  BOOST_TEST(one(R"(as = "number", unit = "0.02")", "1").find("m.toml:3: fields.x.unit: ")
             == 0u);
}

BOOST_AUTO_TEST_CASE(values_are_translated) {
  const std::string map = "[tables]\nservice = { \"01\" = \"voice\" }\n[fields]\n"
                          "x = { from = \"a\", table = \"service\" }\n"
                          "y = { from = \"b\", values = { \"新\" = \"new\" } }\n";
  BOOST_TEST(mapped(map, "a,b\n01,新\n") == R"({"x":"voice","y":"new"})");
  BOOST_TEST(mapped(map, "a,b\n1,新\n") == "column a: \"1\" is not in the table of its values");
}

BOOST_AUTO_TEST_CASE(a_blank_cell_is_missing_unless_the_mapping_says_otherwise) {
  BOOST_TEST(one("trim = true", " ") == R"({"x":null})");
  BOOST_TEST(one(R"(blank = "empty")", "") == R"({"x":""})");
  BOOST_TEST(one("trim = true", " y  ") == quoted("y"));
  BOOST_TEST(one("trim = false", " y  ") == quoted(" y  "));
}

BOOST_AUTO_TEST_CASE(a_number_that_a_spreadsheet_has_rounded_is_refused) {
  const auto plain = mapped("[fields]\nx = \"a\"\n", "a\n1.10101E+17\n");
  BOOST_TEST(plain.find("column a: \"1.10101E+17\" was rounded by a spreadsheet") == 0u);
  BOOST_TEST(one(R"(as = "text")", "1.10101E+17") == quoted("1.10101E+17"));
  for (const auto* other : {"E+17", "1.5E17", "CE+10", "1E+", "a1E+10"})
    BOOST_TEST(!configs::is_rounded_number(other));
}

BOOST_AUTO_TEST_CASE(a_mistake_in_a_mapping_is_named_with_its_line) {
  BOOST_TEST(mapped("[fields]\nx = { from = \"a\", az = \"date\" }", "a\n1\n")
                 .find("m.toml:2: fields.x.az: unknown key")
             == 0u);
  BOOST_TEST(mapped("[fields]\nx = { from = \"a\", as = \"datetime\", zone = \"Asia/Peking\" }",
                    "a\n1\n")
                 .find("m.toml:2: fields.x.zone: ")
             == 0u);
  BOOST_TEST(mapped("[fields]\nx = { from = \"a\", table = \"t\" }", "a\n1\n")
                 .find("m.toml:2: fields.x.table: ")
             == 0u);
  BOOST_TEST(mapped("[fields]\nx = 5", "a\n1\n").find("m.toml:2: fields.x: ") == 0u);
  BOOST_TEST(mapped("ignore = []", "a\n1\n").find("m.toml:1: fields: ") == 0u);
}

/// `value` as it is written in a column that has the text `example`.
std::string written(const std::string& rule, const std::string& example,
                    const std::string& value) {
  const auto parsed = mapping::parse("[fields]\nx = { from = \"a\", " + rule + " }", "m.toml");
  column_form form(parsed->rules().front().rule);
  form.learn(example);
  const auto text = form.write(value);
  return text ? *text : text.error().context;
}

BOOST_AUTO_TEST_CASE(values_are_written_as_the_column_has_them) {
  const std::string date = R"(as = "date")", time = R"(as = "datetime", zone = "+08:00")";
  const std::string day = "2026-11-05", moment = "2026-11-05T17:30:00.000000Z";
  BOOST_TEST(written(date, "2025/1/2", day) == "2026/11/5");
  BOOST_TEST(written(date, "2025-01-02", day) == "2026-11-05");
  BOOST_TEST(written(date, "20250102", day) == "20261105");
  BOOST_TEST(written(date, "2025年1月2日", day) == "2026年11月5日");
  BOOST_TEST(written(date, "2025/1/2 0:00:00", day) == "2026/11/5 0:00:00");
  BOOST_TEST(written(date, "", day) == day);
  BOOST_TEST(written(date + R"(, order = "dmy")", "02.01.2025", day) == "05.11.2026");
  BOOST_TEST(written(date + R"(, order = "mdy")", "", day) == "11/05/2026");
  BOOST_TEST(written(time, "2025/1/2 3:04", moment) == "2026/11/6 1:30");
  BOOST_TEST(written(time, "2025/1/2 3:04", "2026-11-05T17:30:09.000000Z")
             == "2026-11-06 01:30:09.000"); // the column's form has no seconds
  BOOST_TEST(written(time, "20250102 03:04:05", moment) == "20261106 01:30:00");
  BOOST_TEST(written(R"(as = "number")", "1,234.50", "-1234567.89") == "-1,234,567.89");
  BOOST_TEST(written(R"(as = "number")", "1234.50", "1234567.89") == "1234567.89");
  BOOST_TEST(written(R"(as = "number", decimal = ",")", "1.234,5", "123.40") == "123,40");
  BOOST_TEST(written(R"(as = "number", unit = "0.01")", "", "-0.05") == "-5");
}

BOOST_AUTO_TEST_CASE(a_point_is_not_taken_for_thousands_without_a_remark) {
  contracts::field count;
  count.kind = contracts::field_kind::int64;
  count.max = 100'000;
  notation_guess guess(count, "count");
  guess.add({"count", "13.005"});
  BOOST_TEST(guess.best()->doubt.starts_with("1.200 is read as 1200"));
}

BOOST_AUTO_TEST_CASE(a_translation_is_reversed_only_without_doubt) {
  const std::string rule = R"(values = { "新" = "new", "新建" = "new", "完成" = "done" })";
  BOOST_TEST(written(rule, "", "done") == "完成");
  BOOST_TEST(written(rule, "", "new") == R"("新" and "新建" both mean "new")");
  BOOST_TEST(written(rule, "", "paid") == R"(no value of the mapping means "paid")");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(refused_rows_are_copied_with_the_reason_and_can_be_read_again) {
  const auto folder =
      std::filesystem::temp_directory_path() / ("rows" + std::to_string(::getpid()));
  std::filesystem::create_directory(folder);
  const std::string file = folder / "a.csv", again = folder / "b.csv",
                    lines = folder / "c.json";
  std::ofstream(file) << "id;name\n1;x\n2;\"a;\"\"b\"\n3;y\n";
  BOOST_TEST(write_refused({file}, {{3, "too long, or not"}}, again).has_value());
  auto rows = row_reader::open({again});
  BOOST_TEST_REQUIRE(rows.has_value());
  BOOST_TEST((**rows->next()).object == R"({"id":"2","name":"a;\"b"})");
  BOOST_TEST(!rows->next()->has_value());
  std::stringstream text;
  text << std::ifstream(again).rdbuf();
  BOOST_TEST(text.str()
             == "\xEF\xBB\xBF"
                "id,name,#line,#why\r\n2,\"a;\"\"b\",3,\"too long, or not\"\r\n");

  std::ofstream(lines) << "[{\"a\":1},\n{\"b\":\n 2}]";
  BOOST_TEST(write_refused({lines}, {{2, "why"}}, again + ".ndjson").has_value());
  rows = row_reader::open({again + ".ndjson"});
  BOOST_TEST((**rows->next()).object == R"({"b":  2})");
  std::filesystem::remove_all(folder);
}

BOOST_AUTO_TEST_CASE(a_row_with_damaged_cells_is_refused_again_in_its_copy) {
  const auto folder =
      std::filesystem::temp_directory_path() / ("cells" + std::to_string(::getpid()));
  std::filesystem::create_directory(folder);
  const std::string file = folder / "a.csv", again = folder / "b.csv";
  std::ofstream(file)
      << "id,name,city\n6,Axle,Rome\n7,Acme, Inc,Berlin\n8,Bolt\n9,\"Cog\" GmbH,Bonn\n";

  BOOST_TEST_REQUIRE(write_refused({.file = file, .keeps_footers = true},
                                   {{3, "long"}, {4, "short"}, {5, "quotes"}}, again)
                         .has_value());

  auto rows = row_reader::open({.file = again, .keeps_footers = true});
  BOOST_TEST_REQUIRE(rows.has_value());
  for (int row = 0; row < 3; ++row)
    BOOST_TEST(rows->next().value().value().problem.starts_with("column city: "));
  std::stringstream text;
  text << std::ifstream(again).rdbuf();
  BOOST_TEST(text.str().find("Inc | Berlin") != std::string::npos, text.str());
  std::filesystem::remove_all(folder);
}

} // namespace cli_mapping_tests
