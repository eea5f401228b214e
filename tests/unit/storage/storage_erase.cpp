// Erasing deletes the content of a row from all records, and a rewrite also from the free pages
// of the file. Digests and all other data stay.
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"
#include "storage/lmdb/environment.hpp"
#include "storage/lmdb/write_log.hpp"

#include "storage_fixture.hpp"

#include <atomic>
#include <csignal>
#include <fstream>
#include <random>
#include <set>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>

namespace storage_erase_tests {

using namespace tallymesh;
using namespace tallymesh::storage;
using namespace tallymesh::storage::testing;

namespace {

constexpr std::string_view table = "orders.orders";

std::unique_ptr<ledger> open_ledger(const fs::path& path) {
  auto opened = ledger::open(path, test_domain());
  require_ok(opened);
  return std::move(*opened);
}

bytes raw(std::string_view text) { return ledger_script::raw(text); }

history_cursor row_named(std::string_view key, std::string_view in = table) {
  return {std::string(in), raw(key), {4, 0}};
}

/// std::string::find is slow for the zeros of a sparse file.
bool contains(std::string_view whole, std::string_view part) {
  return ::memmem(whole.data(), whole.size(), part.data(), part.size()) != nullptr;
}

bool holds(const fs::path& directory, std::string_view text) {
  for (const auto& each : fs::directory_iterator(directory))
    if (each.is_regular_file() && contains(read_file(each.path()), text)) return true;
  return false;
}

using stage = rewrite_progress::stage;

std::unique_ptr<rewrite> required(result<std::unique_ptr<rewrite>> begun) {
  require_ok(begun);
  return std::move(*begun);
}

rewrite_progress advance(rewrite& running, std::size_t max_bytes = 1 << 20) {
  const auto progress = running.advance(max_bytes);
  require_ok(progress);
  return *progress;
}

void finish(rewrite& running) {
  while (advance(running).now != stage::done) {
  }
}

template <class Store>
void rewrite_all(Store& store) {
  finish(*required(store.begin_rewrite()));
}

/// A store with two databases, and what it must contain.
struct modelled_store {
  using content = std::map<std::pair<database, bytes>, bytes>;
  temporary_directory home;
  std::unique_ptr<environment> env;
  content expected;
  std::mt19937 random{1};
  environment::description about{"plain", {"a", "b"}, test_domain().chain};

  explicit modelled_store(store_formats formats = released_formats()) {
    about.formats = formats;
    about.version = 1;
    reopen();
  }
  void reopen() {
    env.reset();
    auto opened = environment::open(home / "store", about);
    require_ok(opened);
    env = std::move(*opened);
  }
  /// Uses each way to write, in one transaction.
  void change(int records) {
    require_ok(env->write([&](write_transaction& t) {
      for (int i = 0; i < records; ++i) {
        const database in = random() % 2;
        const auto key = height_key(random() % 500);
        const bytes value(random() % 200, static_cast<std::uint8_t>(random()));
        const auto way = random() % 5;
        cursor at(t, in);
        if (way == 0) t.erase(in, key);
        if (way == 1 && at.find(key)) at.erase();
        if (way == 2) t.put(in, key, value);
        if (way == 3) at.put(key, value);
        if (way == 4 && !at.insert(key, value)) continue;
        if (way < 2)
          expected.erase({in, key});
        else
          expected[{in, key}] = value;
      }
    }));
  }
  bool is_as_expected() const {
    content found;
    require_ok(env->read([&](const read_transaction& t) {
      for (database in = 0; in < 2; ++in) {
        cursor at(t, in);
        for (bool more = at.seek({}); more; more = at.next())
          found[{in, to_bytes(at.key())}] = to_bytes(at.value());
      }
    }));
    return found == expected;
  }
};

/// A ledger with the rows "k" and "other", each changed in three blocks. The fourth block
/// deletes "k".
struct filled_ledger {
  temporary_directory home;
  ledger_script script;
  std::vector<ledger_commit> commits;
  std::unique_ptr<ledger> store;

  filled_ledger() {
    for (const std::string version : {"one", "two", "three"})
      commits.push_back(script.next({{std::string(table), "k", "secret " + version},
                                     {std::string(table), "other", "public " + version}}));
    commits.push_back(script.next({{std::string(table), "k", std::nullopt}}));
    reopen();
    for (const auto& each : commits)
      require_ok(store->append(std::span(&each, 1)));
  }
  void reopen() {
    store.reset();
    store = open_ledger(home / "ledger");
  }
  erased_page erase(const std::vector<history_cursor>& rows = {row_named("k")},
                    std::size_t max_bytes = SIZE_MAX) {
    auto page = store->erasures.erase_histories(rows, max_bytes);
    require_ok(page);
    return *page;
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(storage_erase)

BOOST_AUTO_TEST_CASE(an_erased_row_leaves_digests_in_its_history_and_the_chain_as_it_was) {
  filled_ledger filled;
  const auto page = filled.erase();
  BOOST_TEST(page.changed);
  BOOST_TEST(page.rest.empty());
  BOOST_TEST_REQUIRE(page.origins.size() == 4u);
  for (std::size_t i = 0; i < 4; ++i) {
    const auto& receipt = filled.commits[3 - i].result->receipts[0];
    BOOST_TEST(page.origins[i].height == 4 - i);
    BOOST_TEST((page.origins[i].id == receipt.id));
    BOOST_TEST(page.origins[i].seq == receipt.seq);
  }
  for (block_height height = 1; height <= 4; ++height) {
    const auto kept = filled.store->blocks.execution_of(height);
    require_ok(kept); // checks its digest
    BOOST_TEST((execution_digest(*kept) == filled.commits[height - 1].execution));
    BOOST_TEST(!kept->changes[0].before.has_value());
    BOOST_TEST(!kept->changes[0].after.has_value());
    BOOST_TEST(kept->changes[0].before_erased.has_value() == (height > 1));
  }
  const auto history = filled.store->tables.history(table, raw("k"), {}, 10);
  require_ok(history);
  BOOST_TEST(history->entries.size() == 4u);
  BOOST_TEST((history->entries[1].change.after_erased == row_digest(raw("secret three"))));
  BOOST_TEST((filled.store->tables.row(table, raw("other"))->row == raw("public three")));
  BOOST_TEST((filled.store->tables.history(table, raw("other"), {}, 1)->entries[0].change.after
              == raw("public three")));
}

BOOST_AUTO_TEST_CASE(the_digest_of_an_earlier_table_is_the_same_before_and_after_an_erasure) {
  filled_ledger filled;
  const auto sum_at = [&](block_height height, std::size_t part_bytes) {
    table_sum_at sum;
    while (!sum.done)
      require_ok(filled.store->tables.add_rows_at(table, height, sum, part_bytes));
    return std::pair(sum.records, sum.content);
  };
  const auto before = sum_at(2, 0); // in parts of one row
  BOOST_TEST(before.first == 2u);
  BOOST_TEST((before == sum_at(2, 1 << 20)));
  BOOST_TEST((before != sum_at(3, 1 << 20)));
  BOOST_TEST(sum_at(4, 0).first == 1u);
  BOOST_TEST(sum_at(0, 0).first == 0u);
  filled.erase();
  BOOST_TEST((before == sum_at(2, 0)));
  BOOST_TEST(sum_at(4, 0).first == 1u);
}

BOOST_AUTO_TEST_CASE(erasing_works_in_pages_and_can_be_interrupted_and_repeated) {
  filled_ledger filled;
  auto page = filled.erase(filled.erase({row_named("k")}, 1).rest, 1);
  BOOST_TEST(page.rest.at(0).next.height == 2u);
  filled.reopen();
  page = filled.erase({row_named("k")}, 1);
  BOOST_TEST(!page.changed);
  BOOST_TEST(page.origins.size() == 1u, "changes that were erased before are included");
  page = filled.erase(page.rest);
  BOOST_TEST(page.changed);
  page = filled.erase();
  BOOST_TEST(!page.changed);
  BOOST_TEST(page.origins.size() == 4u);
}

BOOST_AUTO_TEST_CASE(each_block_is_visited_once_for_all_rows) {
  filled_ledger filled;
  std::vector rest{row_named("other"), row_named("k")};
  for (block_height height = 4; height > 0; --height) {
    const auto page = filled.erase(rest, 1);
    BOOST_TEST(page.origins.size() == (height == 4 ? 1u : 2u));
    for (const auto& each : page.origins)
      BOOST_TEST(each.height == height);
    rest = page.rest;
  }
  BOOST_TEST(rest.empty());
}

BOOST_AUTO_TEST_CASE(rows_stored_after_the_erasure_order_stay) {
  filled_ledger filled;
  const auto again = filled.script.next({{std::string(table), "k", "fresh"}});
  require_ok(filled.store->append(std::span(&again, 1)));
  const auto page = filled.erase();
  BOOST_TEST(page.origins.size() == 4u);
  BOOST_TEST((filled.store->tables.row(table, raw("k"))->row == raw("fresh")));
  BOOST_TEST((filled.store->blocks.execution_of(5)->changes[0].after == raw("fresh")));
  BOOST_TEST(!filled.store->blocks.execution_of(3)->changes[0].after.has_value());
}

BOOST_AUTO_TEST_CASE(a_row_that_never_existed_has_nothing_to_erase) {
  filled_ledger filled;
  for (const auto& row : {row_named("nobody"), row_named("k", "no.table")})
    BOOST_TEST(!filled.store->erasures.erase_histories({&row, 1}, SIZE_MAX).value().changed);
}

BOOST_AUTO_TEST_CASE(a_rewritten_ledger_contains_no_erased_bytes) {
  filled_ledger filled;
  const auto before = table_digest(*filled.store, table);
  BOOST_TEST(!filled.store->holds_erased());
  filled.erase();
  BOOST_TEST(filled.store->holds_erased());
  filled.reopen();
  BOOST_TEST(filled.store->holds_erased(), "after a crash, a rewrite is still due");
  BOOST_TEST(holds(filled.home / "ledger", "secret"), "LMDB leaves it in free pages");
  rewrite_all(*filled.store);
  BOOST_TEST(!filled.store->holds_erased());
  BOOST_TEST(!holds(filled.home / "ledger", "secret"));
  BOOST_TEST(holds(filled.home / "ledger", "public"));
  BOOST_TEST((table_digest(*filled.store, table) == before));
  // The ledger can be used as before, also after reopening.
  const auto next = filled.script.next({{std::string(table), "k", "later"}});
  require_ok(filled.store->append(std::span(&next, 1)));
  filled.reopen();
  BOOST_TEST((filled.store->tables.row(table, raw("k"))->row == raw("later")));
  BOOST_TEST(filled.store->head()->height == 5u);
}

BOOST_AUTO_TEST_CASE(a_rewrite_keeps_all_writes_between_its_steps) {
  modelled_store store;
  store.change(1000);
  const auto running = required(rewrite::begin(*store.env));
  std::set<int> percentages;
  for (rewrite_progress progress; progress.now != stage::done;) {
    store.change(30);
    progress = advance(*running, 1000);
    percentages.insert(progress.copied_percent);
  }
  BOOST_TEST(percentages.size() > 20u);
  BOOST_TEST(store.is_as_expected());
  store.change(30);
  store.reopen();
  BOOST_TEST(store.is_as_expected());
}

BOOST_AUTO_TEST_CASE(a_rewrite_keeps_the_writes_of_another_thread) {
  modelled_store store;
  store.change(1000);
  std::atomic<bool> stop = false;
  std::atomic<int> rewrites = 0;
  std::thread rewriter([&] { // the test framework is only for the main thread
    while (!stop) {
      const auto running = rewrite::begin(*store.env).value();
      while (running->advance(8000).value().now != stage::done) {
      }
      ++rewrites;
    }
  });
  while (rewrites < 3)
    store.change(10);
  stop = true;
  rewriter.join();
  BOOST_TEST(store.is_as_expected());
}

BOOST_AUTO_TEST_CASE(writers_copy_a_long_backlog_themselves) {
  modelled_store store;
  store.change(1000);
  const auto running = required(rewrite::begin(*store.env));
  advance(*running, 1000);
  const auto& large = store.expected[{0, {0}}] = bytes(33 << 20, 'x');
  require_ok(store.env->write([&](auto& t) { t.put(0, bytes{0}, large); }));
  store.change(1);
  BOOST_TEST(holds(store.home / "store" / "rebuilt", std::string(1000, 'x')));
  finish(*running);
  BOOST_TEST(store.is_as_expected());
}

BOOST_AUTO_TEST_CASE(a_kill_at_any_moment_of_a_rewrite_loses_no_write_and_no_erasure) {
  modelled_store store;
  store.change(200);
  const auto counter = bytes{0};
  for (int round = 0; round < 12; ++round) {
    require_ok(store.env->write([](auto& t) { t.put(1, bytes{1}, as_bytes("secret")); }));
    require_ok(store.env->write([](auto& t) {
      t.erase(1, bytes{1});
      t.note_erased();
    }));
    store.env.reset();
    int ends[2];
    BOOST_TEST_REQUIRE(::pipe(ends) == 0);
    const auto child = ::fork();
    BOOST_TEST_REQUIRE(child >= 0);
    if (child == 0) {
      const auto env =
          environment::open(store.home / "store", {"plain", {"a", "b"}, test_domain().chain});
      for (std::uint8_t count = 1; env && count != 0;) {
        const auto running = rewrite::begin(**env);
        for (auto now = stage::copying; now != stage::done && count != 0; ++count) {
          if (!running || !(*env)->write([&](auto& t) { t.put(0, counter, bytes{count}); })
              || ::write(ends[1], &count, 1) != 1)
            ::_exit(1);
          now = (*running)->advance(4000).value().now;
        }
      }
      ::_exit(0);
    }
    ::close(ends[1]);
    std::uint8_t confirmed = 0;
    while (confirmed <= round / 2)
      BOOST_TEST_REQUIRE(::read(ends[0], &confirmed, 1) == 1);
    ::usleep(store.random() % 2000);
    ::kill(child, SIGKILL);
    while (::read(ends[0], &confirmed, 1) == 1) {
    }
    ::close(ends[0]);
    ::waitpid(child, nullptr, 0);

    store.reopen();
    const auto stored = store.env->read([&](auto& t) { return to_bytes(*t.get(0, counter)); });
    BOOST_TEST(stored->at(0) >= confirmed);
    store.expected[{0, counter}] = *stored;
    BOOST_TEST(store.is_as_expected());
    BOOST_TEST((store.env->holds_erased() || !holds(store.home / "store", "secret")));
  }
}

// --- conversions

/// Reverses the order of the keys in the database "b".
std::optional<bytes> inverted_in_b(const stored_record& record) {
  auto key = to_bytes(record.key);
  for (auto& each : key)
    each = record.database == "b" ? ~each : each;
  return key;
}

/// In the first format, each value has one more byte.
constexpr format_change shorter_values[] = {
    {2,
     [](const stored_record& record) {
       BOOST_TEST_REQUIRE((!record.value.empty() && record.value.back() == 0xAB));
       return std::optional(to_bytes(record.value.first(record.value.size() - 1)));
     },
     [](const stored_record& record) {
       auto value = to_bytes(record.value);
       value.push_back(0xAB);
       return std::optional(value);
     }}};

BOOST_AUTO_TEST_CASE(an_earlier_release_reads_what_a_later_one_writes_before_the_conversion) {
  modelled_store store({shorter_values});
  store.change(300);
  finish(*required(rewrite::begin(*store.env))); // an erasure keeps the format
  BOOST_TEST(store.is_as_expected());
  store.about.formats = {};
  store.reopen();
  for (auto& [key, value] : store.expected)
    value.push_back(0xAB);
  BOOST_TEST(store.is_as_expected());
}

BOOST_AUTO_TEST_CASE(a_conversion_continues_after_restarts_and_misses_no_write) {
  modelled_store store({shorter_values});
  store.change(1000);
  int restarts = 0;
  for (; store.env->format() == store_formats::first; ++restarts) {
    BOOST_TEST_REQUIRE(restarts < 100, "it begins again each time");
    store.change(3); // before the conversion has resumed
    {
      const auto running = required(rewrite::begin(*store.env, 2));
      for (int step = 0; step < 3; ++step) {
        advance(*running, 4000);
        store.change(restarts % 2);
      }
      if (restarts == 40) finish(*running);
    }
    store.reopen();
    BOOST_TEST_REQUIRE(store.is_as_expected());
  }
  BOOST_TEST(restarts > 3);
  BOOST_TEST(!fs::exists(store.home / "store" / rebuilt_name));
  store.about.formats = {};
  store.env.reset();
  BOOST_TEST(
      (environment::open(store.home / "store", store.about).error().code == errc::unsupported));
}

BOOST_AUTO_TEST_CASE(a_conversion_changes_keys_and_misses_no_write) {
  const format_change other_keys[] = {
      {2, shorter_values[0].up, shorter_values[0].down, inverted_in_b, inverted_in_b}};
  modelled_store store({other_keys});
  store.change(1000);
  for (int restarts = 0; store.env->format() == store_formats::first; ++restarts) {
    BOOST_TEST_REQUIRE(restarts < 100, "it begins again each time");
    {
      const auto running = required(rewrite::begin(*store.env, 2));
      store.change(20);
      advance(*running, 30'000);
      store.change(2);
    }
    store.reopen();
    BOOST_TEST_REQUIRE(store.is_as_expected());
  }
}

BOOST_AUTO_TEST_CASE(a_resumed_conversion_keeps_its_progress_and_knows_what_was_erased) {
  modelled_store store({shorter_values});
  store.change(1000);
  const auto before = advance(*required(rewrite::begin(*store.env, 2)), 30'000).copied_percent;
  store.reopen();
  require_ok(store.env->write([](auto& tx) { tx.note_erased(); }));
  const auto running = required(rewrite::begin(*store.env, 2));
  BOOST_TEST(advance(*running, 1).copied_percent >= before);
  BOOST_TEST(before > 20);
  finish(*running);
  BOOST_TEST(store.env->holds_erased());
}

BOOST_AUTO_TEST_CASE(a_conversion_whose_copy_is_damaged_begins_again) {
  modelled_store store({shorter_values});
  store.change(1000);
  advance(*required(rewrite::begin(*store.env, 2)), 30'000);
  fs::resize_file(store.home / "store" / rebuilt_name / "data.mdb", 9000);
  store.reopen();
  finish(*required(rewrite::begin(*store.env, 2)));
  BOOST_TEST(store.env->format() == store_formats::first + 1);
  BOOST_TEST(store.is_as_expected());
}

BOOST_AUTO_TEST_CASE(an_erasure_during_a_rewrite_needs_another_one) {
  filled_ledger filled;
  auto running = required(filled.store->begin_rewrite());
  BOOST_TEST_REQUIRE((advance(*running, 1000).now == stage::copying));
  filled.erase();
  finish(*running);
  BOOST_TEST(filled.store->holds_erased());
  BOOST_TEST(!filled.store->blocks.execution_of(1)->changes[0].after.has_value());
  rewrite_all(*filled.store);
  BOOST_TEST(!filled.store->holds_erased());
  BOOST_TEST(!holds(filled.home / "ledger", "secret"));
}

BOOST_AUTO_TEST_CASE(a_complete_copy_waits_for_a_snapshot_and_follows_the_writes) {
  filled_ledger filled;
  filled.erase();
  const auto running = required(filled.store->begin_rewrite());
  {
    const data_file_lock snapshot(filled.home / "ledger", LOCK_SH);
    BOOST_TEST((advance(*running).now == stage::awaits_backup));
    const auto next = filled.script.next({{std::string(table), "k", "later"}});
    require_ok(filled.store->append(std::span(&next, 1)));
    BOOST_TEST((advance(*running).now == stage::awaits_backup));
    BOOST_TEST(filled.store->holds_erased());
  }
  BOOST_TEST((advance(*running, 1).now == stage::freeing));
  BOOST_TEST((filled.store->tables.row(table, raw("k"))->row == raw("later")));
}

BOOST_AUTO_TEST_CASE(a_rewrite_removes_the_keys_that_were_logged_for_a_backup) {
  modelled_store store;
  const auto running = required(rewrite::begin(*store.env));
  {
    const write_log_reader backup(store.home / "store");
    store.change(30);
  }
  BOOST_TEST_REQUIRE(!fs::is_empty(store.home / "store/writes"));
  finish(*running);
  BOOST_TEST(fs::is_empty(store.home / "store/writes"));
}

BOOST_AUTO_TEST_CASE(a_long_read_holds_up_neither_the_new_file_nor_its_writes) {
  modelled_store store;
  require_ok(store.env->write([](auto& t) { t.put(0, bytes{0}, as_bytes("old")); }));
  const auto running = required(rewrite::begin(*store.env));
  {
    const read_transaction reader(*store.env);
    for (int i = 0; i < 3; ++i)
      BOOST_TEST((advance(*running).now == stage::freeing));
    require_ok(store.env->write([](auto& t) { t.put(0, bytes{0}, as_bytes("new")); }));
    BOOST_TEST(as_text(*reader.get(0, bytes{0})) == "old");
  }
  BOOST_TEST((advance(*running).now == stage::done));
}

BOOST_AUTO_TEST_CASE(an_ordered_row_is_unreadable_before_it_is_erased) {
  filled_ledger filled;
  auto order = filled.script.next({{std::string(table), "other", "public four"},
                                   {std::string(table), "other", std::nullopt},
                                   {std::string(table), "other", "fresh"}});
  auto with_events = *order.result;
  for (auto& each : with_events.receipts)
    each.events.push_back({"entered", {}});
  order.execution = execution_digest(with_events);
  order.result = std::make_shared<const execution>(with_events);
  order.erasures = {{std::string(table), raw("other"), {5, 1}}};
  require_ok(filled.store->append(std::span(&order, 1)));

  const auto& store = *filled.store;
  const auto check_reads = [&] {
    BOOST_TEST(*store.erasures.unreadable_through() == 5u);
    BOOST_TEST(!store.tables.row_at(table, raw("other"), 3)->row.has_value());
    BOOST_TEST(store.tables.rows_at(table, 3, {}, SIZE_MAX)->rows.size() == 1u);
    BOOST_TEST(!store.blocks.changes_of(2, 1, 0, SIZE_MAX)->changes.at(0).after.has_value());
    BOOST_TEST(erased_parts(*store.blocks.execution_of(5)) == 5u);
    BOOST_TEST((execution_digest(*store.blocks.execution_of(5)) == order.execution));
    const auto history = store.tables.history(table, raw("other"), {}, 10);
    BOOST_TEST_REQUIRE(history->entries.size() == 6u);
    for (const auto& each : history->entries) {
      const bool is_new = &each == &history->entries.front();
      BOOST_TEST((each.change.before || each.change.after) == is_new);
      BOOST_TEST(each.receipt.events.size() == (is_new ? 1u : 0u));
    }
    BOOST_TEST(store.receipts.find(with_events.receipts[0].id, {"alice", 0})->events.empty());
  };
  check_reads();
  BOOST_TEST(*store.erasures.rows_to_erase() == 1u);
  require_ok(filled.store->erasures.set_erased_through(4, order.erasures));
  BOOST_TEST(*store.erasures.rows_to_erase() == 1u, "that was an earlier order for the row");
  BOOST_TEST(filled.erase(order.erasures).changed);
  require_ok(filled.store->erasures.set_erased_through(5, order.erasures));
  BOOST_TEST(*store.erasures.rows_to_erase() == 0u);
  check_reads();
}

BOOST_AUTO_TEST_CASE(erasure_index_entries_are_found_by_their_subject_in_pages) {
  filled_ledger filled;
  auto next = filled.script.next({});
  next.erasure_index_entries = {
      {raw("b"), 1, 2}, {raw("a"), 0, 1}, {raw("b"), 0, 7}, {raw("c"), 0, 1}};
  require_ok(filled.store->append(std::span(&next, 1)));
  const auto first = *filled.store->erasures.index_entries_after({raw("b")}, 1);
  BOOST_TEST_REQUIRE(first.size() == 1u);
  BOOST_TEST(first[0].seq == 7u);
  const auto rest = *filled.store->erasures.index_entries_after(first[0], 10);
  BOOST_TEST_REQUIRE(rest.size() == 1u);
  BOOST_TEST(rest[0].lane == 1u);
}

BOOST_AUTO_TEST_CASE(an_interrupted_rewrite_keeps_the_old_file_and_its_remains_are_deleted) {
  filled_ledger filled;
  filled.store.reset();
  fs::create_directory(filled.home / "ledger" / "rebuilt");
  std::ofstream(filled.home / "ledger" / "rebuilt" / "data.mdb") << "secret, half written";
  filled.reopen();
  BOOST_TEST(!fs::exists(filled.home / "ledger" / "rebuilt"));
  BOOST_TEST(filled.store->head()->height == 4u);
}

BOOST_AUTO_TEST_CASE(a_disk_that_fills_up_during_a_rewrite_leaves_the_store_as_it_was) {
  filled_ledger filled;
  const auto long_one =
      filled.script.next({{std::string(table), "long", std::string(4 << 20, 'x')}});
  require_ok(filled.store->append(std::span(&long_one, 1)));
  filled.erase();
  filled.store.reset();
  // A limit on the file size simulates a full disk. It applies to a whole process.
  const auto child = ::fork();
  BOOST_TEST_REQUIRE(child >= 0);
  if (child == 0) {
    // The handlers of the test runner would continue with the other tests.
    for (const int each : {SIGABRT, SIGBUS, SIGSEGV})
      std::signal(each, SIG_DFL);
    auto store = ledger::open(filled.home / "ledger", test_domain());
    const rlimit limit{1 << 20, RLIM_INFINITY};
    std::signal(SIGXFSZ, SIG_IGN);
    if (!store || ::setrlimit(RLIMIT_FSIZE, &limit) != 0) ::_exit(1);
    const auto failed = (*store)->begin_rewrite();
    if (failed || failed.error().code != errc::too_large) ::_exit(2);
    rlimit later{RLIM_INFINITY, RLIM_INFINITY};
    ::setrlimit(RLIMIT_FSIZE, &later);
    if (const auto running = (*store)->begin_rewrite(); running) {
      ::setrlimit(RLIMIT_FSIZE, &limit);
      const auto copied = (*running)->advance(16 << 20);
      if (copied || copied.error().code != errc::too_large) ::_exit(4);
    } else {
      ::_exit(5);
    }
    const auto row = (*store)->tables.row(table, raw("other"));
    const bool good = row && row->row == raw("public three") && (*store)->holds_erased()
                      && !fs::exists(filled.home / "ledger" / "rebuilt");
    ::_exit(good ? 0 : 3);
  }
  int status = 0;
  BOOST_REQUIRE(::waitpid(child, &status, 0) == child);
  BOOST_TEST(WIFEXITED(status));
  BOOST_TEST(WEXITSTATUS(status) == 0);
  filled.reopen();
  BOOST_TEST(filled.store->holds_erased());
  rewrite_all(*filled.store);
  BOOST_TEST(!holds(filled.home / "ledger", "secret"));
  BOOST_TEST(filled.store->head()->height == 5u);
}

BOOST_AUTO_TEST_CASE(readers_continue_during_rewrites) {
  filled_ledger filled;
  std::atomic<bool> stop = false;
  std::atomic<int> wrong = 0;
  std::thread reader([&] {
    while (!stop)
      if (const auto row = filled.store->tables.row(table, raw("other"));
          !row || row->row != raw("public three"))
        ++wrong;
  });
  for (int i = 0; i < 5; ++i)
    rewrite_all(*filled.store);
  stop = true;
  reader.join();
  BOOST_TEST(wrong == 0);
}

BOOST_AUTO_TEST_CASE(erased_arguments_disappear_from_the_batch_and_from_the_file) {
  const temporary_directory home;
  auto opened = batch_store::open(home / "batches", test_domain());
  require_ok(opened);
  auto& store = **opened;
  std::vector<batch_ptr> lane;
  for (std::uint64_t seq = 1; seq <= 3; ++seq)
    lane.push_back(make_batch(1, seq, lane.empty() ? digest{} : lane.back()->id, 300,
                              "secret" + std::to_string(seq)));
  for (const auto& each : lane) // all but the first go to the journal
    require_ok(store.put({&each, 1}));
  const auto id = lane[1]->content.operations[0].id;
  const auto is_it = [&](const batch&, const operation& operation) {
    return operation.id == id;
  };
  const std::vector<batch_place> places{{1, 1}, {1, 2}, {1, 3}};
  BOOST_TEST(*store.erase(places, is_it, 1) == 1u);
  BOOST_TEST(!store.holds_erased());
  BOOST_TEST(*store.erase(places, is_it, SIZE_MAX) == 3u);
  BOOST_TEST(store.forks_after({}, 10)->empty());
  const auto got = store.get(lane[1]->tip());
  require_ok(got);
  BOOST_TEST(((*got)->id == lane[1]->id));
  BOOST_TEST((*got)->erased == 1u);
  BOOST_TEST(store.descend(lane[1]->tip(), 1, SIZE_MAX, 1)->front()->erased == 1u);
  BOOST_TEST(((*store.get(lane[0]->tip()))->body == lane[0]->body));
  BOOST_TEST(store.holds_erased());
  rewrite_all(store);
  BOOST_TEST(!holds(home / "batches", "secret2"));
  BOOST_TEST(holds(home / "batches", "secret1"));
}

BOOST_AUTO_TEST_CASE(arguments_are_erased_on_both_sides_of_a_fork) {
  const temporary_directory home;
  auto opened = batch_store::open(home / "batches", test_domain());
  require_ok(opened);
  auto& store = **opened;
  const auto one = make_batch(1, 1, {}, 300, "secret"),
             other = make_batch(1, 1, {}, 300, "else");
  require_ok(store.put(std::vector{make_batch(2, 1, {}), make_batch(2, 1, {}, 1)}));
  for (const auto& each : {one, other}) // the first one goes to the journal
    require_ok(store.put({&each, 1}));
  const auto forks = *store.forks_after({}, 10);
  BOOST_TEST((forks == std::vector<batch_place>{{1, 1}, {2, 1}}));
  BOOST_TEST(store.forks_after({1, 1}, 10)->size() == 1u);
  const auto any = [](const batch&, const operation&) { return true; };
  require_ok(store.erase(forks, any, SIZE_MAX));
  for (const auto& each : {one, other})
    BOOST_TEST(((*store.get(each->tip()))->erased == each->content.operations.size()));
}

BOOST_AUTO_TEST_CASE(the_height_of_completed_erasures_survives_a_restart) {
  filled_ledger filled;
  BOOST_TEST(*filled.store->erasures.erased_through() == 0u);
  require_ok(filled.store->erasures.set_erased_through(4));
  filled.reopen();
  BOOST_TEST(*filled.store->erasures.erased_through() == 4u);
}

BOOST_AUTO_TEST_CASE(
    an_execution_with_erased_rows_is_accepted_and_reported_until_they_are_deleted) {
  filled_ledger filled;
  filled.erase();
  const temporary_directory home;
  auto late = open_ledger(home / "late");
  for (std::size_t i = 0; i < filled.commits.size(); ++i) {
    auto commit = filled.commits[i];
    commit.result = std::make_shared<const execution>(
        *filled.store->blocks.execution_of(static_cast<block_height>(i + 1)));
    require_ok(late->append(std::span(&commit, 1)));
    BOOST_TEST(*late->erasures.hides_rows() == (i + 1 < filled.commits.size()));
    BOOST_TEST(!late->tables.row(table, raw("k"))->row.has_value());
  }
  BOOST_TEST((late->tables.row(table, raw("k"))->last
              == filled.store->tables.row(table, raw("k"))->last));
  BOOST_TEST((late->head()->execution == filled.store->head()->execution));
  BOOST_TEST((table_digest(*late, table) == table_digest(*filled.store, table)));
  BOOST_TEST(late->tables.counts()->front().records
             == filled.store->tables.counts()->front().records);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace storage_erase_tests
