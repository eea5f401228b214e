// How a node verifies a proposed contract, and that even a hostile one gets a verdict.
#include "actors/maintenance/proposals/candidates.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/execution/test_runner.hpp"
#include "tests/unit/contracts/print_outcome.hpp"
#include "tests/unit/storage/storage_fixture.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh;
using namespace tallymesh::maintenance;
using storage::testing::temporary_directory;

namespace {

struct node_ended {};

/// A node process that starts with the marks on disk, and its verdicts.
struct process {
  int verified = 0;
  bool crashes = false;
  candidates mine;

  explicit process(const std::filesystem::path& marks)
      : mine(begun_verifications::open(marks).value(), [this](const auto&) {
          ++verified;
          if (crashes) throw node_ended(); // stands for a crash of the process
          return findings{.tests = 3};
        }) {}

  std::string verdicts_on(const std::vector<candidates::waiting>& open) {
    std::string all;
    const auto verdicts = mine.verdicts_on(open);
    BOOST_TEST_REQUIRE(verdicts.has_value(), verdicts.error().context);
    for (const auto& each : *verdicts) {
      const auto* why = find(each.arguments, "findings");
      const bool good = *find(each.arguments, "good")->as<bool>();
      all += (all.empty() ? "" : "; ") + each.purpose + (good ? " good" : " not good")
             + (why == nullptr ? "" : ": " + *why->as<std::string>());
    }
    return all;
  }
};

std::string jobs(const std::string& tests) {
  return "return { contract = \"jobs\", version = 1, tables = { jobs = { key = {\"id\"}, "
         "fields "
         "= { id = int64, text = text{max=60000} }, store = {\"anyone\"} } }, tests = { "
         + tests + " } }";
}
const std::string expensive_test = "function(t) for i = 1, 10000 do t.time() end end";

/// A node without any blocks.
struct idle_node {
  std::vector<contracts::contract_entry> genesis_contracts;
  temporary_directory home;
  contract_executor::machine executor =
      contract_executor::machine::make(
          {.chain = {}, .mesh = hq(), .contracts = genesis_contracts})
          .value();
  std::unique_ptr<storage::ledger> ledger =
      storage::ledger::open(home / "ledger", storage::testing::test_domain()).value();
  std::unique_ptr<storage::batch_store> batches =
      storage::batch_store::open(home / "batches", storage::testing::test_domain()).value();

  static contracts::mesh_facts hq() {
    contracts::mesh_facts mesh{{{"hq", contracts::tier::level1}}};
    mesh.put_account(0, "clerk", {.is_admin = true});
    mesh.put_account(0, "guest", {.granted = contracts::scope_set::all()});
    mesh.put_account(0, "outsider", {.granted = {{contracts::permission::write, "mesh"}}});
    return mesh;
  }

  findings verify(const std::string& source, std::uint64_t gas = verification_gas,
                  const std::string& proposer = "node@hq") const {
    return maintenance::verify(
        source, proposer,
        {executor, *ledger, *batches, [](const error&) { std::abort(); }, gas});
  }

  /// Executes the next block, which contains these operations.
  void execute(std::vector<operation> operations) {
    using storage::testing::require_ok;
    const auto before = ledger->head().value();
    batch content;
    content.seq = before.height + 1;
    if (!before.full_cut.empty()) content.parent = before.full_cut.front().batch;
    content.operations = std::move(operations);
    const auto sealed = seal(storage::testing::keyed_hash(), std::move(content));
    require_ok(batches->put({&sealed, 1}));
    block next;
    next.height = next.view = before.height + 1;
    next.parent = before.block;
    next.parent_view = before.view;
    next.time_ms = 1000 + static_cast<std::int64_t>(before.height);
    next.cut = {sealed->tip()};
    storage::ledger_commit commit;
    commit.block = seal(storage::testing::keyed_hash(), next);
    commit.full_cut = next.cut;
    contracts::overlay newer;
    contracts::engine code;
    const contract_executor::ledger_tables below(*ledger, [](const error&) { std::abort(); });
    auto done =
        executor.execute(*commit.block, {sealed}, before.execution,
                         {newer, below, [](const auto&, const auto&) { return false; }, code,
                          contracts::rules_in_force(executor.base(), below).value()});
    commit.execution = execution_digest(done.result);
    commit.result = std::make_shared<const execution>(std::move(done.result));
    commit.indexes = std::move(done.indexes);
    require_ok(ledger->append({&commit, 1}));
  }
};

/// A contract with a table of cards. `hide` says who can read the pins.
std::string cards(int version, const std::string& rest, const std::string& hide) {
  return "return { contract = \"people\", version = " + std::to_string(version)
         + ", tables = { cards = { key = {\"id\"}, fields = { id = text{max=8}, pin = "
           "text{max=4} }, read = {\"anyone\"}, "
         + hide + rest + " } } }";
}
const std::string hidden = "hide = { pin = {\"clerk@hq\"} }, ";

/// A node whose ledger has one card, "ann" with the pin 4711.
struct node_with_card : idle_node {
  explicit node_with_card(const std::string& source)
      : idle_node{.genesis_contracts = {
                      {contracts::parse(source, "people.lua").value(), source, nullptr}}} {
    const value_map card{{"id", value("ann")}, {"pin", value("4711")}};
    const auto key =
        contracts::key_of(*executor.base()->find_table("people.cards"), card).value();
    const auto row = encode(card);
    storage::testing::ledger_script script;
    storage::testing::require_ok(ledger->append(std::vector{script.next(
        {{"people.cards", {key.begin(), key.end()}, std::string(row.begin(), row.end())}})}));
  }
};

/// `order` copies a price of the contract `catalog`, which it finds by an index.
std::string shop(int version, const std::string& shipped_state = "'shipped'",
                 const std::string& total_type = "int64") {
  return "return { contract = 'shop', version = " + std::to_string(version)
         + ", tables = { orders = { key = {'id'}, read = {'anyone'}, fields = { id = int64, "
           "state = text{max=8}, total = "
         + total_type + R"( } } }, actions = {
    order = { may = {'anyone'}, params = { id = int64 }, run = function(ctx, p)
      ctx.require(ctx.get('orders', p.id) == nil, 'exists')
      local item = ctx.find('catalog.items', { shelf = 1 })[1]
      ctx.store('orders', { id = p.id, state = 'new', total = item.price })
    end },
    ship = { may = {'anyone'}, params = { id = int64 }, run = function(ctx, p)
      ctx.require(ctx.get('orders', p.id).state == 'new', 'not_new')
      ctx.store('orders', { id = p.id, state = )"
         + shipped_state + R"( })
    end },
    cancel = { may = {'anyone'}, params = { id = int64 }, run = function(ctx, p)
      ctx.delete('orders', p.id)
    end } } })";
}
const std::string catalog = R"(return { contract = 'catalog', version = 1, tables = { items = {
  key = {'id'}, fields = { id = int64, shelf = int64, price = int64 }, index = { {'shelf'} },
  read = {'anyone'}, store = {'anyone'} } } })";

struct node_with_shop : idle_node {
  std::uint32_t operations = 0;

  node_with_shop()
      : idle_node{.genesis_contracts = {
                      {contracts::parse(shop(1), "shop.lua").value(), shop(1), nullptr},
                      {contracts::parse(catalog, "catalog.lua").value(), catalog, nullptr}}} {
    execute({item(1, 1, 10)});
  }

  operation make(std::string contract, std::string action, const value_map& arguments,
                 std::string author = "clerk") {
    operation made;
    made.id = storage::testing::operation_number(++operations);
    made.contract = std::move(contract);
    made.action = std::move(action);
    made.author = std::move(author);
    made.valid_until_ms = 1'000'000;
    made.arguments = arguments;
    return made;
  }
  operation call(std::string action, std::int64_t id, std::string author = "clerk") {
    return make("shop", std::move(action), {{"id", value(id)}}, std::move(author));
  }
  operation item(std::int64_t id, std::int64_t shelf, std::int64_t price) {
    const value_map row{{"id", value(id)}, {"price", value(price)}, {"shelf", value(shelf)}};
    return make("catalog", "store", {{"row", value(row)}, {"table", value("items")}});
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(verification)

BOOST_AUTO_TEST_CASE(the_traffic_of_other_contracts_does_not_displace_a_replay) {
  node_with_shop at;
  const auto shipping = at.call("ship", 1);
  at.execute({at.call("order", 1), shipping});
  for (std::int64_t block = 0; block < 70; ++block) {
    std::vector<operation> others;
    for (std::int64_t i = 0; i < 30; ++i)
      others.push_back(at.item(2 + block * 30 + i, 2, 5));
    at.execute(others);
  }
  at.execute({at.make("mesh", "add_account", {{"name", value("new")}})});

  const auto found = at.verify(shop(2, "'far too long'"));

  BOOST_TEST(found.replayed == 2u);
  BOOST_TEST(
      found.text(500)
      == "ship " + shipping.id.hex()
             + " of height 2 was done, would be out_of_range; actions not replayed: cancel");
}

BOOST_AUTO_TEST_CASE(a_replayed_operation_sees_other_contracts_as_they_were_at_its_time) {
  node_with_shop at;
  at.execute({at.call("order", 1), at.item(1, 1, 20), at.call("order", 2)});
  at.execute({at.item(1, 2, 30), at.item(2, 1, 40), at.call("order", 3), at.item(2, 3, 50)});

  const auto found = at.verify(shop(2));

  BOOST_TEST(found.replayed == 3u);
  BOOST_TEST(found.differing == 0u);
}

BOOST_AUTO_TEST_CASE(a_key_that_is_freed_and_taken_in_one_block_is_replayed) {
  node_with_shop at;
  at.execute({at.call("order", 1), at.call("cancel", 1), at.call("order", 1)});

  const auto found = at.verify(shop(2));

  BOOST_TEST(found.replayed == 3u);
  BOOST_TEST(found.differing == 0u);
}

BOOST_AUTO_TEST_CASE(an_action_counts_as_replayed_only_if_a_successful_call_was_repeated) {
  node_with_shop at;
  at.execute({at.call("order", 1), at.call("ship", 2), at.call("cancel", 1, "guest")});
  at.execute({at.make("mesh", "change_account",
                      {{"active", value(false)}, {"name", value("guest")}})});

  BOOST_TEST(at.verify(shop(2)).text(500) == "actions not replayed: cancel, ship");
}

BOOST_AUTO_TEST_CASE(a_verdict_names_all_actions_if_there_was_nothing_to_replay) {
  BOOST_TEST(node_with_shop().verify(shop(2)).text(500)
             == "actions not replayed: cancel, order, ship");
}

BOOST_AUTO_TEST_CASE(findings_say_if_some_are_left_out) {
  const findings found{.lines = {"first", std::string(40, 'x')}};
  BOOST_TEST(found.text(30) == "first; and more findings");
}

BOOST_AUTO_TEST_CASE(verification_reveals_nothing_that_the_proposer_may_not_read) {
  const std::string leaking_check = "check = function(row) return false, row.pin end";
  const node_with_card closed(cards(1, "", hidden));
  // The verdict does not even show whether a row was refused: with many proposals, one could
  // find the value.
  for (const auto& hide : {hidden, std::string()}) {
    const auto found =
        closed.verify(cards(2, leaking_check, hide), verification_gas, "guest@hq");
    BOOST_TEST(found.good);
    BOOST_TEST(found.rows == 0u);
    BOOST_TEST(
        found.text(500)
        == "existing rows not checked, because its code could read people.cards.pin, which "
           "guest@hq may not read; they are checked when it is activated");
  }
  const std::string unrelated =
      "return { contract = \"spy\", version = 1, tables = { t = { key = "
      "{\"id\"}, fields = { id = text{max=8} } } } }";
  BOOST_TEST(closed.verify(unrelated, verification_gas, "guest@hq").lines.empty());

  // A proposer who may read everything gets a verdict, but without values, because everyone can
  // read it.
  const auto found =
      closed.verify(cards(2, leaking_check, hidden), verification_gas, "clerk@hq");
  BOOST_TEST(!found.good);
  BOOST_TEST(found.text(500) == "row_does_not_fit people.cards check_failed");

  const node_with_card open(cards(1, "", ""));
  BOOST_TEST(open.verify(cards(2, leaking_check, ""), verification_gas, "guest@hq").text(500)
             == "people.cards row ann does not fit: check_failed (4711)");
}

BOOST_AUTO_TEST_CASE(a_candidate_is_not_tried_on_rows_outside_the_scopes_of_its_proposer) {
  const node_with_card at(cards(1, "", ""));
  const auto guess = cards(2, "check = function(row) return row.pin ~= '4711' end", "");
  BOOST_TEST_REQUIRE(!at.verify(guess, verification_gas, "guest@hq").good);

  const auto found = at.verify(guess, verification_gas, "outsider@hq");

  BOOST_TEST(found.good);
  BOOST_TEST(found.text(500).starts_with("existing rows not checked"));
}

BOOST_AUTO_TEST_CASE(verification_does_not_reveal_what_a_called_contract_returns) {
  auto source = cards(1, "", hidden);
  source.pop_back();
  source += ", actions = { pin_of = { may = {\"anyone\"}, params = { id = text{max=8} }, run = "
            "function(ctx, p) return ctx.get(\"cards\", p.id).pin end } } }";
  const node_with_card at(source);
  const auto found = at.verify(
      "return { contract = \"spy\", version = 1, tables = { t = { key = {\"id\"}, fields = { "
      "id "
      "= int64 } } }, migrate = function(ctx) ctx.require(false, ctx.call(\"people\", "
      "\"pin_of\", { id = \"ann\" })) end }",
      verification_gas, "guest@hq");
  BOOST_TEST(
      found.text(500)
      == "existing rows not checked, because its code could read people.cards.pin, which "
         "guest@hq may not read; they are checked when it is activated");
}

BOOST_AUTO_TEST_CASE(a_verdict_names_the_field_that_a_migration_empties) {
  const node_with_card at(cards(1, "", ""));
  const auto findings_of = [&](const std::string& result) {
    return at
        .verify(
            "return { contract = 'people', version = 2, tables = { cards = { key = {'id'}, "
            "fields = { id = text{max=8}, pin = optional(text{max=4}) }, read = {'anyone'}, "
            "migrate = { from = 1, row = function(old) return "
            + result + " end } } } }")
        .text(500);
  };

  BOOST_TEST(findings_of("{ id = old.id }")
             == "the migration removes values of people.cards.pin");
  BOOST_TEST(findings_of("old") == "");
}

BOOST_AUTO_TEST_CASE(a_verdict_says_if_it_could_not_look_for_emptied_fields_in_all_rows) {
  const node_with_card at(cards(1, "", ""));
  const auto next = cards(
      2, "migrate = { from = 1, row = function(old) for _ = 1, 10000 do end return old end }",
      "");
  std::uint64_t gas = 1000; // ends as just enough for the activation
  while (gas < verification_gas && !at.verify(next, gas).good)
    gas *= 2;

  BOOST_TEST(at.verify(next, gas).text(100)
             == "only the first rows of people.cards were checked for values that the "
                "migration removes");
}

BOOST_AUTO_TEST_CASE(a_candidate_cannot_guess_values_that_its_proposer_may_not_read) {
  const auto guess = [](const std::string& rights, const std::string& call) {
    const node_with_card at(cards(1, "unique = { {\"pin\"} }, " + rights, hidden));
    return at
        .verify("return { contract = \"spy\", version = 1, tables = { t = { key = {\"id\"}, "
                "fields = { id = int64 } } }, migrate = function(ctx) ctx.call(\"people\", "
                    + call + ") end }",
                verification_gas, "guest@hq")
        .text(500);
  };
  const std::string not_checked =
      "existing rows not checked, because its code could read people.cards.pin, which "
      "guest@hq may not read; they are checked when it is activated";
  BOOST_TEST(guess("store = {\"contract:spy\"}",
                   R"("store", { table = "cards", row = { id = "bob", pin = "4711" } })")
             == not_checked);
  BOOST_TEST(
      guess("delete = {\"contract:spy\"}", R"("delete", { table = "cards", key = {"x"} })")
      == not_checked);
}

BOOST_AUTO_TEST_CASE(a_replay_does_not_publish_the_arguments_of_others) {
  const auto seals = [](int version, const std::string& rest) {
    return "return { contract = \"seals\", version = " + std::to_string(version)
           + ", tables = { seals = { key = {\"id\"}, fields = { id = int64 }, read = "
             "{\"anyone\"} } }, actions = { seal = { may = {\"anyone\"}, params = { pin = "
             "text{max=4} }, run = function(ctx, p) "
           + rest + " end } } }";
  };
  const auto source = seals(1, "ctx.store(\"seals\", { id = 1 })");
  idle_node at{
      .genesis_contracts = {{contracts::parse(source, "seals.lua").value(), source, nullptr}}};
  operation sealing;
  sealing.id = storage::testing::operation_number(1);
  sealing.contract = "seals";
  sealing.action = "seal";
  sealing.author = "clerk";
  sealing.valid_until_ms = 1'000'000;
  sealing.arguments = {{"pin", value("4711")}};
  at.execute({sealing});
  const auto found =
      at.verify(seals(2, "ctx.require(false, p.pin)"), verification_gas, "guest@hq");
  BOOST_TEST(found.differing == 1u);
  BOOST_TEST(found.text(500)
             == "seal " + sealing.id.hex()
                    + " of height 1 was done, would be refused_by_contract");
}

BOOST_AUTO_TEST_CASE(an_account_that_was_disabled_later_makes_no_difference) {
  const auto source = [](int version) {
    return "return { contract = \"jobs\", version = " + std::to_string(version)
           + ", tables = { jobs = { key = {\"id\"}, fields = { id = int64 }, store = "
             "{\"anyone\"} } } }";
  };
  idle_node at{.genesis_contracts = {
                   {contracts::parse(source(1), "jobs.lua").value(), source(1), nullptr}}};
  operation storing;
  storing.id = storage::testing::operation_number(1);
  storing.contract = "jobs";
  storing.action = "store";
  storing.author = "guest";
  storing.valid_until_ms = 1'000'000;
  storing.arguments = {{"row", value_map{{"id", value(std::int64_t{1})}}},
                       {"table", value("jobs")}};
  auto disabling = storing;
  disabling.id = storage::testing::operation_number(2);
  disabling.contract = "mesh";
  disabling.action = "change_account";
  disabling.author = "clerk";
  disabling.arguments = {{"active", value(false)}, {"name", value("guest")}};
  at.execute({storing, disabling});
  BOOST_TEST(at.verify(source(2)).differing == 0u);
}

BOOST_AUTO_TEST_CASE(a_candidate_that_keeps_crashing_the_node_is_given_up) {
  const temporary_directory home;
  const auto marks = home / "verifying";
  for (auto left = max_verification_attempts; left > 0; --left) {
    process crashing(marks);
    crashing.crashes = true;
    BOOST_CHECK_THROW(crashing.verdicts_on({{"b", "source"}, {"a", "source"}}), node_ended);
  }
  const std::string verdict =
      "b not good: cannot be verified here: the node ended during each of 3 attempts; a good";
  for (int start = 0; start < 2; ++start) { // repeated until the chain has the verdict
    process next(marks);
    BOOST_TEST(next.verdicts_on({{"b", "source"}, {"a", "source"}}) == verdict);
    BOOST_TEST(next.verdicts_on({{"b", "source"}, {"a", "source"}}) == verdict);
    BOOST_TEST(next.verified == 1); // only the other candidate
  }
  process later(marks);
  BOOST_TEST(later.verdicts_on({{"a", "source"}}) == "a good");
  BOOST_TEST(std::filesystem::is_empty(marks));
}

BOOST_AUTO_TEST_CASE(a_node_that_was_killed_verifies_the_candidate_again) {
  const temporary_directory home;
  const auto marks = home / "verifying";
  for (auto left = max_verification_attempts; left > 1; --left) {
    process killed(marks);
    killed.crashes = true;
    BOOST_CHECK_THROW(killed.verdicts_on({{"a", "source"}}), node_ended);
  }
  BOOST_TEST(process(marks).verdicts_on({{"a", "source"}}) == "a good");
  BOOST_TEST(std::filesystem::is_empty(marks));
}

BOOST_AUTO_TEST_CASE(candidates_are_verified_one_at_a_time) {
  const temporary_directory home;
  process node(home / "verifying");
  BOOST_TEST(node.verdicts_on({{"a", "source"}, {"b", "source"}}) == "a good");
  BOOST_TEST(node.verdicts_on({{"b", "source"}}) == "b good");
  BOOST_TEST(node.verified == 2);
}

BOOST_AUTO_TEST_CASE(proposing_nodes_take_turns) {
  const temporary_directory home;
  process node(home / "verifying");
  const candidates::waiting first{"a", "source", "admin@east"},
      second{"b", "source", "clerk@east"}, other{"c", "source", "admin@hq"};
  BOOST_TEST(node.verdicts_on({first, second, other}) == "a good");
  BOOST_TEST(node.verdicts_on({second, other}) == "c good");
}

BOOST_AUTO_TEST_CASE(a_source_must_declare_the_proposed_name) {
  const idle_node here;
  const auto found =
      verify(jobs(""), "clerk@hq",
             {here.executor, *here.ledger, *here.batches, [](const error&) { std::abort(); }},
             contracts::proposed_version{"other", 1});
  BOOST_TEST(!found.good);
  BOOST_TEST(found.text(200).find("proposed as other version 1") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(the_tests_of_a_candidate_share_one_gas_budget) {
  const auto source =
      jobs("a = " + expensive_test + ", b = " + expensive_test + ", c = " + expensive_test);
  auto of_one = UINT64_MAX;
  auto tests = contracts::test_runner::make(source, "jobs.lua").value();
  BOOST_TEST(tests->run("a", of_one).ok());
  const auto price = UINT64_MAX - of_one;

  const idle_node here;
  const auto enough = here.verify(source, 3 * price);
  BOOST_TEST(enough.tests == 3u);
  const auto less = here.verify(source, 3 * price - 1);
  BOOST_TEST(!less.good);
  BOOST_TEST(less.tests == 2u);
  BOOST_TEST(less.lines.front().starts_with("its tests need more than"));
}

BOOST_AUTO_TEST_CASE(changing_the_account_and_reading_rows_in_a_test_cost_gas) {
  const auto price_of = [](const std::string& body) {
    const auto source = jobs("a = function(t) " + body + " end");
    auto gas_left = UINT64_MAX;
    const auto ended =
        contracts::test_runner::make(source, "jobs.lua").value()->run("a", gas_left);
    BOOST_TEST(ended.ok(), ended.text);
    return UINT64_MAX - gas_left;
  };
  BOOST_TEST(price_of("t.as(\"clerk@hq\")") > price_of("") + 60'000); // new rules
  const std::string write = "t.store(\"jobs\", { id = 1, text = (\"x\"):rep(50000) }) ";
  BOOST_TEST(price_of(write + "t.get(\"jobs\", 1)") > price_of(write) + 50'000);
}

BOOST_AUTO_TEST_CASE(the_memory_for_the_rows_of_a_test_is_limited) {
  const auto source = jobs("a = function(t) local text = (\"x\"):rep(60000) for i = 1, 1200 do "
                           "t.store(\"jobs\", { id = i, text = text }) end end");
  auto gas_left = UINT64_MAX;
  contracts::vm_limits limits;
  limits.test_gas = 10'000'000'000;
  const auto ended =
      contracts::test_runner::make(source, "jobs.lua", {}, limits).value()->run("a", gas_left);
  BOOST_TEST(!ended.ok());
  BOOST_TEST(ended.text.find("out_of_memory (rows)") != ended.text.npos, ended.text);
}

BOOST_AUTO_TEST_CASE(a_test_cannot_propose_contracts) {
  const auto source = jobs(
      R"(a = function(t) t.call("mesh", "propose", { contract = "x", version = 1, source = "x" }) end)");
  auto gas_left = std::uint64_t{100'000'000};
  const auto ended =
      contracts::test_runner::make(source, "jobs.lua").value()->run("a", gas_left);
  BOOST_TEST(ended.text.find("forbidden") != ended.text.npos, ended.text);
}

BOOST_AUTO_TEST_SUITE_END()
