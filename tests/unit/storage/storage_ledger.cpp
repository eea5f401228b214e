#include "storage/ledger/ledger.hpp"
#include "storage/record.hpp"

#include "storage_fixture.hpp"

#include <random>
#include <set>
#include <thread>

namespace storage_ledger_tests {

using namespace tallymesh;
using namespace tallymesh::storage;
using namespace tallymesh::storage::testing;

BOOST_AUTO_TEST_SUITE(storage_ledger)

using steps = std::vector<ledger_script::step>;

static std::unique_ptr<ledger> open_ledger(const fs::path& path) {
  auto opened = ledger::open(path, test_domain());
  require_ok(opened);
  return std::move(*opened);
}

static bytes raw(std::string_view text) { return ledger_script::raw(text); }

static void same_head(const ledger_head& a, const ledger_head& b) {
  BOOST_TEST(a.height == b.height);
  BOOST_TEST(a.view == b.view);
  BOOST_TEST((a.block == b.block));
  BOOST_TEST(a.time_ms == b.time_ms);
  BOOST_TEST((a.full_cut == b.full_cut));
  BOOST_TEST((a.execution == b.execution));
}

BOOST_AUTO_TEST_CASE(an_empty_ledger_is_at_genesis) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  same_head(*store->head(), ledger_script().head());
  BOOST_TEST(store->tables.counts()->empty());
  BOOST_TEST(is_error(store->blocks.at(1), errc::not_found));
  BOOST_TEST(is_error(store->blocks.range(1, 10, 1 << 20), errc::not_found));
  BOOST_TEST(!store->tables.row("orders.orders", raw("k"))->row);
}

BOOST_AUTO_TEST_CASE(blocks_executions_rows_and_receipts_are_there_after_reopening) {
  const temporary_directory home;
  ledger_script script;
  const std::vector<ledger_commit> both{
      script.next({{"orders.orders", "k1", "first"}, {"orders.lines", "k1", "line"}}, false),
      script.next({{"orders.orders", "k1", "second"}, {"orders.orders", "k2", "other"}})};
  require_ok(open_ledger(home / "ledger")->append(both));

  const auto store = open_ledger(home / "ledger");
  same_head(*store->head(), script.head());
  const auto block = store->blocks.at(1);
  require_ok(block);
  BOOST_TEST((block->block->body == both[0].block->body));
  BOOST_TEST((block->block->signed_by == both[0].block->signed_by));
  BOOST_TEST((block->full_cut == both[0].full_cut));
  BOOST_TEST((block->execution == both[0].execution));
  BOOST_TEST(!block->finalization);
  BOOST_TEST((store->blocks.at(2)->finalization == both[1].finalization));
  BOOST_TEST((encode(*store->blocks.execution_of(2)) == encode(*both[1].result)));
  const auto row = store->tables.row("orders.orders", raw("k1"));
  BOOST_TEST((row->row == raw("second")));
  BOOST_TEST((row->last == change_place{2, 0}));
  BOOST_TEST((store->tables.row("orders.lines", raw("k1"))->row == raw("line")));
  const auto receipt = store->receipts.find(operation_number(4), {"alice", 0});
  require_ok(receipt);
  BOOST_TEST(receipt->height == 2u);
  BOOST_TEST(receipt->position == 1u);
  BOOST_TEST(
      is_error(store->receipts.find(operation_number(99), {"alice", 0}), errc::not_found));
}

BOOST_AUTO_TEST_CASE(the_first_values_of_rows_are_not_packed_and_outlast_later_changes) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector<ledger_commit> blocks{
      script.next({{"a.t", "k", "kept"}, {"a.t", "l", "replaced"}, {"a.u", "l", "deleted"}}),
      script.next({{"a.t", "l", "second"}, {"a.t", "l", "third"}, {"a.u", "l", {}}}),
      script.next({{"a.t", "l", "fourth"}, {"a.u", "l", "again"}})};
  const auto& first = *blocks.front().result;
  BOOST_TEST(execution_view(1, pack(first)).change_at(0).after->size() == 0u);
  for (const auto& each : blocks) {
    require_ok(store->append({&each, 1}));
    BOOST_TEST((encode(store->blocks.execution_of(1).value()) == encode(first)));
    BOOST_TEST((store->tables.row_at("a.u", raw("l"), 1)->row == raw("deleted")));
  }
}

BOOST_AUTO_TEST_CASE(only_what_follows_the_head_is_appended) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script, fork;
  const auto one = script.next({{"a.t", "k", "v"}});
  const auto two = script.next({{"a.t", "k", "w"}});
  const auto three = script.next({{"a.t", "k", "x"}});
  const auto other_one = fork.next({{"a.t", "k", "other"}});
  const auto other_two = fork.next({});
  const auto refused = [&](const ledger_commit& next_commit) {
    return is_error(store->append({&next_commit, 1}), errc::conflict);
  };

  BOOST_TEST(refused(two));
  BOOST_TEST(is_error(store->append(std::vector<ledger_commit>{one, three}), errc::conflict));
  BOOST_TEST(store->head()->height == 0u); // a refused append changes nothing
  require_ok(store->append({&one, 1}));
  BOOST_TEST(refused(one));
  BOOST_TEST(refused(other_two));
  auto broken = two;
  broken.finalization = other_one.finalization;
  BOOST_TEST(refused(broken));
  broken = two;
  broken.result = other_two.result;
  BOOST_TEST(refused(broken));
  require_ok(store->append({&two, 1}));
}

BOOST_AUTO_TEST_CASE(an_operation_is_executed_once_and_its_id_is_known_from_then_on) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const auto one = script.next({{"a.t", "k", "v"}, {"a.t", "l", "v"}});
  require_ok(store->append({&one, 1}));
  const std::vector<operation_id> ids{operation_number(2), operation_number(7),
                                      operation_number(1)};
  const account_id alice{"alice", 0}, namesake{"alice", 1}, bob{"bob", 0};
  BOOST_TEST((*store->receipts.executed(alice, ids) == std::vector<bool>{true, false, true}));
  for (const auto& other : {namesake, bob}) {
    BOOST_TEST(
        (*store->receipts.executed(other, ids) == std::vector<bool>{false, false, false}));
    BOOST_TEST(is_error(store->receipts.find(ids[0], other), errc::not_found));
  }

  auto two = script.next({{"a.t", "k", "w"}});
  auto again = *two.result;
  again.receipts[0].id = operation_number(2);
  two.execution = execution_digest(again);
  two.result = std::make_shared<const execution>(again);
  BOOST_TEST(is_error(store->append({&two, 1}), errc::conflict));
  BOOST_TEST(store->head()->height == 1u);
  BOOST_TEST((store->tables.row("a.t", raw("k"))->row == raw("v")));

  again.receipts[0].author = bob;
  two.execution = execution_digest(again);
  two.result = std::make_shared<const execution>(again);
  require_ok(store->append({&two, 1}));
  BOOST_TEST(store->receipts.find(ids[0], alice)->height == 1u);
  BOOST_TEST(store->receipts.find(ids[0], bob)->height == 2u);
  BOOST_TEST(store->receipts.with_id(ids[0], 9)->size() == 2u);
  BOOST_TEST(store->receipts.with_id(ids[0], 1)->size() == 1u);
  BOOST_TEST(store->receipts.with_id(ids[1], 9)->empty());
  BOOST_TEST((store->receipts.authorship_of({1, 1})->author == alice));
  BOOST_TEST((store->receipts.authorship_of({2, 0})->author == bob));
}

BOOST_AUTO_TEST_CASE(an_execution_that_does_not_match_its_digest_is_never_returned) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  auto one = ledger_script().next({{"a.t", "k", "v"}});
  one.execution = digest_of("another result");
  require_ok(store->append({&one, 1}));
  BOOST_TEST(is_error(store->blocks.execution_of(1), errc::damaged));
}

BOOST_AUTO_TEST_CASE(rows_of_every_shape_come_back_from_a_large_block_in_any_order) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  const value_list values{{},
                          true,
                          std::int64_t{-7},
                          decimal{1250, 2},
                          "",
                          std::string(300, 'x'),
                          bytes{0, 255},
                          value_list{true}};
  std::vector<ledger_script::step> stores;
  for (std::size_t i = 0; i < 3000; ++i) { // more names than a table keeps
    const value_map row{{"a", values[i % 8]}, {"field" + std::to_string(i), values[i / 8 % 8]}};
    stores.push_back({"a.t", std::to_string(i), std::string(as_text(encode(row)))});
  }
  const auto one = ledger_script().next(stores);
  require_ok(store->append({&one, 1}));
  require_ok(store->blocks.execution_of(1));
  for (const auto& each : stores)
    BOOST_REQUIRE(store->tables.history("a.t", raw(each.key), {}, 1)->entries.at(0).change.after
                  == raw(*each.after));
  require_ok(store->with_view([&](const ledger_view& view) {
    for (std::size_t i = 0; i < 10'000; ++i) {
      const auto n = i * 7919 % 10'000; // also keys between and behind the stored ones
      const auto found = view.row("a.t", raw(std::to_string(n)))->row;
      BOOST_REQUIRE(n < stores.size() ? found == raw(*stores[n].after) : !found);
      BOOST_REQUIRE((*view.height_of(operation_number(n + 1), {"alice", 0}) > 0)
                    == (n < stores.size()));
    }
  }));
}

BOOST_AUTO_TEST_CASE(every_changed_byte_of_a_compressed_record_is_noticed) {
  constexpr record_kind kind{"test", "record", hex_name};
  bytes content;
  for (std::uint32_t i = 0; i < 2100; ++i)
    put_integer(content, i % 20);
  bytes stored;
  put_compressed(stored, kind, raw("k"), content, 4096);
  const auto read = [&] {
    return compressed_view(kind, raw("k"), stored).read(0, content.size());
  };
  BOOST_TEST(stored.size() < content.size() / 4);
  BOOST_TEST(read() == content);
  for (auto& byte : stored) {
    byte ^= 1;
    BOOST_CHECK_THROW(read(), failure);
    byte ^= 1;
  }
}

BOOST_AUTO_TEST_CASE(rows_can_be_read_as_they_were_after_any_block) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector<ledger_commit> all{
      script.next({{"a.t", "k1", "one"}, {"a.t", "k2", "two"}, {"b.t", "k2", "b"}}),
      script.next({{"a.t", "k2", "two again"}, {"a.t", "k1", std::nullopt}}),
      script.next(
          {{"a.t", "k3", "three"}, {"a.t", "k2", std::nullopt}, {"a.t", "k1", "back"}})};
  require_ok(store->append(all));
  const auto rows_at = [&](block_height height, std::size_t max_bytes) {
    std::string text;
    bytes after;
    do {
      const auto page = store->tables.rows_at("a.t", height, after, max_bytes);
      BOOST_REQUIRE(page.has_value());
      for (const auto& each : page->rows)
        text += std::string(as_text(each.key)) + "=" + std::string(as_text(each.row)) + " ";
      after = page->next;
    } while (!after.empty());
    return text;
  };
  for (const std::size_t max_bytes : {0, 1'000'000}) { // a page for each row, and one for all
    BOOST_TEST(rows_at(0, max_bytes) == "");
    BOOST_TEST(rows_at(1, max_bytes) == "k1=one k2=two ");
    BOOST_TEST(rows_at(2, max_bytes) == "k2=two again ");
    BOOST_TEST(rows_at(3, max_bytes) == "k1=back k3=three ");
  }
}

BOOST_AUTO_TEST_CASE(a_busy_row_is_read_at_any_height_without_reading_all_later_changes) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  std::vector<std::optional<std::string>> expected{std::nullopt}; // by height
  std::vector<ledger_commit> pending;
  for (std::size_t height = 1; height <= 120; ++height) {
    steps changes{{"a.t", "k", "prefix"}, {"a.t", "k12", "longer"}};
    auto row = expected.back();
    for (std::size_t i = 0; i < (height % 30 == 0 ? 100 : height % 4); ++i) {
      row = "v" + std::to_string(height) + "." + std::to_string(i);
      if (height % 7 == 0 && i == 0) row.reset();
      changes.push_back({"a.t", "k1", row});
    }
    expected.push_back(row);
    pending.push_back(script.next(changes));
    if (height % 5 < 2) require_ok(store->append(std::exchange(pending, {})));
  }
  for (block_height height = 0; height < expected.size(); ++height) {
    const auto found = store->tables.row_at("a.t", raw("k1"), height).value().row;
    BOOST_TEST((found ? std::string(as_text(*found)) : "-") == expected[height].value_or("-"));
    // Each later change that is read counts 400 bytes, and a full page would end before k12.
    const auto page = store->tables.rows_at("a.t", height, raw("k"), 18 * 400 + 100).value();
    BOOST_TEST(page.next.empty(), "at height " << height);
  }
}

BOOST_AUTO_TEST_CASE(changes_of_a_table_are_read_newest_first_without_gaps) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector<ledger_commit> all{
      script.next({{"a.t", "k1", "one"}, {"b.t", "k1", "x"}, {"a.t", "k2", "two"}}),
      script.next({{"b.t", "k1", "y"}}),
      script.next({{"a.t", "k1", std::nullopt}, {"b.t", "k2", "z"}}), script.next({})};
  require_ok(store->append(all));
  const auto changes = [&](std::string_view table, std::int64_t since_ms, std::size_t limit,
                           std::size_t max_bytes) {
    std::string text;
    change_place next;
    do {
      const auto page = store->tables.table_history(table, next, since_ms, limit, max_bytes);
      BOOST_REQUIRE(page.has_value());
      BOOST_TEST(page->entries.size() <= limit);
      for (const auto& each : page->entries)
        text += std::to_string(each.place.height) + std::string(as_text(each.change.key)) + " ";
      next = page->next;
    } while (next.height != 0 && text.size() < 100);
    return text;
  };
  for (const std::size_t max_bytes : {0, 1'000'000})
    for (const std::size_t limit : {1, 2, 3}) {
      BOOST_TEST(changes("a.t", 0, limit, max_bytes) == "3k1 1k2 1k1 ");
      BOOST_TEST(changes("b.t", 0, limit, max_bytes) == "3k2 2k1 1k1 ");
      BOOST_TEST(changes("b.t", all[1].result->time_ms, limit, max_bytes) == "3k2 2k1 ");
      BOOST_TEST(changes("c.t", 0, limit, max_bytes) == "");
    }
  // A full page has a successor only if there are older changes.
  BOOST_TEST(store->tables.table_history("a.t", {}, 0, 3, 1'000'000)->next.height == 0u);
}

BOOST_AUTO_TEST_CASE(deleted_rows_leave_lists_and_counts_and_keep_their_history) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector<ledger_commit> all{
      script.next({{"a.t", "k1", "one"},
                   {"a.t", "k2", "two"},
                   {"a.t", "k3", "three"},
                   {"b.t", "k2", "b"}}),
      script.next({{"a.t", "k2", "two again"}, {"a.t", "k2", std::nullopt}}),
      script.next({{"a.t", "k4", "four"}, {"a.t", "k2", "back"}, {"a.t", "k2", std::nullopt}})};
  require_ok(store->append(all));
  const auto gone = store->tables.row("a.t", raw("k2"));
  BOOST_TEST(!gone->row);
  BOOST_TEST((gone->last == change_place{3, 2}));
  const auto counts = store->tables.counts();
  BOOST_REQUIRE_EQUAL(counts->size(), 2u);
  BOOST_TEST((*counts)[0].table == "a.t");
  BOOST_TEST((*counts)[0].records == 3u);
  BOOST_TEST((*counts)[1].records == 1u);

  const auto keys = [&](bytes_view after, std::size_t limit) {
    std::vector<std::string> found;
    const auto rows = store->tables.rows("a.t", after, limit);
    require_ok(rows);
    for (const auto& each : *rows)
      found.emplace_back(as_text(each.key));
    return found;
  };
  BOOST_TEST((keys({}, 10) == std::vector<std::string>{"k1", "k3", "k4"}));
  BOOST_TEST((keys({}, 2) == std::vector<std::string>{"k1", "k3"}));
  BOOST_TEST((keys(raw("k3"), 10) == std::vector<std::string>{"k4"}));
  BOOST_TEST((keys(raw("k2"), 1) == std::vector<std::string>{"k3"}));
}

BOOST_AUTO_TEST_CASE(history_lists_each_change_with_author_and_time) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  for (int height = 1; height <= 6; ++height) {
    const auto commit = script.next({{"a.t", "other", "x" + std::to_string(height)},
                                     {"a.t", "k", "v" + std::to_string(height)},
                                     {"a.t", "k", "w" + std::to_string(height)}});
    require_ok(store->append({&commit, 1}));
  }
  std::vector<std::string> after;
  change_place start;
  do {
    const auto page = store->tables.history("a.t", raw("k"), start, 5);
    require_ok(page);
    for (const auto& each : page->entries) {
      after.emplace_back(as_text(*each.change.after));
      BOOST_TEST(each.time_ms == 1000 + static_cast<std::int64_t>(each.place.height));
      BOOST_TEST(each.receipt.position == each.change.position);
      BOOST_TEST(each.receipt.height == each.place.height);
    }
    start = page->next;
  } while (start.height != 0);
  const std::vector<std::string> expected{"w6", "v6", "w5", "v5", "w4", "v4",
                                          "w3", "v3", "w2", "v2", "w1", "v1"};
  BOOST_TEST((after == expected));
  BOOST_TEST(is_error(store->tables.history("a.t", raw("k"), {3, 0}, 5),
                      errc::not_found)); // of another row
  BOOST_TEST(is_error(store->tables.history("a.t", raw("k"), {3, 99}, 5), errc::not_found));
  BOOST_TEST(is_error(store->tables.history("a.t", raw("k"), {99, 0}, 5), errc::not_found));
  BOOST_TEST(is_error(store->tables.history("a.t", raw("never"), {}, 5), errc::not_found));
}

static std::vector<std::string> scan(const ledger& store, std::string_view prefix,
                                     std::size_t limit) {
  std::vector<std::string> found;
  bytes after;
  do {
    const auto page = store.tables.index_scan("a.t", 1, raw(prefix), after, limit);
    require_ok(page);
    BOOST_TEST(page->entries.size() <= limit);
    for (const auto& each : page->entries)
      found.push_back(std::string(as_text(each.row_key)) + "="
                      + std::string(as_text(each.row)));
    after = page->next;
  } while (!after.empty());
  return found;
}

BOOST_AUTO_TEST_CASE(an_index_is_read_page_by_page_in_the_order_of_index_key_then_row_key) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector<ledger_commit> all{
      script.next(
          {{"a.t", "k3", "b3"}, {"a.t", "k1", "b1"}, {"a.t", "k2", "a2"}, {"b.t", "k", "b"}}),
      script.next({{"a.t", "k4", "b4"},
                   {"a.t", "k5", "c5"},
                   {"a.t", "k2", "b2"},
                   {"a.t", "k3", std::nullopt}})};
  require_ok(store->append(all));
  const std::vector<std::string> under_b{"k1=b1", "k2=b2", "k4=b4"};
  for (std::size_t limit = 1; limit <= 5; ++limit)
    BOOST_TEST((scan(*store, std::string_view("b\0", 2), limit) == under_b));
  BOOST_TEST(
      (scan(*store, "", 2) == std::vector<std::string>{"k1=b1", "k2=b2", "k4=b4", "k5=c5"}));
  BOOST_TEST(scan(*store, "z", 2).empty());
  BOOST_TEST(store->tables.index_scan("a.t", 2, {}, {}, 9)->entries.empty());
  BOOST_TEST(store->tables.index_scan("no.table", 1, {}, {}, 9)->entries.empty());
  // an invented cursor does not give access to other tables
  BOOST_TEST(
      store->tables.index_scan("a.t", 1, raw("a"), bytes(400, 0xFF), 9)->entries.empty());
  BOOST_TEST(
      is_error(store->tables.index_scan("a.t", 1, {}, bytes(600, 1), 9), errc::malformed));
}

BOOST_AUTO_TEST_CASE(
    a_page_ends_after_the_entry_that_exceeds_its_bytes_and_the_next_continues) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::string longer(99, 'b');
  const std::vector<ledger_commit> all{
      script.next({{"a.t", "k1", longer}, {"a.t", "k2", longer + "2"}, {"a.t", "k3", longer}}),
      script.next({{"a.t", "k1", longer + "1"}, {"b.t", "k1", "c"}, {"a.t", "k1", longer}})};
  require_ok(store->append(all));
  const std::vector<std::pair<std::size_t, std::size_t>> cases{
      {1, 1}, {100, 1}, {150, 2}, {1000, 3}};
  for (const auto& [bytes, entries] : cases) {
    const auto page = store->tables.index_scan("a.t", 1, {}, {}, 9, bytes);
    require_ok(page);
    BOOST_TEST(page->entries.size() == entries);
    BOOST_TEST(page->next.empty() == (entries == 3));
    const auto rest = store->tables.index_scan("a.t", 1, {}, page->entries.back().place, 9);
    require_ok(rest);
    BOOST_TEST(rest->entries.size() == 3 - entries);
    // A change contains the row before and after it.
    const auto history = store->tables.history("a.t", raw("k1"), {}, 9, 2 * bytes);
    require_ok(history);
    BOOST_TEST(history->entries.size() == entries);
    BOOST_TEST((history->next.height == 0) == (entries == 3));
  }
}

BOOST_AUTO_TEST_CASE(a_dropped_index_loses_its_entries_in_advance) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  auto commit = script.next({});
  for (int i = 0; i < 15'000; ++i)
    for (const std::uint8_t index : {3, 4})
      commit.indexes.push_back({"a.t", index, raw(std::to_string(i)), raw("k"), true});
  require_ok(store->append({&commit, 1}));
  for (int part = 0; part < 3; ++part) { // each append removes 6,000 entries
    const auto empty = script.next({});
    require_ok(store->append({&empty, 1}, {}, std::vector<index_name>{{"a.t", 2}, {"a.t", 4}}));
  }
  std::map<int, int> entries;
  for (const std::uint8_t index : {3, 4})
    require_ok(store->tables.walk_entries(
        "a.t", index, {}, [&](bytes_view, bytes_view) { return ++entries[index] > 0; }));
  BOOST_TEST((entries == std::map<int, int>{{3, 15'000}}));
}

BOOST_AUTO_TEST_CASE(the_changes_of_one_operation_can_be_read) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  auto commit = script.next({{"a.t", "k1", "v1"}, {"a.t", "k2", "v2"}, {"a.t", "k3", "v3"}});
  auto done = *commit.result;
  done.changes[2].position = 0; // the first operation changed two rows
  commit.execution = execution_digest(done);
  commit.result = std::make_shared<const execution>(std::move(done));
  require_ok(store->append({&commit, 1}));
  BOOST_TEST(*store->blocks.operations_of(1) == 3u);
  BOOST_TEST(is_error(store->blocks.operations_of(2), errc::not_found));
  BOOST_TEST(is_error(store->blocks.changes_of(2, 0, 0, 1000), errc::not_found));
  const auto both = store->blocks.changes_of(1, 0, 0, 1000);
  require_ok(both);
  BOOST_REQUIRE_EQUAL(both->changes.size(), 2u);
  BOOST_TEST((both->changes[1].key == raw("k3")));
  BOOST_TEST(both->next == 0u);
  const auto first = store->blocks.changes_of(1, 0, 0, 1);
  require_ok(first);
  BOOST_REQUIRE_EQUAL(first->changes.size(), 1u);
  const auto second = store->blocks.changes_of(1, 0, first->next, 1);
  require_ok(second);
  BOOST_REQUIRE_EQUAL(second->changes.size(), 1u);
  BOOST_TEST((second->changes[0].key == raw("k3")));
  BOOST_TEST(second->next == 0u);
}

BOOST_AUTO_TEST_CASE(a_row_with_a_truncated_index_key_is_still_found_by_the_full_key) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  auto commit = script.next({{"a.t", "k1", "1"}, {"a.t", std::string(255, 'k'), "2"}});
  const bytes one(1000, 'x');
  auto other = one;
  other[999] = 'y';
  commit.indexes = {{"a.t", 3, one, raw("k1"), true},
                    {"a.t", 3, other, raw(std::string(255, 'k')), true}};
  require_ok(store->append({&commit, 1}));
  const auto page = store->tables.index_scan("a.t", 3, other, {}, 9);
  require_ok(page);
  BOOST_REQUIRE_EQUAL(page->entries.size(), 1u);
  BOOST_TEST((page->entries[0].index_key == other));
  BOOST_TEST((page->entries[0].row == raw("2")));
  BOOST_TEST(!store->tables.index_scan("a.t", 3, {}, {}, 1)->next.empty());
  auto remove = script.next({});
  remove.indexes = {{"a.t", 3, other, raw(std::string(255, 'k')), false}};
  require_ok(store->append({&remove, 1}));
  BOOST_TEST(store->tables.index_scan("a.t", 3, {}, {}, 9)->entries.size() == 1u);
}

BOOST_AUTO_TEST_CASE(rows_and_entries_are_read_in_both_directions_between_two_bounds) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const std::vector all{
      script.next(
          {{"a.t", "k1", "b"}, {"a.t", "k2", "a"}, {"a.t", "k3", "c"}, {"b.t", "k", "b"}}),
      script.next({{"a.t", "k2", std::nullopt}, {"a.t", "k4", "b"}})};
  require_ok(store->append(all));
  const auto rows = [&](std::string_view from, std::string_view to, bool descending,
                        std::size_t limit = 9) {
    std::string found;
    const auto start = raw(from), end = raw(to);
    require_ok(store->tables.walk_rows(
        "a.t", {start, end, descending}, [&](bytes_view key, const stored_row& row) {
          found += std::string(as_text(key)) + (row.row ? " " : "! ");
          return --limit > 0;
        }));
    return found;
  };
  BOOST_TEST(rows("", "", false) == "k1 k2! k3 k4 ");
  BOOST_TEST(rows("", "", true) == "k4 k3 k2! k1 ");
  BOOST_TEST(rows("k2", "k4", false) == "k2! k3 ");
  BOOST_TEST(rows("k2", "k4", true) == "k3 k2! ");
  BOOST_TEST(rows("", "", true, 2) == "k4 k3 ");
  BOOST_TEST(rows("k5", "", false).empty());
  const auto entries = [&](bytes_view from, bytes_view to, bool descending) {
    std::string found;
    require_ok(store->tables.walk_entries("a.t", 1, {from, to, descending},
                                          [&](bytes_view, bytes_view key) {
                                            found += std::string(as_text(key)) + " ";
                                            return true;
                                          }));
    return found;
  };
  BOOST_TEST(entries({}, {}, false) == "k1 k4 k3 ");
  BOOST_TEST(entries({}, {}, true) == "k3 k4 k1 ");
  const auto b = raw("b"), c = raw("c");
  BOOST_TEST(entries(b, c, true) == "k4 k1 ");
  BOOST_TEST(entries(c, {}, false) == "k3 ");
}

BOOST_AUTO_TEST_CASE(a_view_stays_as_it_was_while_blocks_are_appended) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const auto first = script.next({{"a.t", "k1", "b"}, {"a.t", "k2", "a"}});
  const auto second = script.next({{"a.t", "k1", std::nullopt}, {"a.t", "k3", "c"}});
  require_ok(store->append({&first, 1}));
  const auto keys = [](const ledger_view& seen) {
    std::string found;
    require_ok(seen.walk_rows("a.t", {}, [&](bytes_view key, const stored_row& row) {
      found += std::string(as_text(key)) + (row.row ? " " : "! ");
      return true;
    }));
    require_ok(seen.walk_entries("a.t", 1, {}, [&](bytes_view, bytes_view key) {
      found += std::string(as_text(key)) + " ";
      return true;
    }));
    return found;
  };
  require_ok(store->with_view([&](const ledger_view& seen) {
    std::thread([&] { require_ok(store->append({&second, 1})); }).join();
    BOOST_TEST(keys(seen) == "k1 k2 k2 k1 ");
    BOOST_TEST(seen.head()->height == 1u);
    BOOST_TEST((seen.row("a.t", raw("k1"))->row == raw("b")));
    BOOST_TEST(!seen.row("a.t", raw("k3"))->row);
    BOOST_TEST(seen.execution_of(1)->changes.size() == first.result->changes.size());
    BOOST_TEST((seen.block(2).error().code == errc::not_found));
  }));
  require_ok(store->with_view([&](const ledger_view& seen) {
    BOOST_TEST(keys(seen) == "k1! k2 k3 k2 k3 ");
    BOOST_TEST(seen.head()->height == 2u);
  }));
}

BOOST_AUTO_TEST_CASE(long_index_keys_are_read_between_bounds_that_differ_only_at_the_end) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  auto commit = script.next({{"a.t", "k1", "1"}, {"a.t", "k2", "2"}, {"a.t", "k3", "3"}});
  bytes one(1000, 'x'), two(1000, 'x'), three(1000, 'x');
  two.back() = 'y';
  three.back() = 'z';
  commit.indexes = {{"a.t", 3, three, raw("k1"), true},
                    {"a.t", 3, two, raw("k2"), true},
                    {"a.t", 3, one, raw("k3"), true}};
  require_ok(store->append({&commit, 1}));
  std::string found;
  require_ok(
      store->tables.walk_entries("a.t", 3, {two, three}, [&](bytes_view, bytes_view key) {
        found += as_text(key);
        return true;
      }));
  BOOST_TEST(found == "k2");
}

BOOST_AUTO_TEST_CASE(a_range_ends_at_a_finalization_within_its_bounds_or_at_the_next) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  std::vector<ledger_commit> all;
  for (const bool finalized : {true, false, false, true, false, false, false, true})
    all.push_back(script.next({}, finalized));
  require_ok(store->append(all));
  const auto ends = [&](block_height from, std::size_t max_blocks, std::size_t max_bytes) {
    const auto got = store->blocks.range(from, max_blocks, max_bytes);
    require_ok(got);
    const auto& last = got->blocks.back();
    BOOST_TEST(got->blocks.front()->content.height == std::max<block_height>(from, 1));
    BOOST_TEST(got->blocks.size()
               == last->content.height - std::max<block_height>(from, 1) + 1);
    BOOST_TEST((got->finalization.block == last->id));
    return last->content.height;
  };
  BOOST_TEST(ends(1, 100, 1 << 20) == 8u);
  BOOST_TEST(ends(0, 100, 1 << 20) == 8u);
  BOOST_TEST(ends(1, 7, 1 << 20) == 4u);
  BOOST_TEST(ends(1, 3, 1 << 20) == 1u);
  BOOST_TEST(ends(2, 2, 1 << 20) == 4u); // none within the limit, so the next one
  BOOST_TEST(ends(5, 1, 1) == 8u);
  BOOST_TEST(ends(1, 100, 2 * all[0].block->body.size()) == 1u);
  BOOST_TEST(is_error(store->blocks.range(9, 100, 1 << 20), errc::not_found));
}

BOOST_AUTO_TEST_CASE(ledgers_with_the_same_rows_have_the_same_digests_whatever_their_history) {
  const temporary_directory home;
  const auto one = open_ledger(home / "one"), other = open_ledger(home / "other");
  ledger_script first, second;
  const std::vector<ledger_commit> direct{
      first.next({{"b.t", "x", "1"}, {"a.t", "k", "v"}, {"a.t", "l", "w"}})};
  const std::vector<ledger_commit> winding{
      second.next({{"a.t", "l", "to be changed"}, {"a.t", "gone", "x"}, {"b.t", "x", "1"}}),
      second.next({{"a.t", "gone", std::nullopt}, {"a.t", "l", "w"}, {"a.t", "k", "v"}})};
  require_ok(one->append(direct));
  require_ok(other->append(winding));
  for (const auto* table : {"a.t", "b.t"})
    BOOST_TEST((table_digest(*one, table) == table_digest(*other, table)));
  const auto change = second.next({{"a.t", "k", "V"}});
  require_ok(other->append({&change, 1}));
  BOOST_TEST((table_digest(*one, "a.t") != table_digest(*other, "a.t")));
}

// --- damage

struct damaged_ledger {
  temporary_directory home;
  ledger_commit commit;
  std::unique_ptr<ledger> store;

  explicit damaged_ledger(const std::function<std::string(const ledger_commit&)>& pattern,
                          std::size_t at = 0) {
    ledger_script script;
    const std::vector<ledger_commit> all{
        script.next({{"a.t", "a key to find", "value of the damaged row"}}), script.next({})};
    commit = all[0];
    require_ok(open_ledger(home / "ledger")->append(all));
    BOOST_REQUIRE(flip_byte_of(home / "ledger" / "data.mdb", pattern(commit), at) > 0);
    store = open_ledger(home / "ledger");
  }
};

template <class Raw>
static std::string text_of(const Raw& raw) {
  return std::string(raw.begin(), raw.end());
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_a_block_is_found_and_named) {
  const damaged_ledger x([](const auto& commit) { return text_of(commit.block->body); }, 20);
  const auto got = x.store->blocks.at(1);
  BOOST_TEST(is_error(got, errc::damaged));
  BOOST_TEST(fails_with(got, "ledger: the block record of height 1"));
  BOOST_TEST(is_error(x.store->blocks.range(1, 1, 1 << 20), errc::damaged));
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_a_finalization_is_found_and_named) {
  const damaged_ledger x(
      [](const auto& commit) { return text_of(commit.finalization->votes[0].second.raw); });
  const auto got = x.store->blocks.at(1);
  BOOST_TEST(is_error(got, errc::damaged));
  BOOST_TEST(fails_with(got, "ledger: the finalization record of height 1"));
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_an_execution_is_found_and_named) {
  // the change's encoding begins with its table and key; the row's record does not hold these
  const damaged_ledger x(
      [](const auto& commit) {
        return text_of(encode(commit.result->changes[0])).substr(0, 40);
      },
      30);
  const auto whole = x.store->blocks.execution_of(1);
  BOOST_TEST(is_error(whole, errc::damaged));
  BOOST_TEST(fails_with(whole, "ledger: the execution record of height 1"));
  BOOST_TEST(
      is_error(x.store->tables.history("a.t", raw("a key to find"), {}, 9), errc::damaged));
  require_ok(x.store->blocks.execution_of(2));
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_a_receipt_is_found_and_named) {
  const damaged_ledger x(
      [](const auto& commit) { return text_of(encode(commit.result->receipts[0])); }, 40);
  const auto got = x.store->receipts.find(operation_number(1), {"alice", 0});
  BOOST_TEST(is_error(got, errc::damaged));
  BOOST_TEST(fails_with(got, "ledger: the execution record of height 1"));
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_a_row_is_found_and_named) {
  // a row's record: the places (1, 0), (1, 0) and (0, 0), then 1 for its form, then the row
  const damaged_ledger x(
      [](const auto&) { return std::string("\1\0\1\0\0\0\1value of the damaged row", 31); }, 8);
  const auto got = x.store->tables.row("a.t", raw("a key to find"));
  BOOST_TEST(is_error(got, errc::damaged));
  BOOST_TEST(fails_with(got, "ledger: the row record of key"));
  BOOST_TEST(is_error(x.store->tables.rows("a.t", {}, 9), errc::damaged));
  table_sum_at sum;
  BOOST_TEST(is_error(x.store->tables.add_rows_at("a.t", 1, sum, 1000), errc::damaged));
  BOOST_TEST(is_error(x.store->tables.index_scan("a.t", 1, {}, {}, 9), errc::damaged));
}

BOOST_AUTO_TEST_CASE(a_flipped_byte_in_the_last_block_keeps_the_ledger_from_opening) {
  const temporary_directory home;
  ledger_script script;
  const auto commit = script.next({});
  require_ok(open_ledger(home / "ledger")->append({&commit, 1}));
  BOOST_REQUIRE(flip_byte_of(home / "ledger" / "data.mdb", text_of(commit.block->body), 20)
                > 0);
  BOOST_TEST(is_error(ledger::open(home / "ledger", test_domain()), errc::damaged));
}

BOOST_AUTO_TEST_CASE(a_range_ends_with_the_closing_block_and_its_proof) {
  const temporary_directory home;
  const auto store = open_ledger(home / "ledger");
  ledger_script script;
  const voter_set next{1, {}, 1, {{}}};
  std::vector commits{script.next({}), script.next({}, false, closing{next.id(), {}})};
  BOOST_TEST(is_error(store->append(commits), errc::conflict), "without its handover");
  const auto flush = make_block(5);
  commits[1].handover = {
      next, {{commits[1].block, flush}, make_certificate(item_kind::finalize, 5, flush->id)}};
  require_ok(store->append(commits));
  require_ok(store->append(std::vector{script.next({})}));
  const auto range = store->blocks.range(1, 100, SIZE_MAX).value();
  BOOST_TEST((range.blocks.at(2)->id == flush->id && range.finalization.block == flush->id));
  BOOST_TEST(store->blocks.range(3, 100, SIZE_MAX).value().finalization.view == 3u);
  BOOST_TEST((store->blocks.handovers().value().at(0).next == next));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace storage_ledger_tests
