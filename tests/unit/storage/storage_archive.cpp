// Stores with an archive answer as those without one, or say that they cannot.
#include "storage/archive/archiver.hpp"

#include "storage_fixture.hpp"

#include <future>
#include <random>

namespace storage_archive_tests {

using namespace tallymesh;
using namespace tallymesh::storage;
using namespace tallymesh::storage::testing;

namespace {

constexpr std::int64_t day_ms = 86'400'000;
constexpr int keys = 40;
const std::string table = "people.persons", kept_table = "mesh.contracts";

bytes key_number(std::uint64_t number) {
  return ledger_script::raw("k" + std::to_string(number));
}

struct stores {
  temporary_directory home;
  std::unique_ptr<ledger> chain;
  std::unique_ptr<batch_store> batches;
  std::optional<archiver> mover;

  stores() { reopen(); }
  void reopen(const objects::location& place = {}) {
    mover.reset();
    batches.reset();
    chain.reset();
    chain = ledger::open(home / "ledger", test_domain(), place).value();
    batches = batch_store::open(home / "batches", test_domain(), chain.get()).value();
    mover.emplace(*chain, *batches, archive_settings{std::chrono::days(1), 40'000, kept_table});
  }
  archive_status work(std::int64_t now_ms = 2 * day_ms) {
    while (mover->work(now_ms)) {
    }
    return mover->status();
  }
  std::set<fs::path> files(const char* directory = "archive") const {
    return {fs::directory_iterator(home / directory), fs::directory_iterator()};
  }
  /// As a round of the maintenance actor.
  void erase(const bytes& key, block_height through, std::uint64_t seq) const {
    const std::vector<history_cursor> rows{{table, key, {through, 0}}};
    for (auto rest = rows; !rest.empty();)
      rest = chain->erasures.erase_histories(rest, 1).value().rest;
    const batch_place place(0, seq);
    batches
        ->erase(
            {&place, 1}, [](const auto&, const auto&) { return true; }, 1)
        .value();
    chain->erasures.set_erased_through(through, rows).value();
  }
};

/// Both get the same blocks, and only `archived` runs its archiver.
struct twins {
  stores archived, plain;
  ledger_script script;
  std::vector<lane_tip> tips{{}};
  std::vector<ledger_commit> pending;
  std::vector<batch_ptr> pending_batches;
  std::set<std::string> present;
  std::mt19937 random{1};

  twins() {
    allow_archive_reads();
    add({{table, "secret", "secret one"}, {kept_table, "people", "version 1"}});
    add({{table, "old", "never changed"}, {table, "late", "first"}});
    std::vector<ledger_script::step> all_keys; // so that each erasure changes this block
    for (int i = 0; i < keys; ++i)
      all_keys.push_back({table, *present.insert("k" + std::to_string(i)).first, "loaded"});
    add(all_keys);
    add_random(220);
  }
  void add(const std::vector<ledger_script::step>& steps) {
    auto& commit = pending.emplace_back(script.next(steps, random() % 3 == 0));
    tips.push_back(
        pending_batches.emplace_back(make_batch(0, tips.size(), tips.back().batch, 300))
            ->tip());
    commit.full_cut = {tips.back()};
  }
  void add_random(int blocks) {
    for (int i = 0; i < blocks; ++i) {
      std::vector<ledger_script::step> steps;
      for (auto count = random() % 4; count > 0; --count) {
        auto& step = steps.emplace_back();
        step = {table, "k" + std::to_string(random() % keys), std::to_string(random())};
        if (random() % 5 == 0 && present.erase(step.key) > 0)
          step.after.reset();
        else
          present.insert(step.key);
      }
      add(steps);
    }
    store();
  }
  void store() {
    for (const auto* each : {&archived, &plain}) {
      require_ok(each->batches->put(pending_batches));
      require_ok(each->chain->append(pending));
    }
    pending.clear();
    pending_batches.clear();
  }
  block_height height() const { return script.head().height; }

  /// All that can be read of one height.
  std::string answers_of(const stores& from, block_height at) const {
    const auto& chain = *from.chain;
    const auto whole = chain.blocks.execution_of(at).value();
    auto text = to_hex(encode(whole)) + chain.blocks.at(at).value().block->id.hex()
                + chain.log.root(at).value().hex()
                + std::to_string(chain.blocks.time_of(at).value())
                + to_hex(from.batches->get(tips[at]).value()->body);
    const auto path = chain.log.path(at, height()).value();
    for (const auto& each : path)
      text += each.hex();
    if (const auto range = chain.blocks.range(at, 4, 10'000))
      text += range->finalization.block.hex();
    for (std::uint32_t i = 0; i < whole.changes.size(); ++i) {
      const auto values = chain.receipts.authorship_of({at, i}).value();
      text += values.author.name + std::to_string(values.place.index)
              + std::to_string(
                  chain.receipts.find(whole.receipts[i].id, values.author).value().height);
    }
    const auto row = chain.tables.row_at(table, key_number(at % keys), at).value();
    text += (row.row ? to_hex(*row.row) : "-") + std::to_string(row.created.height);
    table_sum_at sum;
    while (at % 20 == 0 && !sum.done)
      chain.tables.add_rows_at(table, at, sum, 3000).value();
    return text + sum.content.hex();
  }
  void check_equal() const {
    for (block_height at = 1; at <= height(); ++at)
      BOOST_REQUIRE_MESSAGE(answers_of(archived, at) == answers_of(plain, at), "height " << at);
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(storage_archive, twins)

BOOST_AUTO_TEST_CASE(archived_history_reads_as_before) {
  const auto status = archived.work();
  BOOST_TEST(status.problem == "");
  BOOST_TEST(status.segments > 3u);
  BOOST_TEST(status.height + archiver::min_live_blocks <= height());
  archived.reopen();
  add_random(60);
  check_equal();
  BOOST_TEST(archived.batches->descend(tips.back(), 0, SIZE_MAX, SIZE_MAX)->size() == height());
}

BOOST_AUTO_TEST_CASE(a_read_of_the_past_passes_a_row_that_retired_in_a_huge_block) {
  const std::string calls = "calls.usage";
  std::vector<ledger_script::step> first{{calls, "a", "retires"}, {calls, "b", "stays"}},
      huge{{calls, "a", std::nullopt, retirement::begins_range}};
  for (int i = 0; i < 90; ++i) { // more than a page may load from the archive
    std::string noise(200'000, 'x');
    std::generate(noise.begin() + 1, noise.end(), [&] { return static_cast<char>(random()); });
    first.push_back({"calls.bulk", std::to_string(i), "x"});
    huge.push_back({"calls.bulk", std::to_string(i), std::move(noise)});
  }
  add(first);
  const auto before = height();
  add(huge);
  add_random(220);
  BOOST_TEST_REQUIRE(archived.work().height > before);

  const auto& tables = archived.chain->tables;
  std::string listed;
  bytes after_key;
  do {
    const auto page = tables.rows_at(calls, before, after_key, 3000).value();
    for (const auto& each : page.rows)
      listed += as_text(each.key);
    after_key = page.next;
  } while (!after_key.empty());
  table_sum_at sum;
  for (int step = 0; step < 3 && !sum.done; ++step)
    tables.add_rows_at(calls, before, sum, 3000).value();

  BOOST_TEST(listed == "ab");
  BOOST_TEST((sum.done && sum.records == 2));
}

BOOST_AUTO_TEST_CASE(young_blocks_stay_live) {
  BOOST_TEST(archived.work(day_ms).segments == 0u);
}

BOOST_AUTO_TEST_CASE(a_deferred_operation_keeps_its_block_live) {
  add({});
  auto result = *pending.back().result;
  result.usage.emplace_back().backlog.push_back({tips[70]});
  pending.back().result = std::make_shared<const execution>(result);
  store();
  const auto status = archived.work();
  BOOST_TEST((status.height > 0 && status.height < 70));
}

BOOST_AUTO_TEST_CASE(present_rows_and_new_blocks_need_no_segment) {
  archived.work();
  fs::remove_all(archived.home / "archive");
  const auto before = height();
  add({{table, "late", "second"}});
  add_random(300);
  const auto& chain = *archived.chain;
  BOOST_TEST(chain.receipts.authorship_of({2, 0}).value().author.name == "alice");
  BOOST_TEST(chain.blocks.time_of(2).value() == 1002);
  BOOST_TEST(as_text(*chain.tables.row_at(table, as_bytes("late"), before).value().row)
             == "first");
  BOOST_TEST((table_digest(chain, table) == table_digest(*plain.chain, table)));
  BOOST_TEST((chain.log.root(before).value() == plain.chain->log.root(before).value()));
  require_ok(chain.tables.history(kept_table, as_bytes("people"), {}, 10));
  const auto history = chain.tables.history(table, as_bytes("old"), {}, 10);
  BOOST_TEST((!history && is_archived(history.error())));
}

BOOST_AUTO_TEST_CASE(other_threads_do_not_wait_for_the_archive) {
  archived.work();
  const auto read =
      std::async(std::launch::async, [&] { return archived.batches->get(tips[3]); }).get();
  BOOST_TEST((!read && is_archived(read.error())));
}

BOOST_AUTO_TEST_CASE(the_stores_stay_in_sync) {
  const auto used = [](const stores& each) {
    return each.chain->used_bytes() + each.batches->used_bytes();
  };
  std::size_t archived_before = 0, plain_before = 0;
  for (int round = 0; round < 12; ++round) {
    add_random(100);
    archived.work();
    if (round != 3) continue;
    archived_before = used(archived);
    plain_before = used(plain);
  }
  BOOST_TEST(used(archived) - archived_before < (used(plain) - plain_before) / 4);
}

BOOST_AUTO_TEST_CASE(an_erasure_replaces_only_the_segments_that_it_concerns) {
  archived.work();
  const auto before = archived.files();
  add({{table, "secret", std::nullopt}});
  store();
  for (const auto* each : {&archived, &plain})
    each->erase(ledger_script::raw("secret"), height(), 100);
  BOOST_TEST(!archiver::is_current(*archived.chain, *archived.batches).value());
  archived.reopen();
  archived.mover->request_update(7);
  BOOST_TEST(archived.work(day_ms).updated == 7u);
  BOOST_TEST(archiver::is_current(*archived.chain, *archived.batches).value());
  BOOST_TEST(archived.files().size() == before.size());
  BOOST_TEST(std::ranges::count_if(before, [](const auto& each) { return !exists(each); })
             == 2);
  check_equal();
}

BOOST_AUTO_TEST_CASE(erasures_that_race_with_the_archiver_are_not_lost) {
  std::atomic<bool> is_done = false;
  auto archiving = std::async(std::launch::async, [&] {
    allow_archive_reads();
    while (!is_done)
      archived.mover->work(2 * day_ms);
  });
  for (const auto& key : std::exchange(present, {})) {
    add({{table, key, std::nullopt}});
    store();
    const auto seq = 1 + random() % 150;
    for (const auto* each : {&archived, &plain})
      each->erase(ledger_script::raw(key), height(), seq);
  }
  is_done = true;
  archiving.get();
  BOOST_TEST(archived.work().problem == "");
  check_equal();
}

BOOST_AUTO_TEST_CASE(the_unordered_batch_of_a_fork_is_dropped) {
  const auto other = make_batch(0, 5, tips[4].batch, 10, "other");
  require_ok(archived.batches->put({&other, 1}));
  archived.work();
  BOOST_TEST(is_error(archived.batches->get(other->tip()), errc::not_found));
  BOOST_TEST(archived.batches->forks_after({}, 1)->empty());
  BOOST_TEST(archived.batches->holds_erased());
  require_ok(archived.batches->get(tips[5]));
}

BOOST_AUTO_TEST_CASE(damaged_and_missing_segments_are_found_without_a_read) {
  archived.work();
  const auto files = archived.files();
  fs::copy(archived.home / "archive", archived.home / "copy");
  flip_byte_of(*files.begin(), read_file(*files.begin()).substr(500, 16));
  fs::remove(*files.rbegin());
  BOOST_TEST(archived.work(4 * day_ms).damaged == 1u);
  BOOST_TEST(archived.work(100 * day_ms).damaged == 2u);
  archived.reopen();
  BOOST_TEST(archived.work(100 * day_ms).first_damaged == files.begin()->filename().string());
  fs::copy(archived.home / "copy", archived.home / "archive",
           fs::copy_options::overwrite_existing | fs::copy_options::recursive);
  BOOST_TEST(archived.work(101 * day_ms).damaged == 0u);
}

BOOST_AUTO_TEST_CASE(segments_follow_the_archive_to_another_place) {
  const auto segments = archived.work().segments;
  fs::create_directory_symlink(archived.home / "archive", archived.home / "same");
  archived.reopen({archived.home / "same"});
  archived.work();
  BOOST_TEST(archived.files().size() == segments);
  archived.reopen({archived.home / "elsewhere"});
  archived.work();
  BOOST_TEST(archived.files().empty());
  check_equal();
}

BOOST_AUTO_TEST_CASE(blocks_stay_live_while_the_archive_cannot_be_written) {
  std::ofstream(archived.home / "archive") << "no directory";
  BOOST_TEST(archived.work().problem != "");
  check_equal();
  fs::remove(archived.home / "archive");
  BOOST_TEST(archived.work().segments > 0u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace storage_archive_tests
