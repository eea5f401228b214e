// A contract that is proposed for rows: it must be valid and take these rows.
#include "tools/tally/contract/contract_draft.hpp"
#include "tools/tally/contract/contract_files.hpp"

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
  auto made = draft_contract("orders", {file});
  std::filesystem::remove(file);
  BOOST_TEST_REQUIRE(made.has_value(), made.error().context);
  auto declared = check_contract(made->text, "orders.lua");
  BOOST_TEST_REQUIRE(declared.has_value(), declared.error().context);
  return {std::move(*made), std::move(*declared)};
}

} // namespace

BOOST_AUTO_TEST_CASE(types_key_and_limits_are_proposed_from_the_rows) {
  std::string csv = "state,id,amount,count,province,paid,remark,名称\n";
  for (int i = 0; i < 60; ++i)
    csv += std::string(i % 2 ? "new" : "done") + ",A-" + std::to_string(i) + ",12."
           + (i % 3 ? "5" : "25") + "," + std::to_string(i) + ",0" + std::to_string(1 + i % 9)
           + ",true," + (i == 7 ? "x" : "") + ",北京\n";
  const auto made = draft(csv);
  BOOST_TEST(made.key() == "id ");
  BOOST_TEST(made.type("state") == R"(one_of{"done", "new"})");
  BOOST_TEST(made.type("id") == "text{max=16}");
  BOOST_TEST(made.type("amount") == "decimal{scale=2}");
  BOOST_TEST(made.type("count") == "int64{}");
  BOOST_TEST(made.type("province") == "text{max=2, min=2}");
  BOOST_TEST(made.type("paid") == "bool{}");
  BOOST_TEST(made.type("remark") == "optional(text{max=16})");
  BOOST_TEST(made.type("field_8") == "text{max=16}");
  BOOST_TEST(made.asks_about("field_8: column 名称"));
  BOOST_TEST(made.asks_about("state: are these all values"));
}

BOOST_AUTO_TEST_CASE(two_fields_are_the_key_if_one_is_not_unique) {
  const auto made = draft("day,place,amount\n1,a,5\n1,b,5\n2,a,5\n");
  BOOST_TEST(made.key() == "day place ");
  BOOST_TEST(draft("a,b\n1,1\n1,1\n").asks_about("key: no one or two fields"));
}

} // namespace cli_contract_draft_tests
