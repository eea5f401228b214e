// The rows that operations name, by which an erasure finds their values.
#include "actors/contract_executor/erasure_index.hpp"

#include "tests/unit/actors/five_nodes.hpp"

#include <boost/test/unit_test.hpp>

namespace erasure_index_tests {

using namespace tallymesh;

BOOST_AUTO_TEST_SUITE(erasure_index)

BOOST_AUTO_TEST_CASE(a_store_with_an_invalid_key_names_its_table) {
  const std::string source = R"(return { contract = "shop", version = 1,
    tables = { items = { key = {"id"}, fields = { id = int64 } } } })";
  const contracts::contract_entry shop{contracts::parse(source, "shop.lua").value(), source,
                                       nullptr};
  const auto rules = contracts::contract_set::make(contracts::five_nodes(), {shop}).value();
  const value_map arguments{{"row", value_map{{"id", "no number"}}}, {"table", "items"}};

  const auto named = contract_executor::rows_named_by({{}, "shop", "store", arguments}, *rules);

  BOOST_TEST_REQUIRE(named.size() == 1u);
  BOOST_TEST(named[0].table == "shop.items");
  BOOST_TEST(!named[0].key.has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace erasure_index_tests
