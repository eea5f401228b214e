// Large tables change in steps, while they are read and written. Three nodes must agree: one
// that stores its blocks late, one that restarts after each block, and one that never executes.
#include "contracts/builtin/mesh/invalid_rows.hpp"
#include "contracts/builtin/row_id.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/rows/memory_source.hpp"
#include "tests/unit/actors/five_nodes.hpp"

#include <boost/test/unit_test.hpp>
#include <random>

namespace contract_steps_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

/// Rows with this much ballast need so much gas that a few hundred make a large table.
const value ballast = bytes(120'000, 'x');
constexpr std::int64_t first_rows = 450;

const std::string first_fields = "group = int64, serial = int64";
const std::string by_group = R"(index = { {"group"} })";

std::string shop(int version, const std::string& fields, const std::string& rest,
                 const std::string& before = "") {
  return before + "return { contract = 'shop', version = " + std::to_string(version)
         + R"(, tables = { groups = { key = {"id"}, fields = { id = int64 } },
               items = { key = {"id"}, read = {"hq"}, fields = { id = int64,
                         ballast = optional(bytes{max=200000}), )"
         + fields + " }, " + rest + " } } }";
}
const std::string with_unique = shop(2, first_fields, R"(unique = { {"serial"} })");
const std::string migrated = shop(2, "group = int64, code = text{max=12}", R"(
  index = { {"group"} }, unique = { {"code"} },
  migrate = { from = 1, row = function(old)
    return { id = old.id, ballast = old.ballast, group = old.group + 100, code = "s" .. old.serial }
  end })");

using arguments = std::initializer_list<std::pair<std::string_view, value>>;
using work = std::function<result<void, refusal>(transaction&)>;
using texts = std::set<std::string>;
using entry_list = std::set<std::tuple<int, bytes, bytes>>;

entry_list entries_in(const table_source& tables) {
  entry_list all;
  for (std::uint8_t slot = 0; slot < 2 * max_indexes; ++slot)
    tables.entries("shop.items", slot, {}, [&](bytes_view index_key, bytes_view row_key) {
      return all.emplace(slot, to_bytes(index_key), to_bytes(row_key)).second;
    });
  return all;
}

struct replica {
  contract_set_ptr rules;
  memory_source stored = {};
  overlay newer = {};
  std::deque<std::pair<block_height, block_changes>> unstored = {};

  void store(std::size_t kept) {
    for (; unstored.size() > kept; unstored.pop_front()) {
      const auto& [height, written] = unstored.front();
      stored.apply(height, written.changes, written.indexes);
      newer.stored(height);
    }
  }
};

struct steps_fixture {
  contract_set_ptr base;
  replica late, restarting, fetching;
  engine code;
  std::mt19937 random{31};
  block_height height = 1;
  std::uint16_t operations = 0;
  std::int64_t serials = first_rows;
  std::uint64_t last_gas = 0;
  std::string proposal;

  explicit steps_fixture(const std::string& first = shop(1, first_fields, by_group)) {
    auto all = builtin_entries();
    all.push_back({parse(first, "shop.lua").value(), first});
    base = contract_set::make(five_nodes(), std::move(all)).value();
    for (auto* each : {&late, &restarting}) {
      each->rules = base;
      each->newer.begin_block(height);
    }
    fetching.rules = base;
    for (std::int64_t id = 0; id < first_rows; ++id)
      put({{"ballast", ballast}, {"group", id % 7}, {"id", 2 * id}, {"serial", id}});
    end_block();
  }

  operation_id last_id() const {
    operation_id id;
    std::memcpy(id.raw.data(), &operations, sizeof operations);
    return id;
  }

  /// Returns the outcome with its detail.
  std::string run(std::string_view account, std::string_view node, const work& body) {
    ++operations;
    std::vector<std::pair<std::string, std::uint64_t>> results;
    for (auto* each : {&late, &restarting}) {
      const auto rules = each->rules;
      transaction tx(*rules, each->newer, each->stored,
                     {.author = {account, node, tier::level1},
                      .operation = last_id(),
                      .height = height,
                      .time_ms = 1000});
      tx.set_code_runner(&code);
      const auto done = body(tx);
      if (!done) tx.rewind();
      if (auto next = tx.new_rules()) each->rules = std::move(next);
      results.emplace_back(
          done ? "done" : std::string(to_string(done.error().why)) + " " + done.error().detail,
          tx.gas_used());
    }
    BOOST_TEST_REQUIRE((results[0] == results[1]));
    last_gas = results[0].second;
    return results[0].first;
  }

  void end_block() {
    for (auto* each : {&late, &restarting}) {
      each->unstored.emplace_back(height, each->newer.end_block());
      each->newer.begin_block(height + 1);
    }
    const execution block{.height = height, .changes = late.unstored.back().second.changes};
    late.store(random() % 4);
    restarting.store(0);
    restarting.rules = rules_in_force(base, restarting.stored).value();
    const auto entries =
        index_changes_of(block, fetching.stored, *fetching.rules, *restarting.rules, code);
    fetching.stored.apply(height++, block.changes, entries);
    fetching.rules = restarting.rules;
  }

  std::string put(arguments row, std::string_view table = "shop.items") {
    return run("clerk", "hq", [&](transaction& tx) { return tx.put(table, make_row(row)); });
  }
  std::string remove(std::int64_t id, std::string_view table = "shop.items") {
    return run("clerk", "hq", [&](transaction& tx) { return tx.remove(table, {value(id)}); });
  }
  value_map row(std::string_view table, value key) {
    value_map found;
    run("clerk", "hq", [&](transaction& tx) -> result<void, refusal> {
      found = tx.get(table, {key}).value().value_or(value_map());
      return {};
    });
    return found;
  }
  std::string act(std::string_view account, std::string_view node, std::string_view action,
                  arguments given) {
    return run(account, node, [&](transaction& tx) {
      return base->find_entry("mesh")->native->perform(tx, action, make_row(given));
    });
  }

  void approve(const std::string& source) {
    const std::int64_t version = parse(source, "shop.lua").value().version, none = 0;
    BOOST_TEST_REQUIRE(act("clerk", "hq", "propose",
                           {{"contract", "shop"}, {"source", source}, {"version", version}})
                       == "done");
    proposal = row_id("clerk@hq", last_id());
    for (const auto node : {"hq", "coop", "east", "west"}) {
      act("node", node, "verdict",
          {{"differing", none},
           {"good", true},
           {"proposal", proposal},
           {"replayed", none},
           {"rows", none},
           {"tests", none}});
      BOOST_TEST_REQUIRE(act("clerk", node, "approve", {{"proposal", proposal}}) == "done");
    }
    end_block();
  }
  std::string state() {
    const auto found = row("mesh.proposals", proposal);
    auto text = text_in(found, "state");
    for (const auto* field : {"outcome", "outcome_cause", "outcome_detail", "outcome_row"})
      if (find(found, field)) text += " " + text_in(found, field);
    return text;
  }
  std::string running_proposal() { return text_in(row("mesh.changes", "shop"), "proposal"); }
  std::string phase() { return text_in(row("mesh.changes", "shop"), "phase"); }
  std::uint32_t version() const { return late.rules->find_contract("shop")->version; }

  /// Updates, adds and deletes rows all over the table, and reads through the first index.
  void write_randomly() {
    for (int i = 0; i < 6; ++i) {
      const auto id = static_cast<std::int64_t>(random() % (2 * first_rows));
      const auto group = static_cast<std::int64_t>(random() % 7);
      const auto& items = *late.rules->find_table("shop.items");
      if (random() % 4 == 0)
        remove(id);
      else if (items.find_field("code"))
        BOOST_TEST(
            put({{"code", "s" + std::to_string(++serials)}, {"group", group}, {"id", id}})
            == "done");
      else
        BOOST_TEST(put({{"group", group}, {"id", id}, {"serial", ++serials}}) == "done");
      BOOST_TEST(run("clerk", "hq",
                     [&](transaction& tx) -> result<void, refusal> {
                       if (items.indexes.empty()) return {};
                       TALLYMESH_CHECK(tx.find("shop.items", 0, {}, 3, i % 2));
                       return {};
                     })
                 == "done");
    }
  }
  void step() {
    const auto id = running_proposal();
    const auto number = number_in(row("mesh.progress", id), "step");
    write_randomly();
    for (const auto node : {"hq", "coop", "east", "west"})
      BOOST_TEST_REQUIRE(act("node", node, "advance", {{"proposal", id}, {"step", number}})
                         == "done");
    // A waiting version may follow, or the check of the last row may never end.
    BOOST_TEST(last_gas < step_gas + at_once_gas + 5'000'000);
    write_randomly();
    end_block();
  }
  /// Returns the number of steps.
  int finish_phase() {
    int steps = 0;
    for (const auto present = phase(); !present.empty() && phase() == present; ++steps)
      step();
    return steps;
  }

  void build_until_waiting() {
    while (phase() == "building"
           && text_in(row("mesh.progress", proposal), "phase") != "waiting")
      step();
  }
  /// Such as "17 not_unique".
  std::set<std::string> invalid_rows() {
    std::set<std::string> all;
    run("clerk", "hq", [&](transaction& tx) -> result<void, refusal> {
      TALLYMESH_TRY(const auto rows, tx.range("mesh.invalid_rows", {proposal}, SIZE_MAX));
      for (const auto& each : rows)
        all.insert(text_in(each, "row") + " " + text_in(each, "cause"));
      return {};
    });
    return all;
  }
  /// Whether voters would ask for a step of the change that waits.
  bool is_step_due() {
    const auto progress = row("mesh.progress", proposal);
    bool is_due = false;
    run("node", "hq", [&](transaction& tx) -> result<void, refusal> {
      is_due = lifecycle::recheck_invalid_rows(tx, progress).value().has_changed;
      tx.rewind();
      return {};
    });
    return is_due;
  }

  /// Each node has exactly the entries that its rows give in the version in force.
  void check_indexes() {
    BOOST_TEST_REQUIRE(phase() == "");
    end_block();
    late.store(0);
    const auto& items = *late.rules->find_table("shop.items");
    entry_list expected;
    late.stored.rows(items.full_name, {}, [&](bytes_view key, const held_row& held) {
      if (held.row)
        BOOST_TEST(
            (merge(items, stored_row(*held.row), {}).value() == without_salt(*held.row)));
      for (std::size_t i = 0; held.row && i < items.indexes.size(); ++i)
        expected.emplace(items.slot(i), index_key(items, items.indexes[i], row_view(*held.row)),
                         to_bytes(key));
      return true;
    });
    for (const auto* each : {&late, &restarting, &fetching})
      BOOST_TEST((entries_in(each->stored) == expected));
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(contract_steps, steps_fixture)

BOOST_AUTO_TEST_CASE(changes_that_all_rows_satisfy_read_no_row) {
  const std::string limits = "local limits = { top = 1000 }\n";
  const std::string rest =
      by_group + ", check = function(row) return row.group < limits.top end";
  approve(shop(2, first_fields + ", plan = optional(one_of{'a'})", rest, limits));
  BOOST_TEST(state() == "activating"); // the check is new
  finish_phase();

  approve(shop(3,
               "group = int64, serial = optional(int64), plan = optional(one_of{'b', 'a'}), "
               "remark = optional(text{max=9})",
               rest + ", store = {'coop'}", "-- on other lines\nlocal unused = 1\n" + limits));

  BOOST_TEST(last_gas < 2'000'000u);
  BOOST_TEST(state() == "accepted in_force");
  check_indexes();
  approve(shop(4,
               "group = int64, serial = optional(int64), plan = optional(one_of{'b', 'a'}), "
               "remark = optional(text{max=9})",
               rest, "local limits = { top = 6 }\n"));
  BOOST_TEST(state() == "activating");
}

BOOST_AUTO_TEST_CASE(an_index_is_built_and_another_removed_while_rows_change) {
  approve(with_unique);
  BOOST_TEST(state() == "activating");
  BOOST_TEST(version() == 1u);
  BOOST_TEST(put({{"group", 1L}, {"id", -1L}, {"serial", -1L}}) == "done");
  BOOST_TEST(put({{"group", 1L}, {"id", -2L}, {"serial", -1L}})
             == "breaks_next_version not_unique serial");

  BOOST_TEST(finish_phase() > 2);

  BOOST_TEST(state() == "accepted in_force");
  BOOST_TEST(put({{"group", 1L}, {"id", -2L}, {"serial", -1L}}) == "not_unique serial");
  BOOST_TEST(finish_phase() > 2);
  check_indexes();
}

BOOST_AUTO_TEST_CASE(one_block_switches_all_rows_to_their_migrated_form) {
  const std::int64_t last = 10'000;
  put({{"group", 3L}, {"id", last}, {"serial", -5L}});
  approve(migrated);
  step();
  BOOST_TEST(number_in(row("shop.items", last), "serial") == -5);

  finish_phase();

  const auto expected = make_row({{"code", "s-5"}, {"group", 103L}, {"id", last}});
  BOOST_TEST(phase() == "finishing");
  BOOST_TEST((row("shop.items", last) == expected));
  BOOST_TEST(put({{"code", "s-5"}, {"group", 1L}, {"id", -1L}}) == "not_unique code");
  finish_phase();
  BOOST_TEST((row("shop.items", last) == expected)); // converted once
  check_indexes();
}

BOOST_AUTO_TEST_CASE(migrations_keep_the_author_of_a_row_that_is_not_stored_yet) {
  const std::int64_t id = 10'001;
  const auto migrate = [&](std::int64_t group) {
    return run("clerk", "west", [&](transaction& tx) {
      const transaction::migrating scope(tx, "shop", 2, "id", {"admin", "east", tier::level1});
      return tx.put("shop.items", make_row({{"group", group}, {"id", id}}));
    });
  };
  put({{"group", 3L}, {"id", id}, {"serial", -5L}});
  run("clerk", "coop", [&](transaction& tx) -> result<void, refusal> {
    TALLYMESH_CHECK(tx.put("shop.items", make_row({{"group", 4L}, {"id", id}})));
    return refuse(outcome::conflict, "");
  });

  BOOST_TEST(migrate(5) == "done");
  BOOST_TEST(migrate(6) == "done");

  const auto last = late.newer.end_block().changes.back().migration;
  BOOST_TEST_REQUIRE(!!last);
  BOOST_TEST(last->values.author.name + "@" + last->author_party == "clerk@hq");
  BOOST_TEST((last->values.place == change_place{height, 0}));
}

BOOST_AUTO_TEST_CASE(a_renamed_field_and_a_default_reach_all_rows_and_indexes) {
  const std::int64_t last = 10'000;
  put({{"group", 3L}, {"id", last}, {"serial", -5L}});
  approve(shop(2, "group = int64, code = text{max=12}, number = optional(int64)",
               "index = { {'number'}, {'code'} }, renamed = { serial = 'number' }, "
               "defaults = { code = 'old' }"));

  finish_phase();

  const auto expected =
      make_row({{"code", "old"}, {"group", 3L}, {"id", last}, {"number", -5L}});
  BOOST_TEST(phase() == "finishing");
  BOOST_TEST((row("shop.items", last) == expected));
  finish_phase();
  check_indexes();
}

BOOST_AUTO_TEST_CASE(a_migration_loses_a_renamed_field_only_if_it_says_none) {
  put({{"group", 3L}, {"id", 10'000L}, {"serial", -5L}});
  put({{"group", 4L}, {"id", 10'001L}, {"serial", -6L}});
  approve(shop(2, "group = int64, code = optional(text{max=12}), number = optional(int64)",
               R"(renamed = { serial = 'number' },
    migrate = { from = 1, row = function(old)
      return { id = old.id, group = old.group, number = old.serial == -6 and none or old.number }
    end })"));

  finish_phase();

  BOOST_TEST((row("shop.items", 10'000L)
              == make_row({{"group", 3L}, {"id", 10'000L}, {"number", -5L}})));
  BOOST_TEST((row("shop.items", 10'001L) == make_row({{"group", 4L}, {"id", 10'001L}})));
}

BOOST_AUTO_TEST_CASE(an_index_is_built_again_if_its_field_takes_the_values_of_another) {
  const std::string rest = "index = { {'number'} }";
  approve(shop(2, first_fields + ", number = optional(int64)", rest));
  finish_phase();
  finish_phase();

  approve(shop(3, "group = int64, code = optional(text{max=12}), number = optional(int64)",
               rest + ", renamed = { serial = 'number' }"));
  finish_phase();
  finish_phase();

  BOOST_TEST(version() == 3u);
  check_indexes();
}

BOOST_AUTO_TEST_CASE(a_change_waits_for_duplicates_and_continues_when_they_are_resolved) {
  put({{"group", 1L}, {"id", 10'000L}, {"serial", -5L}});
  put({{"group", 1L}, {"id", 10'001L}, {"serial", -6L}});
  put({{"group", 1L}, {"id", 10'002L}, {"serial", -7L}});
  approve(migrated);
  BOOST_TEST(put({{"group", 1L}, {"id", -1L}, {"serial", -5L}}) == "done");
  BOOST_TEST(put({{"group", 1L}, {"id", -2L}, {"serial", -6L}}) == "done");

  build_until_waiting();
  step();

  BOOST_TEST(state() == "activating");
  BOOST_TEST(
      (invalid_rows()
       == texts{"-1 not_unique", "-2 not_unique", "10000 not_unique", "10001 not_unique"}));
  BOOST_TEST(!is_step_due());
  BOOST_TEST(put({{"group", 1L}, {"id", -3L}, {"serial", -7L}})
             == "breaks_next_version not_unique code");
  BOOST_TEST(remove(-1) == "done");
  BOOST_TEST(is_step_due());
  step();
  BOOST_TEST((invalid_rows() == texts{"-2 not_unique", "10001 not_unique"}));
  BOOST_TEST(put({{"id", 10'001L}, {"serial", -8L}}) == "done");
  step();
  BOOST_TEST(state() == "accepted in_force");
  BOOST_TEST(invalid_rows().empty());
  finish_phase();
  check_indexes();
}

BOOST_AUTO_TEST_CASE(votes_cancel_a_change_that_waits_for_rows_of_any_kind) {
  for (const std::int64_t serial : {-1, -2, -3})
    put({{"group", 1L}, {"id", 10'000 - serial}, {"serial", serial}});
  approve(shop(2, first_fields, R"(unique = { {"serial"} },
    check = function(row) while row.serial == -1 do end return true end,
    migrate = { from = 1, row = function(old)
      while old.serial == -2 do end
      return { id = old.id, ballast = old.ballast, group = old.group, serial = old.serial }
    end })"));
  build_until_waiting();
  BOOST_TEST((invalid_rows() == texts{"10001 out_of_gas", "10002 out_of_gas"}));

  for (const auto node : {"desk", "hq"})
    act("clerk", node, "reject", {{"proposal", proposal}});
  end_block();

  BOOST_TEST(state() == "refused cancelled");
  finish_phase();
  BOOST_TEST(version() == 1u);
  check_indexes();
}

BOOST_AUTO_TEST_CASE(a_change_waits_for_more_missing_references_than_one_step_checks) {
  constexpr std::int64_t orphans = 5 * max_step_invalid_rows;
  for (std::int64_t id = 0; id < 7; ++id)
    put({{"id", id}}, "shop.groups");
  for (std::int64_t id = 1; id <= orphans; ++id)
    put({{"group", 7L}, {"id", -id}, {"serial", -id}});
  approve(
      shop(2, first_fields, R"(references = { { fields = {"group"}, table = "groups" } })"));
  build_until_waiting();
  BOOST_TEST(std::ssize(invalid_rows()) == orphans);

  put({{"id", 7L}}, "shop.groups");
  while (phase() == "building" && is_step_due())
    step();

  BOOST_TEST(state() == "accepted in_force");
  check_indexes();
}

BOOST_AUTO_TEST_CASE(rows_can_swap_values_that_the_next_version_makes_unique) {
  approve(with_unique);
  const auto store_pair = [&](std::int64_t first, std::int64_t second) {
    return run("clerk", "hq", [&](transaction& tx) -> result<void, refusal> {
      tx.defer_constraints();
      TALLYMESH_CHECK(tx.put("shop.items", make_row({{"id", 0L}, {"serial", first}})));
      TALLYMESH_CHECK(tx.put("shop.items", make_row({{"id", 2L}, {"serial", second}})));
      return tx.check_deferred();
    });
  };

  BOOST_TEST(store_pair(-1, -2) == "done");
  BOOST_TEST(store_pair(-2, -1) == "done");
  BOOST_TEST(store_pair(-3, -3) == "breaks_next_version not_unique serial");
}

BOOST_AUTO_TEST_CASE(votes_cancel_a_change_and_an_approved_version_follows_it) {
  approve(migrated);
  step();
  BOOST_TEST(act("clerk", "hq", "withdraw", {{"proposal", proposal}}).ends_with("not_open"));
  act("clerk", "desk", "reject", {{"proposal", proposal}});
  BOOST_TEST(state() == "activating");

  act("clerk", "hq", "reject", {{"proposal", proposal}});

  BOOST_TEST(state() == "refused cancelled");
  approve(with_unique);
  BOOST_TEST(state() == "voting");
  BOOST_TEST(phase() == "undoing");
  while (!phase().empty())
    step();
  BOOST_TEST(state() == "accepted in_force");
  check_indexes();
}

BOOST_AUTO_TEST_CASE(a_cancelled_migration_does_not_run_on_rows_that_it_never_reached) {
  put({{"group", 1L}, {"id", 10'000L}, {"serial", -5L}});
  approve(shop(2, first_fields, by_group + R"(, migrate = { from = 1, row = function(old)
    if old.serial < 0 then for i = 1, 1000000000 do end end
    return { id = old.id, ballast = old.ballast, group = old.group, serial = old.serial }
  end })"));
  step();
  for (const auto node : {"desk", "hq"})
    act("clerk", node, "reject", {{"proposal", proposal}});
  end_block();
  BOOST_TEST_REQUIRE(phase() == "undoing");

  BOOST_TEST(remove(10'000) == "done");

  BOOST_TEST(last_gas < max_migrated_row_gas);
}

BOOST_AUTO_TEST_CASE(rows_that_the_next_version_refers_to_stay) {
  for (std::int64_t id = 0; id < 7; ++id)
    put({{"id", id}}, "shop.groups");
  approve(
      shop(2, first_fields, R"(references = { { fields = {"group"}, table = "groups" } })"));

  BOOST_TEST(remove(3, "shop.groups") == "referenced items");
  BOOST_TEST(put({{"group", 7L}, {"id", 0L}}) == "breaks_next_version missing_reference group");

  finish_phase();
  BOOST_TEST(state() == "accepted in_force");
  check_indexes();
}

BOOST_AUTO_TEST_CASE(the_first_step_needs_a_quorum_of_voters_and_a_block_of_its_own) {
  approve(with_unique);
  const auto advance = [&](std::string_view account, std::string_view node, std::int64_t step) {
    return act(account, node, "advance", {{"proposal", proposal}, {"step", step}});
  };
  const auto steps = [&] { return number_in(row("mesh.progress", proposal), "step"); };

  BOOST_TEST(advance("clerk", "hq", 0) == "forbidden advance");
  for (const auto node : {"hq", "hq", "hq", "coop", "east"})
    advance("node", node, 0);
  BOOST_TEST(steps() == 0);
  BOOST_TEST(advance("node", "west", 1) == "wrong_state step");
  advance("node", "west", 0);
  BOOST_TEST(steps() == 1);
  BOOST_TEST(advance("node", "desk", 0) == "done");
  BOOST_TEST(advance("node", "desk", 1) == "done");
  BOOST_TEST(steps() == 1);
}

BOOST_AUTO_TEST_CASE(steps_run_without_a_round_trip_but_not_far_ahead_of_a_quorum) {
  for (std::int64_t id = 1; id <= first_rows; ++id) { // for more than five steps
    put({{"ballast", ballast}, {"group", 0L}, {"id", -id}, {"serial", -id}});
    if (id % 100 == 0) end_block();
  }
  approve(with_unique);
  const auto steps = [&] { return number_in(row("mesh.progress", proposal), "step"); };
  const auto ask = [&](std::initializer_list<std::string_view> nodes, std::int64_t step) {
    for (const auto node : nodes)
      act("node", node, "advance", {{"proposal", proposal}, {"step", step}});
    end_block();
  };
  ask({"hq", "coop", "east", "west"}, 0);

  for (int block = 0; block < 6; ++block)
    ask({"desk"}, steps());
  BOOST_TEST(steps() == 4);
  ask({"hq", "coop", "east"}, 0); // they have not stored the first step
  BOOST_TEST(steps() == 4);
  ask({"hq", "coop", "east"}, 1);
  BOOST_TEST(steps() == 5);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_steps_tests
