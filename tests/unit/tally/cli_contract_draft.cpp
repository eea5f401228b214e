// A contract that is proposed for rows: it must be valid and take these rows.
#include "tools/common/contract/contract_files.hpp"
#include "tools/tables/contract_draft.hpp"

#include <boost/test/unit_test.hpp>
#include <filesystem>
#include <fstream>
#include <unistd.h>

namespace cli_contract_draft_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

struct drafted {
  contract_draft draft;
  contracts::contract declared;

  std::string type(const std::string& field) const {
    const auto* found = declared.tables.at(0).find_field(field);
    return found ? found->type_text() : "none";
  }
  bool asks_about(const std::string& text) const {
    return std::any_of(draft.unsure.begin(), draft.unsure.end(),
                       [&](const auto& x) { return x.starts_with(text); });
  }
  std::string key() const {
    std::string out;
    for (const auto each : declared.tables.at(0).key)
      out += declared.tables[0].fields[each].name + " ";
    return out;
  }
};

drafted draft(const std::string& csv) {
  const std::string file =
      std::filesystem::temp_directory_path() / ("draft" + std::to_string(::getpid()) + ".csv");
  std::ofstream(file) << csv;
  auto draft = draft_contract("orders", {file});
  std::filesystem::remove(file);
  BOOST_TEST_REQUIRE(draft.has_value(), draft.error().context);
  auto declared = check_contract(draft->text, "orders.lua");
  BOOST_TEST_REQUIRE(declared.has_value(), declared.error().context);
  return {std::move(*draft), std::move(*declared)};
}

} // namespace

BOOST_AUTO_TEST_CASE(types_key_and_limits_are_proposed_from_the_rows) {
  std::string csv = "state,id,amount,count,province,paid,remark,名称\n";
  for (int i = 0; i < 60; ++i)
    csv += std::string(i % 2 ? "new" : "done") + ",A-" + std::to_string(i) + ",12."
           + (i % 3 ? "5" : "25") + "," + std::to_string(i) + ",0" + std::to_string(1 + i % 9)
           + ",true," + (i == 7 ? "x" : "") + ",北京\n";
  const auto drafted = draft(csv);
  BOOST_TEST(drafted.key() == "id ");
  BOOST_TEST(drafted.type("state") == R"(one_of{"done", "new"})");
  BOOST_TEST(drafted.type("id") == "text{max=16}");
  BOOST_TEST(drafted.type("amount") == "decimal{scale=2}");
  BOOST_TEST(drafted.type("count") == "int64{}");
  BOOST_TEST(drafted.type("province") == "text{max=2, min=2}");
  BOOST_TEST(drafted.type("paid") == "bool{}");
  BOOST_TEST(drafted.type("remark") == "optional(text{max=16})");
  BOOST_TEST(drafted.type("field_8") == "text{max=16}");
  BOOST_TEST(drafted.asks_about("field_8: column 名称"));
  BOOST_TEST(drafted.asks_about("state: are these all values"));
}

BOOST_AUTO_TEST_CASE(values_that_are_too_long_for_one_of_get_a_text) {
  std::string csv = "id,reason\n";
  for (int i = 0; i < 60; ++i)
    csv += std::to_string(i) + "," + (i % 2 ? std::string(65, 'z') : "none") + "\n";
  BOOST_TEST(draft(csv).type("reason").starts_with("text{"));
}

BOOST_AUTO_TEST_CASE(numbers_and_times_get_their_types_and_a_mapping) {
  const auto drafted =
      draft("id;a;b;c;d;e;f\n"
            "1;1,200.00;1.234,5;2026/11/1;31.01.2026;2026/11/1 9:03;2026-11-01 9:03+08\n"
            "2;7;-3;2026年1月2日;01.02.2026;2026/11/2;2026-11-01T09:03:00Z\n");
  const std::string expected[][3] = {
      {"id", "int64{}", R"(id = "id")"},
      {"a", "decimal{scale=2}", R"("a", as = "number" })"},
      {"b", "decimal{scale=1}", R"("b", as = "number", decimal = "," })"},
      {"c", "date{}", R"("c", as = "date" })"},
      {"d", "date{}", R"("d", as = "date", order = "dmy" })"},
      {"e", "datetime{}", R"("e", as = "datetime", zone = ")"},
      {"f", "datetime{}", R"(f = "f")"}};
  for (const auto& [field, type, rule] : expected) {
    BOOST_TEST(drafted.type(field) == type);
    BOOST_TEST(drafted.draft.mapping.find(rule) != std::string::npos, drafted.draft.mapping);
  }
  BOOST_TEST(drafted.asks_about("e: are the times those of "));
  BOOST_TEST(mapping::parse(drafted.draft.mapping, "m.toml").has_value());
  BOOST_TEST(draft("id,amount\n1,2.50\n").draft.mapping == "");
}

BOOST_AUTO_TEST_CASE(what_the_rows_leave_open_is_asked) {
  const auto drafted = draft("id;day;amount\n1;01/02/2026;1,200\n2;03/04/2026;5\n");
  BOOST_TEST(drafted.asks_about("day: is the day or the month first?"));
  BOOST_TEST(drafted.asks_about("amount: read with a decimal point"));
  BOOST_TEST(!mapping::parse(drafted.draft.mapping, "m.toml").has_value());
  BOOST_TEST(draft("a,b\n1,2\n3\n").asks_about("rows: 1 cannot be read"));
}

BOOST_AUTO_TEST_CASE(codes_stay_texts_and_every_column_gets_a_valid_name) {
  const auto drafted = draft("a b,a_b,end,card\n+8613800,20261105,1,123456789012345678901\n"
                             "+49301,20261106,2,1\n");
  BOOST_TEST(drafted.type("a_b") == "text{max=16}");
  BOOST_TEST(drafted.type("a_b_2") == "text{max=8, min=8}");
  BOOST_TEST(drafted.type("end_") == "int64{}");
  BOOST_TEST(drafted.type("card") == "text{max=32}");
}

BOOST_AUTO_TEST_CASE(a_numbered_name_that_is_taken_gets_the_next_number) {
  const std::string stem(50, 'p');
  BOOST_TEST(draft(stem + "_2," + stem + "-2\n1,2\n").type(stem + "_3") == "int64{}");
}

BOOST_AUTO_TEST_CASE(two_fields_are_the_key_if_one_is_not_unique) {
  const auto drafted = draft("day,place,amount\n1,a,5\n1,b,5\n2,a,5\n");
  BOOST_TEST(drafted.key() == "day place ");
  BOOST_TEST(draft("a,b\n1,1\n1,1\n").asks_about("key: no one or two fields"));
}

} // namespace cli_contract_draft_tests
