// The ledger against a std::map, while scattered writes keep its rows and index entries in
// sorted runs: with merges, restarts, crashes, erasures, checkpoints and backups.
#include "storage/batch_store.hpp"
#include "storage/checkpoints/checkpoint_store.hpp"
#include "storage/snapshot.hpp"
#include "tests/long_tests.hpp"

#include "storage_fixture.hpp"

#include <csignal>
#include <random>
#include <set>
#include <sys/wait.h>

namespace storage_runs_tests {

using namespace tallymesh;
using namespace tallymesh::storage;
using namespace tallymesh::storage::testing;

namespace {

using row_map = std::map<std::string, std::string>;
using step = ledger_script::step;

constexpr int table_rows = 30'000;
const std::string table = "a.t";

std::string text_of(bytes_view raw) { return std::string(as_text(raw)); }

/// Makes blocks, and knows the rows after the last one.
class model {
public:
  explicit model(unsigned seed) : random(seed) {}

  ledger_commit load() {
    std::vector<step> steps;
    for (int i = 0; i < table_rows; ++i)
      steps.push_back({table, key_at(10 * i), some_value()});
    return commit(steps);
  }

  /// Mostly scattered; sometimes dense or small, so that it goes past the runs into the tree.
  ledger_commit change() {
    const auto kind = random() % 10;
    const auto first = random() % (10 * table_rows);
    std::vector<step> steps;
    for (unsigned i = kind == 0 ? 20 : 80 + random() % 60; i > 0; --i) {
      auto key = kind == 1 ? key_at(first + 5 * i) : some_key();
      const bool deletes = rows.contains(key) && random() % 8 == 0;
      steps.push_back({table, key, deletes ? std::nullopt : std::optional(some_value())});
      if (deletes) rows.erase(key);
    }
    return commit(steps);
  }

  ledger_commit commit(const std::vector<step>& steps) {
    for (const auto& [in, key, after, retires] : steps)
      after ? void(rows[key] = *after) : void(rows.erase(key));
    return script_.next(steps);
  }

  /// Half of them are among a few, which so get copies in several runs.
  std::string some_key() {
    const auto number = random() % 2 == 0 ? random() % 600 * 500 : random() % (10 * table_rows);
    return key_at(number) + std::string(number % 97 == 0 ? 240 : 0, 'k');
  }

  std::mt19937 random;
  row_map rows;

private:
  static std::string key_at(std::size_t number) { return std::to_string(1'000'000 + number); }
  /// Its first character is indexed. A few are too large for a run.
  std::string some_value() {
    return static_cast<char>('a' + random() % 3) + std::to_string(random())
           + std::string(random() % 200 == 0 ? 3000 : 0, 'v');
  }

  ledger_script script_;
};

std::unique_ptr<ledger> open_ledger(const fs::path& path) {
  auto opened = ledger::open(path, test_domain());
  require_ok(opened);
  return std::move(*opened);
}

/// `end_key` can be empty, for the end.
void check_range(const ledger& store, const row_map& rows, const std::string& first_key,
                 const std::string& end_key, bool descending) {
  std::vector<row_map::value_type> found;
  require_ok(store.tables.walk_rows(table, {as_bytes(first_key), as_bytes(end_key), descending},
                                    [&](bytes_view key, const stored_row& stored) {
                                      if (stored.row)
                                        found.emplace_back(text_of(key), text_of(*stored.row));
                                      return true;
                                    }));
  const auto first = rows.lower_bound(first_key),
             end = end_key.empty() ? rows.end() : rows.lower_bound(end_key);
  BOOST_TEST_REQUIRE((descending ? std::equal(found.rbegin(), found.rend(), first, end)
                                 : std::equal(found.begin(), found.end(), first, end)));
}

void check_all(const ledger& store, const row_map& rows, bool descending) {
  check_range(store, rows, "", "", descending);
  std::vector<std::string> expected, found;
  for (const auto& [key, row] : rows)
    expected.push_back(row.front() + key);
  std::ranges::sort(expected);
  require_ok(store.tables.walk_entries(
      table, 1, {{}, {}, descending}, [&](bytes_view index_key, bytes_view key) {
        found.push_back(text_of(index_key).front() + text_of(key));
        return true;
      }));
  if (descending) std::ranges::reverse(found);
  BOOST_TEST_REQUIRE((found == expected));
}

struct filled_ledger {
  explicit filled_ledger(unsigned seed = 1) : expected(seed) { append(expected.load()); }
  bool append(const ledger_commit& commit) { return store->append({&commit, 1}).value(); }
  void change(int blocks) {
    for (; blocks > 0; --blocks)
      append(expected.change());
  }
  bool has_runs() const { return store->unmerged_entries().value() > 0; }
  bool has_after_rewrite(std::string_view text) {
    for (const auto copy = store->begin_rewrite().value();
         copy->advance(1 << 20).value().now != rewrite_progress::stage::done;) {
    }
    const auto file = read_file(home / "ledger/data.mdb");
    return ::memmem(file.data(), file.size(), text.data(), text.size()) != nullptr;
  }
  void reopen() {
    store.reset();
    store = open_ledger(home / "ledger");
  }

  temporary_directory home;
  std::unique_ptr<ledger> store = open_ledger(home / "ledger");
  model expected;
};

} // namespace

BOOST_AUTO_TEST_SUITE(storage_runs)

BOOST_AUTO_TEST_CASE(reads_give_the_rows_of_a_map_however_far_the_runs_are_merged) {
  for (unsigned seed = 1; seed <= long_test_size(8); ++seed) {
    filled_ledger filled(seed);
    auto& random = filled.expected.random;
    const auto& rows = filled.expected.rows;
    std::uint64_t peak_unmerged_entries = 0;
    for (int block = 1; block <= 400; ++block) {
      filled.change(1);
      peak_unmerged_entries =
          std::max(peak_unmerged_entries, filled.store->unmerged_entries().value());
      if (block > 250 && random() % 40 == 0) filled.reopen(); // the filters are lost
      if (block > 250 && random() % 20 == 0) require_ok(filled.store->merge_runs(300));
      for (int read = 0; read < 20; ++read) {
        const auto key = filled.expected.some_key();
        const auto found = filled.store->tables.row(table, as_bytes(key)).value().row;
        BOOST_TEST_REQUIRE((found ? text_of(*found) : "")
                           == (rows.contains(key) ? rows.at(key) : ""));
      }
      const auto prefix = filled.expected.some_key().substr(0, 4);
      check_range(*filled.store, rows, prefix, prefix + "9", random() % 2 == 0);
      if (block % 50 == 0) check_all(*filled.store, rows, random() % 2 == 0);
    }
    BOOST_TEST(peak_unmerged_entries > table_rows / 5);
    BOOST_TEST(peak_unmerged_entries < table_rows, "commits alone keep the runs small");
    while (filled.store->merge_runs(1000).value()) {
    }
    BOOST_TEST(!filled.has_runs());
    check_all(*filled.store, rows, false);
  }
}

BOOST_AUTO_TEST_CASE(the_runs_that_a_restart_finds_are_merged_while_another_table_is_busy) {
  filled_ledger filled;
  const auto write_other_table = [&](int rows, int stride, int first) {
    std::vector<step> steps;
    for (int i = 0; i < rows; ++i)
      steps.push_back({"a.other", std::to_string(1'000'000 + stride * i + first), "a"});
    auto commit = filled.expected.commit(steps);
    commit.indexes.clear();
    return filled.append(commit);
  };
  write_other_table(table_rows, 10, 0);
  filled.change(20);
  BOOST_TEST(filled.store->unmerged_entries().value() > 1000u);
  filled.reopen();

  for (int block = 1; block <= 3; ++block)
    BOOST_TEST(write_other_table(100, 3000, block));

  BOOST_TEST(filled.store->unmerged_entries().value() == 300u);
}

BOOST_AUTO_TEST_CASE(neither_a_sorted_load_nor_an_index_that_writes_search_gets_runs) {
  filled_ledger filled;
  BOOST_TEST(!filled.has_runs());
  std::vector<step> steps;
  for (int i = 0; i < 100; ++i)
    steps.push_back({table, std::to_string(1'000'001 + 3000 * i), "a"});
  const auto commit = filled.expected.commit(steps);
  const auto is_searched = [](const std::string&, std::uint8_t) { return true; };
  BOOST_TEST(filled.store->append({&commit, 1}, is_searched).value());
  BOOST_TEST(filled.store->unmerged_entries().value() == steps.size());
}

BOOST_AUTO_TEST_CASE(an_erasure_reaches_the_old_copies_in_the_tree_and_in_all_runs) {
  filled_ledger filled;
  const std::string key = "1500000"; // the last one, so it also names its pages
  auto& expected = filled.expected;
  const auto with_secret = [&](const std::string& secret, std::size_t others) {
    std::vector<step> steps{{table, key, "a" + secret}};
    while (steps.size() <= others)
      steps.push_back({table, expected.some_key(), "b"});
    auto commit = expected.commit(steps);
    commit.indexes.push_back(
        {table, 2, to_bytes(as_bytes(secret)), to_bytes(as_bytes(key)), true});
    for (std::size_t i = 1; i < steps.size(); ++i)
      commit.indexes.push_back({table, 2, to_bytes(as_bytes(steps[i].key)), {}, true});
    return commit;
  };
  filled.append(with_secret("secret0", table_rows));
  for (int version = 1; version <= 10; ++version)
    BOOST_TEST(filled.append(with_secret("secret" + std::to_string(version), 100)));
  std::vector<step> steps{{table, key, std::nullopt}};
  while (steps.size() < 100)
    steps.push_back({table, expected.some_key(), "c"});
  auto order = expected.commit(steps);
  order.erasures = {{table, to_bytes(as_bytes(key)), {order.result->height, 0}}};
  for (int version = 0; version <= 10; ++version)
    order.indexes.push_back({table, 2, to_bytes(as_bytes("secret" + std::to_string(version))),
                             to_bytes(as_bytes(key)), false});
  filled.append(order);

  require_ok(filled.store->erasures.erase_histories(order.erasures, SIZE_MAX));
  BOOST_TEST(!filled.has_after_rewrite("secret"));
  BOOST_TEST(filled.has_runs());
  check_all(*filled.store, expected.rows, false);
}

BOOST_AUTO_TEST_CASE(the_end_of_a_long_index_key_does_not_stay_in_the_tree) {
  filled_ledger filled;
  const auto entry = [](const std::string& end, bool adds) {
    return index_change{table, 1, to_bytes(as_bytes(std::string(300, 'z') + end)), bytes{'k'},
                        adds};
  };
  auto first = filled.expected.commit({});
  first.indexes = {entry("secret", true)};
  filled.append(first);
  auto second = filled.expected.change();
  second.indexes.insert(second.indexes.end(), {entry("secret", false), entry("public", true)});
  BOOST_TEST(filled.append(second));
  BOOST_TEST(!filled.has_after_rewrite("secret"));
}

BOOST_AUTO_TEST_CASE(a_checkpoint_and_a_backup_have_the_rows_in_the_runs) {
  filled_ledger filled;
  filled.change(30);
  auto checkpoint = filled.expected.change();
  checkpoint.is_checkpoint = true;
  filled.append(checkpoint);
  const auto at_checkpoint = filled.expected.rows;
  filled.change(10);
  BOOST_TEST(filled.has_runs());

  const auto batches = batch_store::open(filled.home / "batches", test_domain()).value();
  checkpoint_store checkpoints(*filled.store, *batches);
  const auto height = checkpoint.result->height;
  while (!checkpoints.hash_next(height).value()) {
  }
  row_map served;
  for (std::uint64_t i = 0; i < checkpoints.list().value().back().chunks; ++i)
    if (const auto chunk = checkpoints.chunk(height, i).value();
        const auto* part = std::get_if<checkpoint_rows>(&chunk.part))
      for (const auto& row : part->rows)
        if (row.row) served[text_of(row.key)] = text_of(*row.row);
  BOOST_TEST((served == at_checkpoint));

  filled.store.reset(); // LMDB allows a process to open a file only once
  const temporary_directory restored;
  const auto restore = [&](const fs::path& name, std::istream& content) -> result<void> {
    const std::string dump(std::istreambuf_iterator<char>(content), {});
    if (!is_dump(name)) return {};
    return load_dump(restored / "", name, test_domain().chain,
                     [&](const auto& take) { return take(as_bytes(dump)); });
  };
  require_ok(take_snapshot(filled.home / "", restore));
  check_all(*open_ledger(restored / "ledger"), filled.expected.rows, false);
}

BOOST_AUTO_TEST_CASE(a_process_that_is_killed_during_merges_leaves_the_rows_of_a_block) {
  filled_ledger filled;
  for (int crash = 0; crash < 4; ++crash) {
    const auto height = filled.store->head().value().height;
    filled.store.reset();
    int progress[2];
    BOOST_REQUIRE(::pipe(progress) == 0);
    const auto child = ::fork();
    if (child == 0) {
      const auto store = ledger::open(filled.home / "ledger", test_domain());
      for (auto commit = filled.expected.change(); store && (*store)->append({&commit, 1});
           commit = filled.expected.change())
        if (::write(progress[1], "+", 1) != 1) break;
      ::_exit(1);
    }
    ::close(progress[1]);
    for (char block = 0; block < 9 + 7 * crash; ++block)
      BOOST_REQUIRE(::read(progress[0], std::array<char, 1>().data(), 1) == 1);
    ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);
    ::close(progress[0]);
    filled.reopen();
    for (auto stored = height; stored < filled.store->head().value().height; ++stored)
      filled.expected.change();
    check_all(*filled.store, filled.expected.rows, crash % 2 == 0);
  }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace storage_runs_tests
