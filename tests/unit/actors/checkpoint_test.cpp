// Retention (S42) and checkpoints (S39), with the real executor and ledger, over many days of
// random operations.
#include "actors/machines/contract_executor/machine.hpp"
#include "actors/machines/history/verifiers.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/rows/dates.hpp"
#include "contracts/rows/index_change.hpp"
#include "storage/archive/archiver.hpp"
#include "storage/checkpoints/checkpoint_loader.hpp"
#include "storage/checkpoints/checkpoint_store.hpp"
#include "tests/unit/storage/storage_fixture.hpp"

#include <random>

namespace checkpoint_tests {

using namespace tallymesh;
using namespace tallymesh::storage;
using namespace tallymesh::storage::testing;
using contracts::make_row;

namespace {

constexpr std::int64_t day_ms = 86'400'000, first_day = 20'000;
constexpr char source[] = R"(local all = {"anyone"}
return { contract = "calls", version = 1,
  tables = {
    usage = { key = {"region", "day", "id"}, fields = { region = int64, day = date, id = int64, seconds = int64 },
              index = {{"seconds"}}, retire = { by = "day", after_days = 3 }, settles = true,
              read = all, store = all, delete = all, erase = all, distribute = all },
    claims = { key = {"number"}, fields = { number = int64, region = int64, day = date, id = int64 },
               references = {{ fields = {"region", "day", "id"}, table = "usage" }}, store = all, delete = all } },
  actions = { count = { may = all, params = {}, run = function(ctx) return #ctx.range("usage", nil, nil) end } } })";
const std::string usage = "calls.usage";

void must_not_fail(const error& why) { BOOST_FAIL(why.context); }

const contract_executor::machine& executor() {
  static const auto made = [] {
    contract_executor::genesis_facts facts;
    facts.mesh.parties = {{"a"}, {"b"}, {"c"}, {"d"}};
    for (node_index node = 0; node < 4; ++node)
      facts.mesh.put_account(node, "clerk", {.is_admin = true});
    auto parsed = contracts::parse(source, "calls.lua");
    require_ok(parsed);
    facts.contracts = {{*parsed, source, nullptr}};
    return *contract_executor::machine::make(std::move(facts));
  }();
  return made;
}

/// Does what executor and ledger writer of a node do.
struct replica {
  temporary_directory home;
  std::unique_ptr<ledger> chain;
  std::unique_ptr<batch_store> batches;
  std::size_t max_unstored = 0;
  contracts::overlay newer;
  contracts::engine engine;
  contracts::contract_set_ptr rules;
  std::vector<ledger_commit> unstored;
  digest last;

  void open() {
    chain = ledger::open(home / "ledger", test_domain()).value();
    batches = batch_store::open(home / "batches", test_domain(), chain.get()).value();
    last = chain->head()->execution;
    rules = contracts::rules_in_force(executor().base(), tables()).value();
  }
  contract_executor::ledger_tables tables() const { return {*chain, must_not_fail}; }

  const execution& run(const block_ptr& block, const std::vector<lane_tip>& cut,
                       const batch_ptr& ordered) {
    if (unstored.size() > max_unstored) store();
    const auto below = tables();
    const auto horizon = contracts::id_horizon(*rules, newer, below);
    const auto is_used = [&](const account_id& author, const operation_id& id) {
      for (const auto& commit : unstored)
        for (const auto& each : commit.result->receipts)
          if (each.id == id && each.author == author && each.height > horizon) return true;
      return chain->receipts.height_of(id, author).value() > horizon;
    };
    auto done =
        executor().execute(*block, {ordered}, last, {newer, below, is_used, engine, rules});
    require_ok(batches->put({&ordered, 1}));
    rules = done.rules;
    last = execution_digest(done.result);
    const bool is_checkpoint = std::ranges::any_of(done.result.changes, [](const change& each) {
      return !each.before && each.table == contracts::checkpoints::checkpoints_table;
    });
    unstored.push_back(
        {.block = block,
         .full_cut = cut,
         .finalization = make_certificate(item_kind::finalize, block->content.view, block->id),
         .result = std::make_shared<const execution>(std::move(done.result)),
         .execution = last,
         .indexes = std::move(done.indexes),
         .id_horizon = horizon,
         .is_checkpoint = is_checkpoint});
    return *unstored.back().result;
  }
  void store() {
    require_ok(chain->append(std::exchange(unstored, {})));
    newer.stored(chain->head()->height);
  }
  archive_status archive(const std::optional<given_up_blocks>& lost = {}) const {
    archiver mover(*chain, *batches, {{}, 20'000, "mesh.contracts"});
    if (lost) mover.give_up(*lost);
    while (mover.work(INT64_MAX / 2)) {
    }
    BOOST_TEST(mover.status().problem == "");
    return mover.status();
  }
  checkpoint_id hashed(block_height height) const {
    checkpoint_store store(*chain, *batches);
    for (result<bool> done = false; !done.value();)
      require_ok(done = store.hash_next(height));
    const auto all = store.list().value();
    return *std::ranges::find(all, height, &checkpoint_id::height);
  }
  value_map row(std::string_view table, const value_list& key) const {
    const auto found =
        chain->tables.row(table, *contracts::key_of(*rules->find_table(table), key))->row;
    return found ? contracts::stored_row(*found) : value_map();
  }
};

using snapshot = std::vector<std::pair<bytes, bytes>>;

/// `eager` stores each block at once. `lazy` executes several blocks on unstored ones.
struct mesh {
  replica eager, lazy;
  std::vector<replica*> replicas{&eager, &lazy};
  std::vector<lane_tip> cut = with_all_lanes({}, 4);
  std::vector<execution> results;
  std::vector<snapshot> snapshots; ///< of `usage` after each block
  std::int64_t day = first_day;
  std::uint64_t ids = 0;
  std::mt19937 random{1};

  mesh() {
    allow_archive_reads();
    lazy.max_unstored = 7;
    for (auto* each : replicas)
      each->open();
  }
  static std::string date(std::int64_t number) {
    return contracts::datetime_text(number * day_ms).substr(0, 10);
  }
  block_height height() const { return results.size(); }
  bytes key_of(const value_list& key) const {
    return *contracts::key_of(*eager.rules->find_table(usage), key);
  }

  receipt call(const std::string& contract, const std::string& action, value_map arguments,
               const std::string& author = "clerk", node_index lane = 0, std::uint64_t id = 0) {
    const auto time_ms = day * day_ms + static_cast<std::int64_t>(height());
    const operation sent{operation_number(id == 0 ? ++ids : id),
                         contract,
                         action,
                         std::move(arguments),
                         author,
                         time_ms + 1000};
    const auto ordered =
        seal(keyed_hash(lane), batch{0, lane, cut[lane].seq + 1, cut[lane].batch, {sent}});
    cut[lane] = ordered->tip();
    const auto head = eager.chain->head().value();
    const auto next = seal(keyed_hash(), block{.view = head.view + 1,
                                               .height = head.height + 1,
                                               .parent_view = head.view,
                                               .parent = head.block,
                                               .cut = {cut[lane]},
                                               .time_ms = time_ms});
    results.push_back(eager.run(next, cut, ordered));
    eager.store();
    for (auto* each : std::span(replicas).subspan(1)) {
      each->run(next, cut, ordered);
      BOOST_TEST_REQUIRE((each->last == eager.last), "results differ at height " << height());
    }
    auto& rows = snapshots.emplace_back();
    for (const auto stored = eager.chain->tables.rows(usage, {}, SIZE_MAX);
         const auto& each : *stored)
      rows.emplace_back(each.key, to_bytes(each.row));
    return results.back().receipts.empty() ? receipt{.detail = "skipped"}
                                           : results.back().receipts[0];
  }
  outcome store(const value_list& key, std::int64_t seconds, std::uint64_t id = 0) {
    const auto row =
        make_row({{"region", key[0]}, {"day", key[1]}, {"id", key[2]}, {"seconds", seconds}});
    return call("calls", "store", make_row({{"table", "usage"}, {"row", row}}), "clerk", 0, id)
        .result;
  }
  outcome claim(std::int64_t number, const value_list& key) {
    const auto row =
        make_row({{"number", number}, {"region", key[0]}, {"day", key[1]}, {"id", key[2]}});
    return call("calls", "store", make_row({{"table", "claims"}, {"row", row}})).result;
  }
  outcome settle(const std::string& key) {
    return call("settlement", "transfer",
                make_row({{"to", "b"}, {"amount", "1.00"}, {"table", usage}, {"key", key}}))
        .result;
  }
  void retire(const std::string& table = usage) {
    do {
      const auto step =
          contracts::number_in(eager.row(contracts::floors_table, {table}), "step");
      BOOST_TEST_REQUIRE(
          call("mesh", "retire", make_row({{"table", table}, {"step", step}}), "node").ok());
    } while (find(eager.row(contracts::floors_table, {table}), "cursor") != nullptr);
  }
  block_height checkpoint() {
    BOOST_TEST_REQUIRE(call("mesh", "checkpoint", {}, "node").changes > 0u);
    return height();
  }

  /// Claims make some rows stay beyond their time.
  void live(int days) {
    const auto below = [&](std::int64_t end) {
      return static_cast<std::int64_t>(random() % end);
    };
    for (const auto end = day + days; day < end; ++day) {
      retire();
      for (int i = 0; i < 16; ++i) {
        const value_list key{below(2), date(day - below(3) * below(3)), below(3)};
        const auto kind = below(10);
        if (kind < 6) store(key, below(100));
        if (kind == 6) call("calls", "delete", make_row({{"table", "usage"}, {"key", key}}));
        if (kind == 7) claim(below(4), key);
        if (kind == 8)
          call("calls", "delete",
               make_row({{"table", "claims"}, {"key", value_list{below(4)}}}));
        if (kind == 9) call("calls", "count", {});
      }
    }
  }

  /// In small pages.
  static snapshot rows_at(const ledger& chain, block_height at, const walk_range& within) {
    snapshot rows;
    for (bytes after;;) {
      const auto page = chain.tables.rows_at(usage, at, after, 1500, within);
      require_ok(page);
      for (const auto& each : page->rows)
        rows.emplace_back(each.key, to_bytes(each.row));
      if ((after = page->next).empty()) return rows;
    }
  }
  void check_past(const ledger& chain) {
    for (block_height at = 1; at <= height(); ++at) {
      BOOST_TEST_CONTEXT("height " << at) {
        BOOST_TEST_REQUIRE(
            (encode(chain.blocks.execution_of(at).value()) == encode(results[at - 1])));
        auto expected = snapshots[at - 1];
        if (at % 5 != 0 || expected.size() < 2) continue;
        BOOST_TEST_REQUIRE((rows_at(chain, at, {}) == expected));
        const auto [from, row] = expected[random() % (expected.size() / 2)];
        const auto to = expected[expected.size() - 1 - random() % (expected.size() / 2)].first;
        BOOST_TEST_REQUIRE(
            (to_bytes(chain.tables.row_at(usage, from, at).value().row.value()) == row));
        std::erase_if(expected, [&, first = from](const auto& each) {
          return each.first < first || each.first >= to;
        });
        BOOST_TEST_REQUIRE((rows_at(chain, at, {from, to}) == expected));
        std::ranges::reverse(expected);
        BOOST_TEST_REQUIRE((rows_at(chain, at, {from, to, true}) == expected));
      }
    }
  }

  /// Opens the loader anew for each chunk, as after a kill.
  void join(replica& newcomer, const checkpoint_id& served) const {
    const auto data = newcomer.home / "";
    const checkpoint_store store(*eager.chain, *eager.batches);
    for (std::uint64_t number = 0; number < served.chunks; ++number) {
      const auto loader = checkpoint_loader::open(data, test_domain(), served).value();
      const auto chunk = store.chunk(served.height, loader->progress().chunks).value();
      BOOST_TEST_REQUIRE(
          (chunks_digest(part_digest(chunk.part), chunk.rest) == loader->progress().rest));
      require_ok(loader->add({&chunk, 1}));
    }
    const auto loader = checkpoint_loader::open(data, test_domain(), served).value();
    for (const auto* name : {"calls.usage", "calls.claims"})
      for (const auto rows = loader->loaded().tables.rows(name, {}, SIZE_MAX);
           const auto& each : *rows)
        require_ok(loader->add_entries(
            contracts::index_changes(*eager.rules->find_table(name),
                                     {.table = name, .key = each.key, .after = each.row})));
    require_ok(loader->finish());
    BOOST_TEST_REQUIRE(checkpoint_loader::install(data, test_domain()).value());
    // A node that is killed now must still learn that it has joined.
    BOOST_TEST(checkpoint_loader::install(data, test_domain()).value());
    checkpoint_loader::discard(data);
    BOOST_TEST(!checkpoint_loader::install(data, test_domain()).value());
    newcomer.open();
  }
  void restore(const replica& to, block_height first, block_height last) const {
    for (auto at = first; at <= last; ++at) {
      const auto stored = eager.chain->blocks.at(at).value();
      const auto ordered = eager.batches->get(stored.block->content.cut[0]).value();
      const ledger_commit commit{
          stored.block,        stored.full_cut,
          stored.finalization, std::make_shared<const execution>(results[at - 1]),
          stored.execution,    {}};
      require_ok(to.batches->put({&ordered, 1}));
      require_ok(to.chain->catalogue.restore({&commit, 1}));
    }
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(checkpoints, mesh)

BOOST_AUTO_TEST_CASE(s42_old_heights_have_their_retired_rows) {
  live(20);
  BOOST_TEST(snapshots.back().size() < 30u);
  check_past(*eager.chain);
  BOOST_TEST(eager.archive().segments > 3u);
  check_past(*eager.chain);
}

BOOST_AUTO_TEST_CASE(s42_2_a_retired_row_is_neither_stored_nor_settled_again) {
  const value_list key{std::int64_t{1}, date(day), std::int64_t{1}};
  const auto text = "1," + date(day) + ",1";
  call("settlement", "define_currency",
       make_row({{"currency", "CNY"}, {"decimals", std::int64_t{2}}, {"limit", "100"}}));
  call("settlement", "open_period", make_row({{"period", "one"}}));
  store(key, 60);
  BOOST_TEST_REQUIRE((settle(text) == outcome::done));
  call("settlement", "close_period", make_row({{"period", "one"}}));
  call("settlement", "open_period", make_row({{"period", "two"}}));
  const auto confirm = [&](node_index node, const char* other) {
    return call("settlement", "confirm",
                make_row({{"period", "one"}, {"with", other}, {"revision", std::int64_t{1}}}),
                "clerk", node)
        .ok();
  };
  BOOST_TEST_REQUIRE(confirm(0, "b"));
  day += 10;
  retire();
  BOOST_TEST(snapshots.back().size() == 1u, "the payee can still dispute it");
  BOOST_TEST_REQUIRE(confirm(1, "a"));
  ++day;
  retire();
  for (const auto* table : {"calls.usage", "settlement.entries", "settlement.closed_rows"})
    BOOST_TEST(eager.chain->tables.rows(table, {}, 1)->empty(), table);
  BOOST_TEST((store(key, 60) == outcome::retired));
  BOOST_TEST((settle(text) == outcome::not_found));
  BOOST_TEST(contracts::units_in(eager.row("settlement.accounts", {"CNY", "b"}), "balance")
             == 10'000);
}

BOOST_AUTO_TEST_CASE(s42_3_a_large_table_retires_in_steps) {
  for (std::int64_t file = 0; file < 10; ++file) {
    value_list rows;
    for (std::int64_t id = 0; id < 1000; ++id)
      rows.push_back(value_list{date(day), id, file, id});
    BOOST_TEST_REQUIRE(call("calls", "store",
                            make_row({{"table", "usage"},
                                      {"fields", value_list{"day", "id", "region", "seconds"}},
                                      {"rows", rows},
                                      {"atomic", true},
                                      {"independent", false}}))
                           .changes
                       == 1000u);
  }
  day += 3;
  retire();
  BOOST_TEST(snapshots.back().size() == 10'000u);
  const auto before = height();
  ++day;
  retire();
  BOOST_TEST(height() > before + 1);
  BOOST_TEST(snapshots.back().empty());
  BOOST_TEST(eager.chain->tables.index_scan(usage, 0, {}, {}, 1)->entries.empty());
  BOOST_TEST(
      (call("mesh", "retire", make_row({{"table", usage}, {"step", std::int64_t{0}}})).result
       == outcome::forbidden));
}

BOOST_AUTO_TEST_CASE(s42_3_steps_skip_the_deleted_keys_of_an_earlier_table) {
  replicas = {&eager};
  auto commit = ledger_script().next({{usage, "\x01", {}}});
  commit.indexes.clear();
  require_ok(eager.chain->append({&commit, 1}));
  eager.last = commit.execution;
  results.push_back(*commit.result);
  store({std::int64_t{1}, date(day), std::int64_t{1}}, 60);
  day += 4;
  retire();
  BOOST_TEST(snapshots.back().empty());
}

BOOST_AUTO_TEST_CASE(s42_4_only_finished_deliveries_retire) {
  const value_list key{std::int64_t{1}, date(day), std::int64_t{1}};
  store(key, 60);
  for (int i = 0; i < 2; ++i) // the second one supersedes the first
    call("calls", "distribute",
         make_row({{"table", "usage"}, {"key", key}, {"to", make_row({{"party", "b"}})}}));
  day += 35;
  retire("distribution.deliveries");
  BOOST_TEST(eager.chain->tables.rows("distribution.deliveries", {}, 9)->size() == 2u);
  ++day;
  retire("distribution.deliveries");
  BOOST_TEST(eager.row("distribution.deliveries", {"b", std::int64_t{1}}).empty());
  BOOST_TEST(!eager.row("distribution.deliveries", {"b", std::int64_t{2}}).empty());
}

BOOST_AUTO_TEST_CASE(s42_5_an_erasure_reaches_a_retired_row) {
  const value_list key{std::int64_t{1}, date(day), std::int64_t{7}};
  store(key, 60);
  store(key, 61);
  live(8);
  eager.archive();
  const auto order =
      call("calls", "erase", make_row({{"table", "usage"}, {"key", key}, {"reason", "asked"}}));
  BOOST_TEST_REQUIRE(order.ok());
  for (std::vector<history_cursor> rest{{usage, key_of(key), {order.height, 0}}};
       !rest.empty();)
    rest = eager.chain->erasures.erase_histories(rest, 1).value().rest;
  const auto history = eager.chain->tables.history(usage, key_of(key), {}, 10).value().entries;
  BOOST_TEST_REQUIRE(history.size() == 3u);
  BOOST_TEST(history[0].change.is_retirement());
  for (const auto& each : history)
    BOOST_TEST((!each.change.before && !each.change.after));
}

BOOST_AUTO_TEST_CASE(s42_1_an_id_counts_for_35_days_and_then_leaves) {
  const auto count = [&] { return call("calls", "count", {}, "clerk", 0, 1'000'000); };
  const auto first = count();
  std::vector<block_height> heights;
  for (int week = 0; week < 5; ++week, day += 7) {
    heights.push_back(checkpoint());
    BOOST_TEST(count().detail == "skipped");
  }
  const auto before = eager.hashed(heights.back());
  const auto once =
      call("calls", "count", {}, "clerk", 0, 1); // the id of the node's operation is its own
  heights.push_back(checkpoint());
  BOOST_TEST(count().height > heights.back());
  BOOST_TEST(count().detail == "skipped");
  lazy.store();
  BOOST_TEST((lazy.hashed(heights[4]) == before),
             "an older checkpoint still has its first use");

  day += 7;
  checkpoint_store store(*eager.chain, *eager.batches);
  for (const auto oldest = checkpoint(); !store.prune_next(oldest).value();) {
  }
  BOOST_TEST(store.list()->size() == 1u);
  BOOST_TEST(eager.chain->receipts.height_of(operation_number(1), {"node", 0}).value() == 0u);
  BOOST_TEST(eager.chain->receipts.height_of(once.id, once.author).value() == once.height);
  BOOST_TEST(eager.chain->receipts.height_of(first.id, first.author).value() > first.height);
}

BOOST_AUTO_TEST_CASE(s39_a_quorum_of_equal_digests_certifies_a_checkpoint) {
  const auto at = static_cast<std::int64_t>(checkpoint());
  const auto confirm = [&](node_index node, std::uint8_t state, const char* author = "node") {
    call("mesh", "confirm_checkpoint", make_row({{"height", at}, {"digest", bytes(32, state)}}),
         author, node);
    return find(eager.row(contracts::checkpoints::checkpoints_table, {at}), "digest")
           != nullptr;
  };
  BOOST_TEST(!confirm(0, 1));
  BOOST_TEST(!confirm(1, 2));
  BOOST_TEST(!confirm(1, 1)); // its first report counts
  BOOST_TEST(!confirm(2, 1));
  BOOST_TEST(!confirm(3, 1, "clerk"));
  BOOST_TEST(confirm(3, 1));

  BOOST_TEST(call("mesh", "checkpoint", {}, "node", 1).changes == 0u);
  BOOST_TEST(call("mesh", "checkpoint", {}).changes == 1u);
  BOOST_TEST(call("mesh", "checkpoint", {}).detail == "too_often");
}

BOOST_AUTO_TEST_CASE(s39_3_the_digest_does_not_depend_on_what_happens_later) {
  live(8);
  const value_list key{std::int64_t{0}, date(day + 9), std::int64_t{7}};
  store(key, 60);
  const auto at = checkpoint();
  const auto at_once = eager.hashed(at);
  const auto order =
      call("calls", "erase", make_row({{"table", "usage"}, {"key", key}, {"reason", "asked"}}));
  live(8);
  lazy.store();
  for (std::vector<history_cursor> rest{{usage, key_of(key), {order.height, 0}}};
       !rest.empty();)
    rest = lazy.chain->erasures.erase_histories(rest, 1).value().rest;
  lazy.archive();
  BOOST_TEST((lazy.hashed(at) == at_once));
}

BOOST_AUTO_TEST_CASE(s40_a_node_that_has_joined_computes_the_same_and_gets_the_same_history) {
  live(12);
  const auto served = eager.hashed(checkpoint());
  replica newcomer;
  join(newcomer, served);
  replicas.push_back(&newcomer);
  live(9);
  const auto next = checkpoint();
  newcomer.store();
  const auto& chain = *newcomer.chain;
  BOOST_TEST((newcomer.hashed(next) == eager.hashed(next)));
  BOOST_TEST((newcomer.hashed(served.height) == served));
  BOOST_TEST((chain.log.root(next).value() == eager.chain->log.root(next).value()));

  const auto is_refused = [](const auto& read) { return !read && is_archived(read.error()); };
  BOOST_TEST(is_refused(chain.tables.rows_at(usage, served.height - 1, {}, SIZE_MAX)));
  BOOST_TEST(is_refused(chain.tables.history(usage, snapshots[10].front().first, {}, 1)));
  const auto newest = chain.tables.table_history(usage, {}, 0, SIZE_MAX, SIZE_MAX).value();
  BOOST_TEST(is_refused(chain.tables.table_history(usage, newest.next, 0, SIZE_MAX, SIZE_MAX)));

  for (block_height first = 1; first != 0; first = newcomer.archive().wanted.first) {
    const auto missing = chain.catalogue.missing_from(first).value().value();
    BOOST_TEST_REQUIRE((missing.log_root == eager.chain->log.root(served.height).value()));
    restore(newcomer, missing.first, std::min(missing.first + 30, missing.last));
  }
  BOOST_TEST(!chain.catalogue.has_gap().value());
  check_past(chain);
  BOOST_TEST((chain.log.path(5, next).value() == eager.chain->log.path(5, next).value()));
  BOOST_TEST(
      chain.tables.table_history(usage, {}, 0, SIZE_MAX, SIZE_MAX)->entries.size()
      == eager.chain->tables.table_history(usage, {}, 0, SIZE_MAX, SIZE_MAX)->entries.size());
}

BOOST_AUTO_TEST_CASE(s41_4_an_erasure_reaches_the_blocks_before_those_that_a_node_lacks) {
  const auto row = [&](std::int64_t seconds) {
    return make_row({{"region", std::int64_t{77}},
                     {"day", date(day + 90)},
                     {"id", std::int64_t{1}},
                     {"seconds", seconds}});
  };
  const auto key = key_of({std::int64_t{77}, date(day + 90), std::int64_t{1}});
  std::vector<block_height> heights;
  for (const std::int64_t seconds : {1, 2, 3}) {
    const auto stored =
        call("calls", "store", make_row({{"table", "usage"}, {"row", row(seconds)}}));
    BOOST_TEST_REQUIRE(stored.ok());
    heights.push_back(stored.height);
  }
  replica newcomer;
  join(newcomer, eager.hashed(checkpoint()));
  restore(newcomer, 1, heights[1]);

  for (std::vector<history_cursor> rest{{usage, key, {height(), 0}}}; !rest.empty();)
    rest = newcomer.chain->erasures.erase_histories(rest, 1).value().rest;

  for (const auto fetched : {heights[0], heights[1]})
    BOOST_TEST(erased_parts(newcomer.chain->blocks.execution_of(fetched).value()) > 0u);
}

BOOST_AUTO_TEST_CASE(s41_6_a_node_gets_the_blocks_after_those_that_are_given_up) {
  live(12);
  const auto served = eager.hashed(checkpoint());
  replica newcomer;
  join(newcomer, served);
  replicas.push_back(&newcomer);
  live(2);
  newcomer.store();
  const auto& chain = *newcomer.chain;
  restore(newcomer, 1, 4);
  constexpr block_height last_lost = 21;
  const history_item item{history_item::kind::start, served.height, last_lost + 1};
  const auto path = eager.chain->log.path(item.number, item.height).value();
  auto last_cut = eager.chain->catalogue.cut_after(last_lost).value();
  std::erase_if(last_cut, [](const lane_tip& tip) { return tip.seq == 0; });

  newcomer.archive(
      given_up_blocks{{5, last_lost}, last_cut, history::left_subtrees(item, path)});
  BOOST_TEST_REQUIRE(newcomer.archive().wanted.first == item.number);
  restore(newcomer, item.number, served.height);

  BOOST_TEST((newcomer.archive().lacking == std::vector<height_range>{{5, last_lost}}));
  BOOST_TEST(!chain.catalogue.has_gap().value());
  BOOST_TEST(chain.blocks.execution_of(4).has_value());
  BOOST_TEST(chain.blocks.execution_of(last_lost).error().reason == "given_up");
  for (auto at = item.number; at <= height(); ++at)
    BOOST_TEST(
        (chain.log.path(at, height()).value() == eager.chain->log.path(at, height()).value()));
}

BOOST_AUTO_TEST_CASE(s41_3_a_lost_segment_is_made_again) {
  live(10);
  lazy.store();
  lazy.archive();
  const std::set<fs::path> files{fs::directory_iterator(lazy.home / "archive"), {}};
  fs::remove(*std::next(files.begin()));
  const auto damaged = lazy.archive();
  BOOST_TEST_REQUIRE(damaged.damaged == 1u);
  const auto missing = lazy.chain->catalogue.missing_from(damaged.wanted.first).value().value();
  BOOST_TEST((missing.log_root == eager.chain->log.root(missing.last).value()));
  require_ok(lazy.chain->erasures.set_erased_through(height()));
  restore(lazy, missing.first, missing.last);
  BOOST_TEST(lazy.archive().damaged == 0u);
  check_past(*lazy.chain);
  BOOST_TEST(lazy.chain->erasures.has_fetched_blocks().value());
  require_ok(lazy.chain->erasures.repeat_erasures());
  BOOST_TEST(lazy.chain->erasures.erased_through().value() == missing.first - 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace checkpoint_tests
