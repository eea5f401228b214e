// The rows that operations name, by which an erasure finds their values.
#include "actors/contract_executor/erasure_index.hpp"

#include "actors/contract_executor/execution_reader.hpp"
#include "contracts/rows/row.hpp"
#include "tests/unit/actors/five_nodes.hpp"
#include "tests/unit/storage/storage_fixture.hpp"

#include <boost/test/unit_test.hpp>

namespace erasure_index_tests {

using namespace tallymesh;

static contracts::contract_set_ptr shop_rules() {
  const std::string source = R"(return { contract = "shop", version = 1,
    tables = { items = { key = {"id"}, fields = { id = int64 } } } })";
  const contracts::contract_entry shop{contracts::parse(source, "shop.lua").value(), source,
                                       nullptr};
  return contracts::contract_set::make(contracts::five_nodes(), {shop}).value();
}

static operation transaction_storing(const std::vector<std::int64_t>& ids) {
  value_list steps;
  for (const auto id : ids)
    steps.push_back(
        make_step("shop", "store", {{"row", value_map{{"id", id}}}, {"table", "items"}}));
  return {{}, "", std::string(transaction_action), value_map{{"steps", steps}}};
}

BOOST_AUTO_TEST_SUITE(erasure_index)

BOOST_AUTO_TEST_CASE(a_store_with_an_invalid_key_names_its_table) {
  const auto rules = shop_rules();
  const value_map arguments{{"row", value_map{{"id", "no number"}}}, {"table", "items"}};

  const auto named = contract_executor::rows_named_by({{}, "shop", "store", arguments}, *rules);

  BOOST_TEST_REQUIRE(named.size() == 1u);
  BOOST_TEST(named[0].table == "shop.items");
  BOOST_TEST(!named[0].key.has_value());
}

BOOST_AUTO_TEST_CASE(a_fetched_block_keeps_no_digest_of_a_key_that_only_erased_arguments_had) {
  const auto rules = shop_rules();
  const credentials nobody{0, {}, [](bytes_view) { return signature{}; }, {}};
  const auto whole =
      seal(nobody, {1, 0, 1, {}, {transaction_storing({1, 2}), transaction_storing({2})}});
  storage::ledger_commit commit;
  commit.result = std::make_shared<execution>();
  contract_executor::add_erasure_records(commit, {whole}, *rules);
  const auto is_indexed = [&](std::int64_t id) {
    const auto key =
        contracts::key_of(*rules->find_table("shop.items"), value_list{id}).value();
    const auto subject = contract_executor::hashed_row_subject("shop.items", key);
    return std::ranges::count(commit.erasure_index_entries, subject,
                              &storage::erasure_index_entry::subject)
           > 0;
  };
  BOOST_TEST_REQUIRE(is_indexed(1));

  contract_executor::remove_erased_index_entries(
      commit, {erase_arguments(*whole, std::array{0u})}, *rules);

  BOOST_TEST(!is_indexed(1));
  BOOST_TEST(is_indexed(2));
}

BOOST_AUTO_TEST_CASE(a_result_that_a_peer_is_fetching_loses_an_erased_value) {
  namespace testing = storage::testing;
  const testing::temporary_directory home;
  const auto chain = storage::ledger::open(home / "ledger", testing::test_domain()).value();
  const std::string table = "shop.items";
  testing::ledger_script script;
  std::vector<testing::ledger_script::step> steps{{table, "ann", "secret"}};
  for (int i = 0; i < 6; ++i) // so that the result has two parts
    steps.push_back({table, std::to_string(i), std::string(200'000, 'x')});
  testing::require_ok(chain->append(std::vector{script.next(steps)}));
  contract_executor::execution_reader reader;
  const auto serves_secret = [&] {
    const auto answer = reader.read(*chain, fetch_execution{1, 0}).value();
    return as_text(answer.part).find("secret") != std::string_view::npos;
  };
  BOOST_TEST_REQUIRE(serves_secret());

  testing::require_ok(chain->append(std::vector{script.next({{table, "ann", std::nullopt}})}));
  const std::vector<storage::history_cursor> rows{
      {table, testing::ledger_script::raw("ann"), {2, 0}}};
  for (auto rest = rows; !rest.empty();)
    rest = chain->erasures.erase_histories(rest, 1).value().rest;
  chain->erasures.set_erased_through(2, rows).value();

  BOOST_TEST(!serves_secret());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace erasure_index_tests
