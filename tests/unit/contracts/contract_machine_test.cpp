// The executor: the effects of operations, and identical results on every node.
#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/rows/memory_source.hpp"
#include "contracts/rows/row.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/results/action_result.hpp"
#include "tests/unit/contracts/print_outcome.hpp"

#include <boost/test/unit_test.hpp>
#include <random>
#include <set>

namespace contract_machine_tests {

using namespace tallymesh;
using namespace tallymesh::contract_executor;

namespace {

constexpr char stock_source[] = R"(return { contract = "stock", version = 1, tables = {
  items  = { key = {"id"}, fields = { id = text{max=200}, count = int64{min=0}, note = optional(text{max=20}) },
             index = { {"count"} }, read = {"anyone"}, store = {"level1", "importer@coop"}, delete = {"hq"} },
  sealed = { key = {"id"}, fields = { id = text{max=8} } },
  long   = { key = {"id"}, fields = { id = text{max=8}, text = optional(text{max=262144}), count = optional(int64{}) },
             store = {"hq"} } } })";
constexpr char notary_source[] =
    R"(return { contract = "notary", version = 1, signed = true, tables = {
  deeds = { key = {"id"}, fields = { id = text{max=8} }, store = {"anyone"} } } })";

// Both contracts store a deed for any caller.
constexpr char errand_source[] =
    R"(return { contract = "errand", version = 1, tables = { t = { key = {"id"}, fields = { id = int64 } } }, actions = {
  go = { may = {"anyone"}, params = {}, run = function(ctx)
    ctx.call("notary", "store", { table = "deeds", row = { id = "errand" } }) end } } })";
constexpr char office_source[] =
    R"(return { contract = "office", version = 1, signed = true, tables = { t = { key = {"id"}, fields = { id = int64 } } }, actions = {
  go = { may = {"anyone"}, params = {}, run = function(ctx)
    ctx.call("notary", "store", { table = "deeds", row = { id = "office" } }) end } } })";

constexpr node_index hq = 0, coop = 1;
constexpr std::int64_t now_ms = 1'000'000;

contracts::contract_entry contract_from(const char* source) {
  auto parsed = contracts::parse(source, "test.lua");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  return {std::move(*parsed), source, nullptr};
}

const signing_key& clerk_key() {
  static const auto key = signing_key::from_seed({1, 2, 3});
  return key;
}

genesis_facts facts() {
  genesis_facts x;
  x.chain.raw[0] = 7;
  x.mesh.parties = {{"hq", contracts::tier::level1}, {"coop", contracts::tier::level2}};
  contracts::account clerk;
  clerk.key = clerk_key().public_part();
  clerk.is_admin = true;
  x.mesh.put_account(hq, "clerk", clerk);
  x.mesh.put_account(coop, "importer", {.granted = contracts::scope_set::all()});
  x.mesh.put_account(coop, "reader", {.granted = contracts::scope_set::all()});
  x.contracts = {contract_from(stock_source), contract_from(notary_source),
                 contract_from(errand_source), contract_from(office_source)};
  return x;
}

/// A ledger in memory: takes executions in and serves the next block.
struct ledger {
  contracts::memory_source stored;
  contracts::overlay newer;
  std::set<std::pair<account_id, operation_id>> ids;
  contracts::engine runs;
  contracts::contract_set_ptr rules;

  tables on() {
    return {newer, stored,
            [this](const account_id& author, const operation_id& id) {
              return ids.contains({author, id});
            },
            runs, rules};
  }
  void apply(const executed_block& block_outcome) {
    rules = block_outcome.rules;
    stored.apply(block_outcome.result.height, block_outcome.result.changes,
                 block_outcome.indexes);
    newer.stored(block_outcome.result.height);
    for (const auto& each : block_outcome.result.receipts)
      ids.emplace(each.author, each.id);
  }
};

operation_id id_of(std::uint32_t number) {
  operation_id id;
  for (int i = 0; i < 4; ++i)
    id.raw[static_cast<std::size_t>(i)] = static_cast<std::uint8_t>(number >> 8 * i);
  return id;
}

operation make(std::uint32_t id, std::string action, std::string author, value_map arguments) {
  return {id_of(id), "stock", std::move(action), std::move(arguments), std::move(author),
          now_ms,    {}};
}
value_map item(const std::string& id, std::int64_t count) {
  value_map row;
  put(row, "id", id);
  put(row, "count", count);
  return row;
}
operation store(std::uint32_t id, value_map row, std::string author = "clerk",
                const char* table = "items") {
  value_map arguments;
  put(arguments, "table", table);
  put(arguments, "row", std::move(row));
  return make(id, "store", std::move(author), std::move(arguments));
}
operation remove(std::uint32_t id, const std::string& key, std::string author = "clerk") {
  value_map arguments;
  put(arguments, "table", "items");
  put(arguments, "key", value_list{key});
  return make(id, "delete", std::move(author), std::move(arguments));
}

struct fixture {
  machine rules = *machine::make(facts());
  ledger state;
  block_height height = 0;
  digest previous;
  std::vector<index_change> last_indexes; ///< of the last block

  fixture() { state.rules = rules.base(); }

  static batch_ptr lane_batch(node_index lane, std::vector<operation> operations,
                              std::uint64_t seq = 1) {
    sealed_batch x;
    x.content.lane = lane;
    x.content.seq = seq;
    x.content.operations = std::move(operations);
    return std::make_shared<const sealed_batch>(std::move(x));
  }
  execution run(const std::vector<batch_ptr>& batches) {
    sealed_block block;
    block.content.height = ++height;
    block.content.time_ms = now_ms;
    block.id.raw[0] = static_cast<std::uint8_t>(height);
    auto executed = rules.execute(block, batches, previous, state.on());
    state.apply(executed);
    previous = execution_digest(executed.result);
    last_indexes = std::move(executed.indexes);
    return std::move(executed.result);
  }
  execution run(std::vector<operation> operations, node_index lane = hq) {
    return run(std::vector{lane_batch(lane, std::move(operations))});
  }
  /// The outcome of one operation, in a block of its own.
  std::pair<outcome, std::string> outcome_of(operation operation, node_index lane = hq) {
    const auto execution = run({std::move(operation)}, lane);
    BOOST_TEST_REQUIRE(execution.receipts.size() == 1u);
    BOOST_TEST(execution.changes.size()
               == (execution.receipts[0].result == outcome::done ? 1u : 0u));
    return {execution.receipts[0].result, execution.receipts[0].detail};
  }
};

#define CHECK_OUTCOME(given, why, about)                                                       \
  do {                                                                                         \
    const auto got = given;                                                                    \
    BOOST_TEST(got.first == (why));                                                            \
    BOOST_TEST(got.second == (about));                                                         \
  } while (false)

} // namespace

BOOST_FIXTURE_TEST_SUITE(contract_executor_machine, fixture)

BOOST_AUTO_TEST_CASE(a_stored_row_gives_a_change_and_a_receipt_with_its_position) {
  const auto execution = run({lane_batch(hq, {store(1, item("a", 5))}, 7),
                              lane_batch(coop, {store(2, item("b", 6), "importer")}, 9)});
  BOOST_TEST(execution.height == 1u);
  BOOST_TEST(execution.time_ms == now_ms);
  BOOST_TEST_REQUIRE(execution.receipts.size() == 2u);
  BOOST_TEST_REQUIRE(execution.changes.size() == 2u);
  const auto& second = execution.receipts[1];
  BOOST_TEST((second.id == id_of(2)));
  BOOST_TEST(second.height == 1u);
  BOOST_TEST(second.position == 1u);
  BOOST_TEST(second.lane == coop);
  BOOST_TEST(second.seq == 9u);
  BOOST_TEST(second.changes == 1u);
  BOOST_TEST(execution.changes[1].table == "stock.items");
  BOOST_TEST(execution.changes[1].position == 1u);
  BOOST_TEST(!execution.changes[1].before.has_value());
  BOOST_TEST((contracts::stored_row(*execution.changes[1].after) == item("b", 6)));
  BOOST_TEST(
      (execution.changes[1].key
       == *contracts::key_of(*rules.base()->find_table("stock.items"), value_list{"b"})));
}

BOOST_AUTO_TEST_CASE(an_invalid_operation_is_explained_and_changes_nothing) {
  auto wrong = store(1, item("a", 1));
  wrong.contract = "shares";
  CHECK_OUTCOME(outcome_of(wrong), outcome::unknown_contract, "shares");
  CHECK_OUTCOME(outcome_of(make(2, "accept", "clerk", {})), outcome::unknown_action, "accept");
  CHECK_OUTCOME(outcome_of(store(3, item("a", 1), "clerk", "goods")), outcome::unknown_table,
                "goods");
  CHECK_OUTCOME(outcome_of(make(4, "store", "clerk", {})), outcome::malformed_arguments, "");
  CHECK_OUTCOME(outcome_of(make(5, "store", "clerk", {{"row", "x"}, {"table", "items"}})),
                outcome::malformed_arguments, "row");
  CHECK_OUTCOME(
      outcome_of(make(6, "store", "clerk", {{"row", value_map{}}, {"table", std::int64_t{1}}})),
      outcome::malformed_arguments, "table");
  CHECK_OUTCOME(
      outcome_of(make(7, "store", "clerk", {{"table", "items"}, {"row", value_map{}}})),
      outcome::malformed_arguments, "");
  CHECK_OUTCOME(
      outcome_of(make(8, "delete", "clerk", {{"key", value_list{}}, {"table", "items"}})),
      outcome::malformed_arguments, "key");
  CHECK_OUTCOME(outcome_of(make(9, "store", "clerk",
                                {{"row", value_map{}}, {"table", "items"}, {"zeal", true}})),
                outcome::malformed_arguments, "");
  CHECK_OUTCOME(outcome_of(store(10, item("a", -1))), outcome::out_of_range, "count");
  CHECK_OUTCOME(outcome_of(store(11, {{"id", "a"}})), outcome::missing_field, "count");
  CHECK_OUTCOME(outcome_of(remove(12, "a")), outcome::not_found, "items");
  CHECK_OUTCOME(outcome_of(store(13, item(std::string(200, '\1'), 1))), outcome::key_too_long,
                "items");
  BOOST_TEST(state.stored.tables().empty());
}

BOOST_AUTO_TEST_CASE(storing_and_deleting_need_the_right) {
  CHECK_OUTCOME(outcome_of(store(1, item("a", 1), "importer"), coop), outcome::done, "");
  CHECK_OUTCOME(outcome_of(store(2, item("b", 1), "reader"), coop), outcome::forbidden,
                "items");
  CHECK_OUTCOME(outcome_of(remove(3, "a", "importer"), coop), outcome::forbidden, "items");
  CHECK_OUTCOME(outcome_of(store(4, {{"id", "x"}}, "clerk", "sealed")), outcome::forbidden,
                "sealed");
  CHECK_OUTCOME(outcome_of(remove(5, "a")), outcome::done, "");
}

BOOST_AUTO_TEST_CASE(a_node_can_submit_operations_only_for_its_own_accounts) {
  CHECK_OUTCOME(outcome_of(store(1, item("a", 1), "clerk"), coop), outcome::unknown_account,
                "clerk");
  CHECK_OUTCOME(outcome_of(store(2, item("a", 1), "nobody")), outcome::unknown_account,
                "nobody");
  CHECK_OUTCOME(outcome_of(store(3, item("a", 1), "clerk"), 99), outcome::unknown_account,
                "clerk");
}

BOOST_AUTO_TEST_CASE(an_operation_ordered_after_its_last_valid_time_is_expired) {
  auto late = store(1, item("a", 1));
  late.valid_until_ms = now_ms - 1;
  CHECK_OUTCOME(outcome_of(late), outcome::expired, "");
  auto in_time = store(2, item("a", 1));
  in_time.valid_until_ms = now_ms;
  CHECK_OUTCOME(outcome_of(in_time), outcome::done, "");
}

BOOST_AUTO_TEST_CASE(an_id_is_executed_once_even_if_the_operation_failed) {
  const auto first = run({store(1, item("a", 1)), store(1, item("a", 2)), remove(2, "zzz"),
                          store(3, item("c", 1))});
  BOOST_TEST_REQUIRE(first.receipts.size() == 3u);
  BOOST_TEST(first.receipts[1].position == 2u); // the repeated operation is counted
  BOOST_TEST(first.receipts[2].position == 3u);
  BOOST_TEST(first.changes.size() == 2u);
  const auto second = run({store(1, item("a", 3)), remove(2, "a")});
  BOOST_TEST(second.receipts.empty());
  BOOST_TEST(second.changes.empty());
}

BOOST_AUTO_TEST_CASE(a_node_cannot_use_up_the_ids_of_another_nodes_clients) {
  const auto execution = run({lane_batch(coop, {store(1, item("stolen", 1), "reader")}),
                              lane_batch(hq, {store(1, item("a", 5))})});
  BOOST_TEST_REQUIRE(execution.receipts.size() == 2u);
  BOOST_TEST(execution.receipts[1].ok());
  BOOST_TEST(run({store(1, item("a", 6))}).receipts.empty());
}

BOOST_AUTO_TEST_CASE(rows_and_blocks_over_a_limit_are_refused) {
  const auto row = [](std::size_t length) {
    value_map x;
    put(x, "id", "a");
    put(x, "text", std::string(length, 'x'));
    return x;
  };
  BOOST_TEST((outcome_of(store(1, row(limits::max_row_bytes), "clerk", "long")).first
              == outcome::too_large));
  BOOST_TEST((outcome_of(store(2, row(250'000), "clerk", "long")).first == outcome::done));
  // Short operations that change the long row. Each change contains the row twice.
  std::vector<operation> many;
  for (std::uint32_t i = 0; i < 200; ++i) {
    value_map touch;
    put(touch, "id", "a");
    put(touch, "count", std::int64_t{i});
    many.push_back(store(100 + i, std::move(touch), "clerk", "long"));
  }
  const auto execution = run(std::move(many));
  BOOST_TEST(execution.receipts.size() == 200u);
  BOOST_TEST((execution.receipts.front().result == outcome::done));
  BOOST_TEST((execution.receipts.back().result == outcome::block_full));
  BOOST_TEST(encode(execution).size() < limits::max_block_change_bytes + 1'000'000);
}

BOOST_AUTO_TEST_CASE(operations_of_a_block_see_each_other_and_link_their_changes) {
  run({store(1, item("a", 1))});
  auto noted = item("a", 3);
  put(noted, "note", "n");
  const auto execution =
      run({store(2, item("a", 2)), store(3, {{"id", "a"}, {"note", "n"}}),
           store(4, item("a", 3)), remove(5, "a"), remove(6, "a"), store(7, item("a", 9))});
  BOOST_TEST_REQUIRE(execution.changes.size() == 5u);
  BOOST_TEST((execution.changes[0].previous == change_place{1, 0}));
  for (std::uint32_t i = 1; i < 5; ++i) {
    BOOST_TEST((execution.changes[i].previous == change_place{2, i - 1}));
    BOOST_TEST((execution.changes[i].before == execution.changes[i - 1].after));
  }
  BOOST_TEST(
      (contracts::stored_row(*execution.changes[2].after) == noted)); // merged, not replaced
  BOOST_TEST(!execution.changes[3].after.has_value());
  BOOST_TEST(execution.receipts[4].result == outcome::not_found);
  BOOST_TEST((contracts::stored_row(*execution.changes[4].after) == item("a", 9)));
  BOOST_TEST(execution.receipts[4].changes == 0u);
  const auto later = run({store(8, item("a", 10))});
  BOOST_TEST((later.changes[0].previous == change_place{2, 4}));
}

BOOST_AUTO_TEST_CASE(the_history_continues_when_a_deleted_row_is_stored_again) {
  run({store(1, item("a", 1))});
  run({remove(2, "a")});
  const auto execution = run({store(3, item("a", 1))});
  BOOST_TEST((execution.changes[0].previous == change_place{2, 0}));
  BOOST_TEST(!execution.changes[0].before.has_value());
}

BOOST_AUTO_TEST_CASE(each_change_names_the_one_that_created_its_row) {
  run({store(1, item("a", 1))});
  auto execution = run({store(2, item("a", 2)), remove(3, "a"), store(4, item("a", 3))});
  BOOST_TEST_REQUIRE(execution.changes.size() == 3u);
  BOOST_TEST((execution.changes[0].created == change_place{1, 0}));
  BOOST_TEST((execution.changes[1].created == change_place{1, 0}));
  BOOST_TEST((execution.changes[2].created == change_place{2, 2}));
  execution = run({store(5, item("a", 4)), remove(6, "a")});
  BOOST_TEST((execution.changes[0].created == change_place{2, 2}));
  BOOST_TEST((execution.changes[1].created == change_place{2, 2}));
}

BOOST_AUTO_TEST_CASE(storing_an_unchanged_row_writes_nothing) {
  run({store(1, item("a", 1))});
  const auto execution = run({store(2, item("a", 1)), store(3, {{"id", "a"}})});
  BOOST_TEST(execution.changes.empty());
  for (const auto& each : execution.receipts) {
    BOOST_TEST(each.result == outcome::no_change);
    BOOST_TEST(each.ok());
    BOOST_TEST(each.changes == 0u);
  }
}

BOOST_AUTO_TEST_CASE(a_contract_can_require_the_signature_of_the_author) {
  const auto deed = [&](std::uint32_t id, std::string author) {
    auto x = store(id, {{"id", "d" + std::to_string(id)}}, std::move(author), "deeds");
    x.contract = "notary";
    return x;
  };
  const auto sign = [&](operation& authored_operation, const digest& chain) {
    authored_operation.author_signature =
        clerk_key().sign(author_signing_digest(chain, hq, authored_operation).raw);
  };
  CHECK_OUTCOME(outcome_of(deed(1, "clerk")), outcome::unsigned_operation, "clerk");
  auto good = deed(2, "clerk");
  sign(good, facts().chain);
  CHECK_OUTCOME(outcome_of(good), outcome::done, "");
  auto altered = deed(3, "clerk");
  sign(altered, facts().chain);
  altered.valid_until_ms += 1;
  CHECK_OUTCOME(outcome_of(altered), outcome::unsigned_operation, "clerk");
  auto elsewhere = deed(4, "clerk");
  sign(elsewhere, digest{});
  CHECK_OUTCOME(outcome_of(elsewhere), outcome::unsigned_operation, "clerk");
  auto keyless = deed(5, "importer");
  sign(keyless, facts().chain);
  CHECK_OUTCOME(outcome_of(keyless, coop), outcome::unsigned_operation, "importer");
}

BOOST_AUTO_TEST_CASE(a_calling_contract_does_not_replace_the_signature_of_the_author) {
  const auto go = [](std::uint32_t id, const char* contract) {
    auto x = make(id, "go", "clerk", {});
    x.contract = contract;
    x.author_signature = clerk_key().sign(author_signing_digest(facts().chain, hq, x).raw);
    return x;
  };
  CHECK_OUTCOME(outcome_of(go(1, "errand")), outcome::unsigned_operation, "notary");
  CHECK_OUTCOME(outcome_of(go(2, "office")), outcome::done, "");
}

BOOST_AUTO_TEST_CASE(the_same_blocks_give_the_same_bytes_on_every_node) {
  std::mt19937 random(3);
  std::vector<std::vector<batch_ptr>> blocks;
  for (int b = 0; b < 20; ++b) {
    std::vector<batch_ptr> batches;
    for (const node_index lane : {hq, coop}) {
      std::vector<operation> operations;
      for (int i = 0; i < 50; ++i) {
        const auto author = lane == hq ? "clerk" : random() % 4 ? "importer" : "reader";
        const auto key = "k" + std::to_string(random() % 40);
        const auto id = static_cast<std::uint32_t>(random() % 1500);
        if (random() % 5 == 0)
          operations.push_back(remove(id, key, author));
        else
          operations.push_back(
              store(id, item(key, static_cast<std::int64_t>(random() % 5) - 1), author));
      }
      batches.push_back(lane_batch(lane, std::move(operations)));
    }
    blocks.push_back(std::move(batches));
  }
  fixture other;
  std::set<outcome> seen;
  std::size_t repeated = 0;
  for (const auto& batches : blocks) {
    const auto mine = run(batches), theirs = other.run(batches);
    BOOST_TEST((encode(mine) == encode(theirs)));
    for (const auto& each : mine.receipts)
      seen.insert(each.result);
    repeated += 100 - mine.receipts.size();
  }
  BOOST_TEST(previous.hex() == other.previous.hex());
  BOOST_TEST(repeated > 0u);
  for (const auto expected : {outcome::done, outcome::not_found, outcome::forbidden,
                              outcome::out_of_range, outcome::no_change})
    BOOST_TEST(seen.contains(expected), to_string(expected));
  // A fixed digest, which detects compilers and libraries that sort or encode differently.
  BOOST_TEST(previous.hex()
             == "091dd78588286b2e1695ef37ce5ee05a06888ab64b099a1f2228770327fc5e1a");
}

/// The digests that remain of the last block after an erasure. Only the first operation, which
/// stores the row, has a salt.
static std::vector<digest> digests_after(std::uint8_t salt, const operation& later) {
  auto with_reader = facts();
  with_reader.contracts.push_back(contract_from(R"(return { contract = "desk", version = 1,
    tables = { copies = { key = {"id"}, fields = { id = int64, count = int64 } } },
    actions = { copy = { may = {"anyone"}, params = {}, run = function(ctx)
      local count = ctx.get("stock.items", "a").count
      ctx.store("copies", { id = 1, count = count })
      ctx.emit("copied", { count = count })
      return count
    end } } })"));
  fixture node;
  node.rules = *machine::make(with_reader);
  node.state.rules = node.rules.base();
  auto first = store(1, item("a", 7));
  first.salt[0] = salt;
  const auto stored = node.run({first});
  auto executed = node.run({later});
  auto& result = executed.receipts.at(0);
  BOOST_TEST_REQUIRE(result.result == outcome::done, result.detail);
  std::vector remaining{stored.receipts.at(0).request, row_digest(*stored.changes.at(0).after),
                        row_digest(*executed.changes.at(0).after)};
  if (conceal_result(result.events)) {
    remaining.push_back(events_digest({result.events.front()}));
    remaining.push_back(events_digest({result.events.back()}));
  }
  return remaining;
}

BOOST_AUTO_TEST_CASE(no_digest_of_a_value_can_be_computed_without_the_salt_that_came_with_it) {
  auto copy = make(2, "copy", "clerk", {});
  copy.contract = "desk";
  const auto update = store(2, {{"id", "a"}, {"note", "public"}});
  for (const auto& later : {copy, update}) {
    const auto real = digests_after(1, later), guessed = digests_after(2, later);
    BOOST_TEST((real == digests_after(1, later)));
    for (std::size_t i = 0; i < real.size(); ++i)
      BOOST_TEST((real[i] != guessed[i]), later.action << ": digest " << i);
  }
}

BOOST_AUTO_TEST_CASE(index_entries_follow_the_rows_through_a_block) {
  std::set<std::pair<bytes, bytes>> entries;
  std::mt19937 random(5);
  std::uint32_t id = 0;
  for (int b = 0; b < 30; ++b) {
    std::vector<operation> operations;
    for (int i = 0; i < 20; ++i) {
      const auto key = "k" + std::to_string(random() % 10);
      if (random() % 3 == 0)
        operations.push_back(remove(++id, key));
      else
        operations.push_back(store(++id, item(key, random() % 4)));
    }
    run(std::move(operations));
    for (const auto& each : last_indexes) {
      BOOST_TEST(each.table == "stock.items");
      if (each.add)
        BOOST_TEST(entries.insert({to_bytes(each.index_key), to_bytes(each.row_key)}).second);
      else
        BOOST_TEST(entries.erase({to_bytes(each.index_key), to_bytes(each.row_key)}) == 1u);
    }
  }
  std::set<std::pair<bytes, bytes>> expected;
  const auto& table = *rules.base()->find_table("stock.items");
  for (const auto& [key, held] : state.stored.tables().at("stock.items"))
    if (held.row)
      expected.insert(
          {contracts::index_key(table, table.indexes[0], contracts::row_view(*held.row)), key});
  BOOST_TEST(!expected.empty());
  BOOST_TEST((entries == expected));
}

BOOST_AUTO_TEST_CASE(a_genesis_that_contradicts_itself_is_refused) {
  const auto complaint = [](const genesis_facts& genesis_input) {
    const auto created = machine::make(genesis_input);
    return created ? "" : created.error().context;
  };
  auto x = facts();
  x.contracts.push_back(x.contracts[0]);
  BOOST_TEST(complaint(x) == "there are two contracts named stock");
  x = facts();
  x.mesh.parties[coop].accounts = std::make_shared<const contracts::account_map>();
  BOOST_TEST(complaint(x)
             == "contract stock gives a right on table items to importer@coop, which the mesh "
                "does not have");
}

BOOST_AUTO_TEST_SUITE_END()

namespace {

operation on_accounts(std::uint32_t id, const char* action, value_map given,
                      std::string author = "clerk") {
  auto x = make(id, action, std::move(author), std::move(given));
  x.contract = "mesh";
  return x;
}
operation add_account(std::uint32_t id, std::string name, std::string author = "clerk") {
  return on_accounts(id, "add_account",
                     {{"name", std::move(name)}, {"scopes", value_list{"write"}}},
                     std::move(author));
}

/// An operation of clerk@hq for the lane of coop.
operation at_coop(operation authored_operation, const signing_key& key = clerk_key()) {
  authored_operation.home = hq;
  authored_operation.author_signature =
      key.sign(author_signing_digest(facts().chain, hq, authored_operation).raw);
  return authored_operation;
}
operation admit_clerk(std::uint32_t id) {
  return on_accounts(id, "change_account", {{"admit", "coop"}, {"name", "clerk"}});
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(accounts_on_the_chain, fixture)

BOOST_AUTO_TEST_CASE(a_new_account_acts_from_the_next_operation_on_until_it_is_disabled) {
  const auto execution =
      run({store(1, item("a", 1), "li-na"), add_account(2, "li-na"),
           store(3, item("a", 1), "li-na"),
           on_accounts(4, "change_account", {{"active", false}, {"name", "li-na"}}),
           store(5, item("b", 1), "li-na"), add_account(6, "li-na")});
  const auto result = [&](std::size_t i) { return execution.receipts[i].result; };
  BOOST_TEST(result(0) == outcome::unknown_account);
  BOOST_TEST(result(2) == outcome::done);
  BOOST_TEST(result(4) == outcome::unknown_account);
  BOOST_TEST(execution.receipts[5].detail == "name_taken",
             "a successor would inherit her rows");
  // After a restart, the tables alone tell who may act.
  const auto again = contracts::rules_in_force(rules.base(), state.stored);
  BOOST_TEST_REQUIRE(again.has_value());
  BOOST_TEST(
      (*(*again)->mesh().parties[hq].accounts == *state.rules->mesh().parties[hq].accounts));
  BOOST_TEST(!(*again)->mesh().find_account("li-na@hq")->is_active);
}

BOOST_AUTO_TEST_CASE(only_administrators_change_accounts_and_one_always_remains) {
  run({add_account(1, "li-na")});
  const auto execution =
      run({add_account(2, "bo", "li-na"),
           on_accounts(3, "change_account", {{"active", false}, {"name", "clerk"}}),
           on_accounts(4, "change_account", {{"admin", false}, {"name", "clerk"}}),
           on_accounts(5, "change_account", {{"admin", true}, {"name", "li-na"}}),
           on_accounts(6, "change_account", {{"active", false}, {"name", "clerk"}}, "li-na"),
           add_account(7, "Bo", "li-na"), add_account(8, "node", "li-na")});
  BOOST_TEST(execution.receipts[0].result == outcome::forbidden);
  BOOST_TEST(execution.receipts[1].detail == "last_administrator");
  BOOST_TEST(execution.receipts[2].detail == "last_administrator");
  BOOST_TEST(execution.receipts[4].result == outcome::done);
  BOOST_TEST(execution.receipts[5].detail == "bad_name");
  BOOST_TEST(execution.receipts[6].detail == "name_taken");
  CHECK_OUTCOME(outcome_of(add_account(9, "bo", "importer"), coop), outcome::forbidden,
                "accounts");
}

BOOST_AUTO_TEST_CASE(an_admitted_account_acts_at_another_node_with_its_own_signature) {
  const auto is_ignored = [&](const operation& operation) {
    const auto execution = run({operation}, coop);
    return execution.receipts.empty() && execution.changes.empty();
  };
  BOOST_TEST(is_ignored(at_coop(store(1, item("a", 1)))));
  run({admit_clerk(2)});
  CHECK_OUTCOME(outcome_of(at_coop(store(1, item("a", 1))), coop), outcome::done, "");
  // The other node can neither speak for the account nor change what it has signed.
  auto forged = store(4, item("b", 1));
  forged.home = hq;
  BOOST_TEST(is_ignored(forged));
  BOOST_TEST(is_ignored(at_coop(store(5, item("b", 1)), signing_key::generate())));
  auto altered = at_coop(store(6, item("b", 1)));
  altered.arguments = store(6, item("b", 1000)).arguments;
  BOOST_TEST(is_ignored(altered));
  auto nowhere = at_coop(store(7, item("b", 1)));
  nowhere.home = 99;
  BOOST_TEST(is_ignored(nowhere));
}

/// A client whose node does not answer sends the same operation to another one.
BOOST_AUTO_TEST_CASE(an_operation_that_is_sent_to_two_nodes_is_executed_once) {
  run({admit_clerk(1)});
  const auto once = store(2, item("a", 1));
  const auto both = run(std::vector{lane_batch(hq, {once}), lane_batch(coop, {at_coop(once)})});
  BOOST_TEST(both.receipts.size() == 1u);
  BOOST_TEST(run({at_coop(once)}, coop).receipts.empty());
  // An account of coop with the same name has ids of its own.
  auto of_coop = store(2, item("c", 1), "importer");
  BOOST_TEST(run({of_coop}, coop).receipts.size() == 1u);
}

/// Each node sees the operations of the others before they are executed.
BOOST_AUTO_TEST_CASE(another_node_cannot_use_up_the_ids_of_an_account) {
  auto forged = store(1, item("a", 1000));
  forged.home = hq;
  const auto copied = at_coop(store(2, item("b", 1))); // clerk is not admitted there
  const auto execution =
      run(std::vector{lane_batch(coop, {forged, copied}),
                      lane_batch(hq, {store(1, item("a", 1)), store(2, item("b", 1))})});
  BOOST_TEST_REQUIRE(execution.changes.size() == 2u);
  for (const auto& each : execution.receipts) {
    BOOST_TEST(each.result == outcome::done);
    BOOST_TEST(each.lane == hq);
  }
}

BOOST_AUTO_TEST_CASE(an_operation_cannot_stay_valid_for_longer_than_a_day) {
  auto lasting = store(1, item("a", 1));
  lasting.valid_until_ms = now_ms + limits::max_validity_ms + 1;
  CHECK_OUTCOME(outcome_of(lasting), outcome::valid_too_long, "");
  lasting = store(2, item("a", 1));
  lasting.valid_until_ms = now_ms + limits::max_validity_ms;
  CHECK_OUTCOME(outcome_of(lasting), outcome::done, "");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_machine_tests
