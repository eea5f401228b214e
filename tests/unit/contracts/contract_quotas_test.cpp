// Quotas of execution (S33) and budgets of bytes (S34), with the real executor. Batches come
// as a faulty node would send them: no gateway or mempool has limited them.
#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/rows/memory_source.hpp"
#include "tests/unit/actors/mempool_fixture.hpp"

#include <random>

namespace contract_quotas_tests {

using namespace tallymesh;
using namespace tallymesh::contract_executor;

namespace {

constexpr char source[] = R"(return { contract = "work", version = 1,
  tables = { notes = { key = {"id"}, fields = { id = int64, text = text{max=200000}, count = optional(int64) }, store = {"anyone"}, erase = {"anyone"} },
    tags = { key = {"id"}, fields = { id = text{max=200}, a = optional(int64), b = optional(int64) }, index = { {"a"}, {"b"}, {"a", "b"} }, store = {"anyone"} },
    plain = { key = {"id"}, fields = { id = text{max=200} }, store = {"anyone"} } },
  actions = {
    spin = { may = {"anyone"}, params = { rounds = int64 }, run = function(ctx, p)
      for i = 1, p.rounds do end end },
    fill = { may = {"anyone"}, params = { rows = int64, letter = text{max=1} }, run = function(ctx, p)
      local text = string.rep(p.letter, 100000)
      for i = 1, p.rows do ctx.store("notes", { id = i, text = text }) end end } } })";

constexpr std::int64_t endless = 1'000'000'000, medium = 20'000;
constexpr node_index mall = 3; ///< a party that node 0 hosts

machine make_machine(std::uint64_t bytes_per_day) {
  genesis_facts facts;
  facts.mesh.parties = {
      {"a"}, {"b"}, {"c"}, {.name = "mall", .role = contracts::node_role::none, .host = 0}};
  for (node_index node = 0; node <= mall; ++node) {
    facts.mesh.parties[node].bytes_per_day = bytes_per_day;
    for (int i = 0; i < 50; ++i) {
      contracts::account user{.granted = contracts::scope_set::all()};
      user.is_admin = i == 1;
      facts.mesh.put_account(node, "user" + std::to_string(i), user);
    }
  }
  facts.contracts = {{*contracts::parse(source, "work.lua"), source, nullptr}};
  return *machine::make(std::move(facts));
}

struct chain {
  explicit chain(std::uint64_t bytes_per_day = contracts::default_bytes_per_day)
      : executor(make_machine(bytes_per_day)) {}

  operation call(int user, std::string action, value_map arguments,
                 std::string contract = "work") {
    return {mempool_test::operation_of(++numbers).id,
            std::move(contract),
            std::move(action),
            std::move(arguments),
            "user" + std::to_string(user),
            time_ms + limits::max_validity_ms,
            {}};
  }
  operation spin(int user, std::int64_t rounds) {
    return call(user, "spin", {{"rounds", rounds}});
  }
  std::vector<operation> spins(std::size_t count, int users = 1) {
    std::vector<operation> all;
    for (std::size_t i = 0; i < count; ++i)
      all.push_back(spin(static_cast<int>(i) % users, endless));
    return all;
  }
  static std::vector<operation> of_mall(std::vector<operation> all) {
    for (auto& each : all)
      each.home = mall;
    return all;
  }

  /// Executes a block with a batch for each of these lanes.
  execution run(std::map<node_index, std::vector<operation>> lanes = {}) {
    std::vector<batch_ptr> ordered;
    sealed_block block;
    block.content.height = ++height;
    block.content.time_ms = time_ms;
    for (auto& [lane, operations] : lanes) {
      ordered.push_back(
          seal(mempool_test::keys_of(lane), {1, lane, height, {}, std::move(operations)}));
      batches[ordered.back()->tip()] = ordered.back();
    }
    const auto has_receipt = [&](const account_id& author, const operation_id& id) {
      return ids.contains({author, id});
    };
    auto executed =
        executor.execute(block, ordered, last_digest,
                         {newer, stored, has_receipt, engine, rules, nullptr, &scheduler});
    rules = executed.rules;
    stored.apply(height, executed.result.changes, executed.indexes);
    newer.stored(height);
    for (const auto& each : executed.result.receipts)
      BOOST_TEST_REQUIRE(ids.emplace(each.author, each.id).second, "executed twice");
    for (const auto& each : executed.result.usage)
      usage[each.node] = each;
    last_digest = execution_digest(executed.result);
    resume_after_ms = executed.result.resume_after_ms;
    return std::move(executed.result);
  }
  /// The empty block that a leader proposes for deferred operations.
  execution resume() {
    BOOST_TEST_REQUIRE(resume_after_ms.has_value());
    time_ms += *resume_after_ms;
    return run();
  }
  void restart() {
    std::vector<node_usage> records;
    for (const auto& [node, record] : usage)
      records.push_back(*decode<node_usage>(encode(record)));
    scheduler = {records, [&](const lane_tip& tip) { return batches.at(tip); }};
  }

  machine executor;
  contracts::contract_set_ptr rules = executor.base();
  contracts::memory_source stored;
  contracts::overlay newer;
  contracts::engine engine;
  quotas::scheduler scheduler;
  std::set<std::pair<account_id, operation_id>> ids;
  std::map<lane_tip, batch_ptr> batches;
  std::map<node_index, node_usage> usage;
  block_height height = 0;
  std::int64_t time_ms = 1'000'000;
  std::uint32_t numbers = 0;
  digest last_digest;
  std::optional<std::int64_t> resume_after_ms;
};

std::uint64_t gas_in(const execution& block, std::optional<node_index> node = {}) {
  std::uint64_t gas = 0;
  for (const auto& each : block.receipts)
    if (!node || each.author.home == node) gas += each.gas;
  return gas;
}

bool has_done(const execution& block, const operation& operation) {
  const auto found = std::ranges::find(block.receipts, operation.id, &receipt::id);
  return found != block.receipts.end() && found->result == outcome::done;
}

} // namespace

BOOST_AUTO_TEST_SUITE(contract_quotas)

BOOST_AUTO_TEST_CASE(
    s33_a_block_has_little_gas_whatever_it_orders_and_cheap_operations_do_not_wait) {
  chain mesh;
  auto attack = mesh.spins(1000, 40);
  const auto colleague = mesh.spin(45, 1), other = mesh.spin(0, 1);
  attack.push_back(colleague);
  const auto block = mesh.run({{0, attack}, {1, mesh.spins(1000)}, {2, {other}}});
  BOOST_TEST(gas_in(block) <= quotas::block_gas + contracts::default_operation_gas);
  BOOST_TEST(has_done(block, colleague));
  BOOST_TEST(has_done(block, other));
}

BOOST_AUTO_TEST_CASE(s33_deferred_operations_run_once_and_in_the_order_of_their_account) {
  chain mesh;
  const std::vector first{mesh.spin(0, endless), mesh.spin(0, endless), mesh.spin(0, 1),
                          mesh.spin(0, medium)};
  const std::vector second{first[2], mesh.spin(0, 1)};
  std::vector<operation_id> order;
  const auto note = [&](const execution& block) {
    for (const auto& each : block.receipts)
      order.push_back(each.id);
  };
  note(mesh.run({{0, first}}));
  note(mesh.run({{0, second}}));
  while (mesh.resume_after_ms)
    note(mesh.resume());
  BOOST_TEST(
      (order == std::vector{first[0].id, first[1].id, first[2].id, first[3].id, second[1].id}));
  BOOST_TEST(mesh.usage.at(0).backlog.empty());
}

BOOST_AUTO_TEST_CASE(s33_nodes_get_equal_shares_however_many_accounts_they_use) {
  chain mesh;
  const auto start_ms = mesh.time_ms;
  mesh.run({{0, mesh.spins(40, 40)}, {1, mesh.spins(40)}});
  std::int64_t gas[2] = {};
  for (int i = 0; i < 12; ++i) {
    const auto block = mesh.resume();
    gas[0] += gas_in(block, 0);
    gas[1] += gas_in(block, 1);
  }
  BOOST_TEST(std::abs(gas[0] - gas[1]) <= std::int64_t{2 * contracts::default_operation_gas});
  BOOST_TEST(gas[0] > 0);
  const auto seconds = (mesh.time_ms - start_ms) / 1000.0;
  BOOST_TEST(gas[0] + gas[1] <= 1.5 * seconds * quotas::shared_gas_per_second);
}

BOOST_AUTO_TEST_CASE(s33_a_hosted_party_is_one_account_of_its_host) {
  chain mesh;
  mesh.run({{0, mesh.of_mall(mesh.spins(40, 40))}});
  mesh.run({{0, mesh.spins(40)}});
  mesh.restart();
  std::int64_t lead = 0;
  for (int i = 0; i < 12; ++i) {
    const auto block = mesh.resume();
    lead += gas_in(block, mall) - gas_in(block, 0);
  }
  BOOST_TEST(std::abs(lead) <= std::int64_t{2 * contracts::default_operation_gas});
  BOOST_TEST(!mesh.usage.contains(mall));
}

BOOST_AUTO_TEST_CASE(s34_the_host_does_not_pay_for_what_a_party_sends_as_a_guest_elsewhere) {
  chain mesh;
  const auto key = signing_key::generate();
  auto admitting = mesh.rules->mesh();
  admitting.put_account(
      mall, "user0",
      {.key = key.public_part(), .admitted = {"b"}, .granted = contracts::scope_set::all()});
  mesh.rules = mesh.rules->with_mesh(admitting);
  auto sent = mesh.of_mall(mesh.spins(3));
  for (auto& each : sent)
    each.author_signature = key.sign(author_signing_digest({}, mall, each).raw);
  for (mesh.run({{1, sent}}); mesh.resume_after_ms; mesh.resume())
    mesh.restart();
  BOOST_TEST(mesh.ids.size() == sent.size());
  BOOST_TEST((!mesh.usage.contains(0) && mesh.usage.at(1).budget_used_bytes > 0));
}

BOOST_AUTO_TEST_CASE(s33_what_a_party_has_left_waiting_runs_once_at_its_new_host) {
  chain mesh;
  auto waiting = mesh.of_mall(mesh.spins(20));
  waiting.push_back(mesh.of_mall({mesh.spin(0, 1)})[0]);
  BOOST_TEST_REQUIRE(!has_done(mesh.run({{0, waiting}}), waiting.back()));
  auto moved = mesh.rules->mesh();
  moved.parties[mall].host = 1;
  moved.parties[mall].moved_height = mesh.height;
  mesh.rules = mesh.rules->with_mesh(moved);
  BOOST_TEST(mesh.run().receipts.empty());
  BOOST_TEST(mesh.usage.at(0).backlog.empty());
  BOOST_TEST(has_done(mesh.run({{1, {waiting.back()}}}), waiting.back()));
}

BOOST_AUTO_TEST_CASE(s33_an_account_that_is_alone_gets_more) {
  const auto duration_ms = [](bool is_alone) {
    chain mesh;
    if (!is_alone) mesh.run({{1, {mesh.spin(0, 1)}}});
    const auto start_ms = mesh.time_ms;
    for (mesh.run({{0, mesh.spins(8)}}); mesh.resume_after_ms;)
      mesh.resume();
    return mesh.time_ms - start_ms;
  };
  BOOST_TEST(4 * duration_ms(true) < duration_ms(false));
}

BOOST_AUTO_TEST_CASE(s33_a_colleague_of_a_heavy_user_waits_for_one_operation_at_most) {
  chain mesh;
  mesh.run({{0, mesh.spins(100)}});
  mesh.resume();
  std::vector<operation> own;
  for (int i = 0; i < 20; ++i)
    own.push_back(mesh.spin(1, medium));
  const auto start_ms = mesh.time_ms;
  for (auto block = mesh.run({{0, own}}); !has_done(block, own.back()); block = mesh.resume())
    BOOST_TEST_REQUIRE(mesh.time_ms - start_ms < 500);
  BOOST_TEST(mesh.ids.size() <= own.size() + 3);
}

BOOST_AUTO_TEST_CASE(s33_operations_are_executed_while_a_leader_has_stopped_block_time) {
  chain mesh;
  mesh.run({{0, mesh.spins(3)}});
  while (mesh.resume_after_ms) {
    mesh.run();
    BOOST_TEST_REQUIRE(mesh.height < 20u);
  }
}

BOOST_AUTO_TEST_CASE(s34_without_bytes_operations_wait_and_only_reserved_ones_pass) {
  chain mesh(1 << 20);
  const auto fill = mesh.call(0, "fill", {{"letter", "a"}, {"rows", std::int64_t{20}}});
  const auto later = mesh.spin(1, 1), other = mesh.spin(0, 1);
  const auto vote = mesh.call(1, "approve", {{"proposal", std::string(32, '0')}}, "mesh");
  const auto pretended = mesh.call(2, "approve", vote.arguments.decoded(), "mesh");
  const auto block = mesh.run({{0, {fill, later, vote, pretended}}, {1, {other}}});
  BOOST_TEST(std::ranges::count(block.receipts, pretended.id, &receipt::id) == 0);
  BOOST_TEST(has_done(block, fill));
  BOOST_TEST(has_done(block, other));
  BOOST_TEST(std::ranges::count(block.receipts, later.id, &receipt::id) == 0);
  BOOST_TEST(std::ranges::count(block.receipts, vote.id, &receipt::id) == 1);

  BOOST_TEST(*mesh.resume_after_ms > 70'000'000, "two budgets were used");
  mesh.time_ms += *mesh.resume_after_ms - 3 * quotas::refill_step_ms;
  BOOST_TEST(mesh.run().usage.empty(), "waiting adds nothing to the blocks of others");
  while (!has_done(mesh.resume(), later)) {
  }
}

BOOST_AUTO_TEST_CASE(s34_one_request_cannot_use_more_than_half_of_the_budget) {
  chain mesh(20 << 20);
  std::vector<operation> greedy;
  for (char letter = 'a'; letter <= 'z'; ++letter)
    greedy.push_back(
        mesh.call(0, "fill", {{"letter", std::string(1, letter)}, {"rows", std::int64_t{5}}}));
  for (mesh.run({{0, greedy}}); *mesh.resume_after_ms < 1000;)
    mesh.resume();
  BOOST_TEST(mesh.usage.at(0).budget_used_bytes < 12u << 20);
  const auto colleague = mesh.spin(2, 1);
  BOOST_TEST(has_done(mesh.run({{0, {colleague}}}), colleague));

  mesh.time_ms += limits::max_validity_ms;
  while (mesh.resume_after_ms)
    mesh.resume();
  BOOST_TEST(mesh.ids.size() == greedy.size() + 1);
}

BOOST_AUTO_TEST_CASE(s33_votes_keep_their_place_among_the_operations_of_their_account) {
  for (const bool vote_is_first : {false, true}) {
    chain mesh;
    mesh.run({{0, mesh.spins(3)}});
    std::vector own{
        mesh.spin(1, vote_is_first ? 1 : medium),
        mesh.call(1, "change_account", {{"active", false}, {"name", "user9"}}, "mesh")};
    if (vote_is_first) std::swap(own[0], own[1]);
    std::vector<operation_id> order;
    for (auto block = mesh.run({{0, own}});; block = mesh.resume()) {
      for (const auto& each : block.receipts)
        if (each.author.name == "user1") order.push_back(each.id);
      if (!mesh.resume_after_ms) break;
    }
    BOOST_TEST((order == std::vector{own[0].id, own[1].id}));
  }
}

BOOST_AUTO_TEST_CASE(s33_cheap_deferred_operations_of_one_node_do_not_starve_another) {
  chain mesh;
  auto flood = mesh.spins(2);
  for (int i = 0; i < 8000; ++i)
    flood.push_back(mesh.spin(0, 500));
  const auto honest = mesh.spin(0, medium);
  mesh.run({{0, flood}, {1, {mesh.spin(0, endless), mesh.spin(0, endless), honest}}});
  while (!has_done(mesh.resume(), honest)) {
  }
  BOOST_TEST(!mesh.usage.at(0).backlog.empty());
}

BOOST_AUTO_TEST_CASE(s33_a_deferred_operation_counts_once_and_with_its_whole_size) {
  chain mesh;
  mesh.run({{0, mesh.spins(5)}});
  const auto padded = mesh.call(0, std::string(100'000, 'x'), {});
  mesh.run({{0, {padded, padded}}});
  const auto& last = mesh.usage.at(0).backlog.at(1);
  BOOST_TEST(last.operations == 1u);
  BOOST_TEST(last.size_bytes > 100'000u);
}

BOOST_AUTO_TEST_CASE(s33_short_operations_that_rewrite_long_rows_need_credit) {
  chain mesh;
  const auto store = [&](value_map row) {
    return mesh.call(0, "store", {{"row", std::move(row)}, {"table", "notes"}});
  };
  mesh.run({{0, {store({{"id", std::int64_t{1}}, {"text", std::string(3000, 'x')}})}}});
  std::vector<operation> updates;
  for (std::int64_t i = 0; i < 4000; ++i)
    updates.push_back(store({{"count", i}, {"id", std::int64_t{1}}}));
  const auto block = mesh.run({{0, updates}});
  BOOST_TEST(block.receipts.at(0).gas < quotas::base_gas);
  BOOST_TEST(block.changes.size() < 1000u);
}

BOOST_AUTO_TEST_CASE(s33_deferred_operations_end_with_the_keys_of_their_node) {
  chain mesh;
  mesh.run({{0, mesh.spins(5)}});
  auto facts = mesh.rules->mesh();
  facts.parties[0].rekeyed_epoch = 1;
  mesh.rules = mesh.rules->with_mesh(std::move(facts));
  while (mesh.resume_after_ms)
    BOOST_TEST(mesh.resume().receipts.empty());
}

BOOST_AUTO_TEST_CASE(
    s33_deferred_operations_of_a_forwarded_batch_survive_a_restart_but_no_new_key) {
  chain mesh;
  const auto set_link_key = [&](const public_key& key) {
    auto facts = mesh.rules->mesh();
    facts.parties[2].link_key = key;
    mesh.rules = mesh.rules->with_mesh(std::move(facts));
  };
  const auto key = signing_key::generate();
  set_link_key(key.public_part());
  auto forwarded = mesh.spins(8);
  sign_forwarded_batch({}, 2, forwarded, key.public_part(),
                       [&](bytes_view x) { return key.sign(x); });
  mesh.run({{0, forwarded}});
  BOOST_TEST(!mesh.resume().receipts.empty());
  mesh.restart();
  BOOST_TEST(!mesh.resume().receipts.empty());
  BOOST_TEST_REQUIRE(mesh.resume_after_ms.has_value());
  set_link_key(signing_key::generate().public_part());
  while (mesh.resume_after_ms)
    BOOST_TEST(mesh.resume().receipts.empty());
}

BOOST_AUTO_TEST_CASE(s33_an_operation_of_an_account_that_its_block_adds_can_be_deferred) {
  chain mesh;
  mesh.run({{0,
             {mesh.call(1, "change_account",
                        {{"bytes_per_day", std::int64_t{1}}, {"name", "user2"}}, "mesh")}}});
  const auto add = mesh.call(1, "add_account",
                             {{"name", "user77"}, {"scopes", value_list{"write"}}}, "mesh");
  const auto first = mesh.spin(77, medium);
  mesh.time_ms += 1000;
  // The calls of user2 are a backlog, although the node has credit.
  const auto block = mesh.run({{0, {add, mesh.spin(2, 1), mesh.spin(2, 1), first}}});
  BOOST_TEST(has_done(block, first));
}

BOOST_AUTO_TEST_CASE(s33_a_set_of_cheap_rows_does_not_wait_for_credit) {
  chain mesh;
  value_list rows;
  for (std::int64_t id = 0; id < 1000; ++id)
    rows.emplace_back(value_list{id, "text"});
  auto ordered = mesh.spins(3);
  ordered.push_back(mesh.call(7, "store",
                              {{"atomic", true},
                               {"fields", value_list{"id", "text"}},
                               {"independent", false},
                               {"rows", rows},
                               {"table", "notes"}}));
  BOOST_TEST(has_done(mesh.run({{0, ordered}}), ordered.back()));
}

BOOST_AUTO_TEST_CASE(s33_an_erasure_refuses_the_writes_of_its_row_that_were_ordered_before_it) {
  chain mesh;
  const auto store = [&](std::int64_t id, const std::string& text) {
    return mesh.call(0, "store",
                     {{"row", value_map{{"id", id}, {"text", text}}}, {"table", "notes"}});
  };
  const auto erase = mesh.call(
      0, "erase",
      {{"key", value_list{std::int64_t{1}}}, {"reason", "asked"}, {"table", "notes"}});
  mesh.run({{1, {store(1, "first")}}});
  auto expiring = store(1, "expires");
  expiring.valid_until_ms = mesh.time_ms;
  const auto fill = mesh.call(0, "fill", {{"letter", "x"}, {"rows", std::int64_t{1}}});
  const std::vector refused{store(1, "old"), store(1, "new"), fill, expiring};
  const auto other_row = store(2, "other"), later = store(1, "later");
  auto waiting = mesh.spins(3);
  waiting.insert(waiting.end(), refused.begin(), refused.end());
  waiting.push_back(other_row);
  mesh.run({{0, waiting}});

  BOOST_TEST_REQUIRE(has_done(mesh.run({{1, {erase}}}), erase));
  mesh.run({{0, {later}}, {1, {store(1, "new")}}});
  mesh.restart();
  std::map<operation_id, receipt> receipts;
  while (mesh.resume_after_ms) {
    const auto block = mesh.resume();
    for (const auto& each : block.receipts)
      receipts[each.id] = each;
  }

  for (const auto& each : refused) {
    const auto& answer = receipts.at(each.id);
    BOOST_TEST(
        (answer.result == (each.id == expiring.id ? outcome::expired : outcome::wrong_state)));
    BOOST_TEST(answer.events_erased.has_value());
  }
  for (const auto& each : {other_row, later}) {
    BOOST_TEST((receipts.at(each.id).result == outcome::done));
    BOOST_TEST(!receipts.at(each.id).events_erased.has_value());
  }
}

BOOST_AUTO_TEST_CASE(s34_the_lane_pays_for_what_no_account_answers_for) {
  chain mesh;
  auto forged = mesh.call(0, "spin", {{"rounds", std::string(100'000, 'x')}}), unknown = forged;
  forged.home = 1;
  unknown.author = "nobody";
  mesh.run({{0, {forged, unknown}}});
  BOOST_TEST(mesh.usage.at(0).budget_used_bytes > 200'000u);
  BOOST_TEST(!mesh.usage.contains(1));
}

BOOST_AUTO_TEST_CASE(s33_a_node_that_restarts_after_each_block_computes_the_same) {
  for (unsigned seed = 0; seed < 5; ++seed) {
    chain steady(2 << 20), restarted(2 << 20);
    std::mt19937 random(seed);
    std::size_t ordered = 0;
    for (int i = 0; i < 60 || steady.resume_after_ms; ++i) {
      std::map<node_index, std::vector<operation>> lanes;
      for (auto count = i < 60 ? random() % 12 : 0; count > 0; --count, ++ordered) {
        const int user = random() % 4, kind = random() % 30;
        lanes[random() % 3].push_back(
            kind == 0 ? steady.call(
                user, "fill",
                {{"letter", std::string(1, 'a' + i % 26)}, {"rows", std::int64_t{3}}})
            : kind < 4
                ? steady.call(user, "approve", {{"proposal", std::string(32, '0')}}, "mesh")
                : steady.spin(user, kind < 15 ? 1 : random() % 400'000));
      }
      if (const node_index node = random() % 12; i < 60 && node < 3) {
        const auto name = "user" + std::to_string(2 + random() % 2);
        lanes[node].insert(lanes[node].begin(),
                           steady.call(1, "change_account",
                                       {{"active", random() % 3 > 0},
                                        {"bytes_per_day", std::int64_t(random() % 2 * 5000)},
                                        {"name", name}},
                                       "mesh"));
        ++ordered;
      }
      restarted.time_ms = steady.time_ms += i < 60 ? random() % 5 : *steady.resume_after_ms;
      steady.run(lanes);
      restarted.run(lanes);
      restarted.restart();
      BOOST_TEST_REQUIRE(steady.last_digest.hex() == restarted.last_digest.hex());
    }
    BOOST_TEST(steady.ids.size() == ordered);
  }
}

BOOST_AUTO_TEST_CASE(s34_index_entries_are_charged) {
  const auto price_in = [](const char* table) {
    chain mesh;
    mesh.run(
        {{0,
          {mesh.call(0, "store",
                     {{"row", value_map{{"id", std::string(200, 'k')}}}, {"table", table}})}}});
    return mesh.usage[0].budget_used_bytes;
  };
  BOOST_TEST(price_in("tags") >= price_in("plain") + 3 * 2 * 200); // each entry has the key
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_quotas_tests
