// Runs the real streamer between models of a database with its log, and of the chain. A seed
// decides the transactions, and when the process crashes, a row is refused or erased, or the
// slot is lost. The repair is a model too.
#include "tools/sync/machines/streamer.hpp"

#include <boost/test/unit_test.hpp>

#include <random>

namespace streamer_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync;
using namespace streaming;
using outcome = sending::receipt::outcome;

namespace {

/// Each write has a higher version than all before. The chain refuses negative ones.
using table = std::map<std::int64_t, std::int64_t>;

struct write {
  std::int64_t id = 0;
  std::optional<std::int64_t> version; ///< none: a delete
  bool is_insert = false;
};

struct faults {
  bool bad_rows = false, erasures = false, lost_slots = false;
};

const captured_table rules{.chain = "c.t", .key = {"id"}};
row_key key_of(std::int64_t id) { return {"c.t", std::to_string(id)}; }

logged_change change_of(const write& written) {
  return {.table = &rules,
          .key = key_of(written.id),
          .request = {written.version ? entry_action::store : entry_action::remove, "c.t",
                      value_list{written.id, written.version.value_or(0)},
                      written.is_insert ? value() : value("not_erased")},
          .size_bytes = 10,
          .is_insert = written.is_insert};
}

class world {
public:
  world(std::uint64_t seed, faults chosen) : random_(seed), faults_(chosen) {}

  void run() {
    start();
    for (int step = 0; step < 300; ++step) {
      if (chance(3)) commit();
      if (chance(2)) read(pick(12));
      if (chance(3)) send();
      if (chance(10) && !late_.empty()) execute(late_[pick(late_.size())]);
      if (chance(25)) start();
      if (chance(streamer_->expects_repair() ? 5 : 40)) repair(false);
      if (faults_.erasures && chance(30)) erase();
      if (faults_.lost_slots && chance(80)) repair(true);
    }
    late_.clear();
    start();
    repair(false);
    for (std::int64_t id = 0; id < rows; ++id)
      if (lookup(chain_, id) != lookup(database_, id) && !is_untouched_since_erasure(id))
        BOOST_TEST_REQUIRE(held_.contains(key_of(id)), "L4: row " << id << " differs silently");
    if (!faults_.bad_rows && !faults_.erasures) BOOST_TEST_REQUIRE(held_.empty());
  }

private:
  static constexpr std::int64_t rows = 12;
  struct transaction {
    std::uint64_t lsn = 0;
    std::vector<write> writes;
  };
  struct request {
    log_position from, to;
    std::vector<step> steps;
  };

  std::size_t pick(std::size_t count) { return random_() % count; }
  bool chance(std::size_t one_in) { return pick(one_in) == 0; }
  static std::optional<std::int64_t> lookup(const table& all, std::int64_t id) {
    return all.contains(id) ? std::optional(all.at(id)) : std::nullopt;
  }

  /// The log says nothing of such a row; the comparison reports it.
  bool is_untouched_since_erasure(std::int64_t id) {
    return is_erased_.contains(id) && std::abs(database_.at(id)) <= erased_at_[id];
  }

  void commit() {
    auto& added = log_.emplace_back(transaction{end_lsn_ += 10, {}});
    for (auto count = 1 + pick(chance(5) ? 14 : 3); count > 0; --count) {
      write next{static_cast<std::int64_t>(pick(rows)), ++version_};
      next.is_insert = !database_.contains(next.id);
      if (faults_.bad_rows && chance(20)) next.version = -version_;
      if (!next.is_insert && chance(4)) next.version.reset();
      if (next.version)
        database_[next.id] = *next.version;
      else
        database_.erase(next.id);
      if (next.is_insert) inserted_at_[next.id] = version_;
      added.writes.push_back(next);
    }
    end_lsn_ += 10;
    committed_.insert(database_);
  }

  /// Only rows whose insert the chain has.
  void erase() {
    const auto id = static_cast<std::int64_t>(pick(rows));
    if (!chain_.contains(id) || chain_.at(id) < inserted_at_[id]) return;
    chain_.erase(id);
    erased_at_[id] = version_;
    is_erased_.insert(id);
  }

  /// Also after a crash.
  void start() {
    streamer_.emplace(options{.source = {"d", 1, "p"},
                              .max_deletes = 1'000'000,
                              .max_changes = 5,
                              .max_operations = 3},
                      position_, slot_lsn_, held_, delete_meter());
    next_ = std::ranges::lower_bound(log_, slot_lsn_, {}, &transaction::lsn) - log_.begin();
    next_write_ = 0;
  }

  void read(std::size_t count) {
    for (; count > 0 && next_ < log_.size(); --count) {
      const auto& [lsn, writes] = log_[next_];
      if (next_write_ == 0) BOOST_TEST_REQUIRE(streamer_->begin({lsn, lsn}).has_value());
      if (streamer_->count_change().value()) streamer_->add(change_of(writes[next_write_]));
      if (++next_write_ < writes.size()) continue;
      streamer_->commit(lsn + 1);
      ++next_;
      next_write_ = 0;
    }
    if (next_ == log_.size()) BOOST_TEST_REQUIRE(streamer_->pass(end_lsn_).has_value());
  }

  sending::receipt execute(const request& sent) {
    if (sent.from != position_) return {outcome::conflict, "conflict", "", 0, 1};
    auto after = chain_;
    auto erased = is_erased_;
    auto newest = newest_;
    for (std::size_t i = 0; i < sent.steps.size(); ++i) {
      const auto& values = *sent.steps[i].arguments.as<value_list>();
      const auto id = *values[0].as<std::int64_t>(), version = *values[1].as<std::int64_t>();
      if (sent.steps[i].action == entry_action::remove) {
        after.erase(id);
        continue;
      }
      if (version < 0)
        return {outcome::refused, version % 2 == 0 ? "check_failed" : "out_of_range", "bad", 0,
                version % 2 == 0 ? i + 2 : 0};
      if (erased.contains(id) && !sent.steps[i].expect.is_null())
        return {outcome::conflict, "conflict", "", 0, i + 2};
      BOOST_TEST_REQUIRE(version > newest[id],
                         "L1: row " << id << " goes back, or has a change twice");
      BOOST_TEST_REQUIRE((!erased.contains(id) || inserted_at_[id] > erased_at_[id]),
                         "L7: row " << id << " is back");
      erased.erase(id);
      after[id] = newest[id] = version;
    }
    std::tie(chain_, is_erased_, newest_, position_) = std::tie(after, erased, newest, sent.to);
    if (position_.open_transaction.empty() && !faults_.bad_rows && !faults_.erasures)
      BOOST_TEST_REQUIRE(committed_.contains(chain_),
                         "R2.7: partners see a part of a transaction");
    return {outcome::done};
  }

  void store_notes() {
    for (auto& [key, row] : streamer_->take_notes().rows)
      held_[key] = std::move(row);
  }

  /// Returns false if the process has started again.
  bool send(bool may_crash = true) {
    std::vector<request> requests;
    for (const auto& operation : streamer_->next_round(0, {}, chance(5))) {
      auto& added = requests.emplace_back(request{operation.from, operation.to, {}});
      for (const auto& steps : operation.transactions)
        for (const auto* step : steps)
          added.steps.push_back(*step);
    }
    store_notes();
    std::vector<sending::receipt> receipts;
    for (const auto& sent : requests) {
      if (may_crash && chance(30)) {
        late_ = requests; // they can still be executed
        start();
        return false;
      }
      receipts.push_back(execute(sent));
    }
    if (!streamer_->finish_round(receipts)) {
      start();
      return false;
    }
    store_notes();
    if (chance(2)) slot_lsn_ = std::max(slot_lsn_, streamer_->position().lsn);
    return true;
  }

  bool drain() {
    while (!streamer_->is_drained())
      if (!send(false)) return false;
    return true;
  }

  /// `has_gap`: with a new slot.
  void repair(bool has_gap) {
    if (has_gap) start();
    if (!has_gap) read(SIZE_MAX);
    if (!drain()) return;
    const auto snapshot_lsn = end_lsn_ += 10;
    const auto due = std::exchange(held_, {});
    streamer_->set_held({});
    streamer_->begin_repair(repair_kind::whole, snapshot_lsn);
    for (std::int64_t id = 0; id < rows; ++id) {
      const auto held = due.find(key_of(id));
      const bool is_new = held != due.end() && held->second.is_inserted;
      if ((!has_gap && held == due.end()) || lookup(chain_, id) == lookup(database_, id))
        continue;
      if (database_.contains(id) && is_erased_.contains(id) && !is_new)
        streamer_->hold(key_of(id), erased_row());
      else
        streamer_->add(change_of({id, lookup(database_, id), is_new}));
    }
    streamer_->end_repair();
    if (!drain()) { // an operation of an earlier process has come first
      held_.insert(due.begin(), due.end());
      return has_gap ? repair(true) : start();
    }
    if (has_gap) slot_lsn_ = snapshot_lsn;
    start();
  }

  std::mt19937_64 random_;
  const faults faults_;
  table database_, inserted_at_;
  std::set<table> committed_{table()};
  std::int64_t version_ = 0;
  std::vector<transaction> log_;
  std::uint64_t end_lsn_ = 10, slot_lsn_ = 0;

  table chain_, newest_, erased_at_;
  std::set<std::int64_t> is_erased_;
  log_position position_;
  std::vector<request> late_;

  std::optional<streamer> streamer_;
  held_rows held_; ///< as they are stored
  std::size_t next_ = 0, next_write_ = 0;
};

void run_seeds(faults chosen) {
  const std::uint64_t seeds = std::getenv("TALLYMESH_FULL_TESTS") ? 10'000 : 100;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed)
    BOOST_TEST_CONTEXT("seed " << seed) { world(seed, chosen).run(); }
}

log_position sent_position() {
  return {.source = {"d", 1, "p"}, .lsn = 500, .last_commit = {400, 7}, .snapshot_lsn = 100};
}

} // namespace

BOOST_AUTO_TEST_SUITE(the_log)

BOOST_AUTO_TEST_CASE(whole_transactions_arrive_once_despite_crashes_and_lost_slots) {
  run_seeds({.lost_slots = true});
}

BOOST_AUTO_TEST_CASE(a_row_that_differs_is_held_and_an_erased_one_stays_away) {
  run_seeds({true, true, true});
}

BOOST_AUTO_TEST_CASE(partners_wait_for_a_repair_only_if_the_status_has_named_no_cause) {
  const auto partners_wait = [](entry_status status, const char* reason) {
    streamer sender({}, {}, 0,
                    {{key_of(1), {.status = status, .reason = reason, .is_blocking = true}}},
                    {});
    BOOST_TEST_REQUIRE(sender.begin({10, 10}).has_value());
    for (const auto id : {1, 2})
      if (sender.count_change().value()) sender.add(change_of({id, 5}));
    sender.commit(11);
    return !sender.next_round(0, {}, false).at(0).part_of.empty();
  };
  BOOST_TEST(partners_wait(entry_status::pending, ""));
  BOOST_TEST(!partners_wait(entry_status::refused, "malformed"));
}

BOOST_AUTO_TEST_CASE(a_server_is_judged_by_what_it_has_of_the_position) {
  using enum log_verdict;
  const auto is = [](log_verdict expected, const log_facts& here) {
    return judge_log(sent_position(), here) == expected;
  };
  BOOST_TEST(is(continues, {{"d", 1, "p"}, 600, {}, 450}));
  BOOST_TEST(is(has_gap, {{"d", 1, "p"}, 600, {}, 550}), "another reader has moved the slot");
  BOOST_TEST(is(has_gap, {{"d", 1, "new"}, 600, {}, 450}));
  BOOST_TEST(is(has_gap, {{"d", 2, "p"}, 600, {{1, 420}}}), "a standby with the last commit");
  BOOST_TEST(is(is_older, {{"d", 2, "p"}, 600, {{1, 400}}}), "a standby without it");
  BOOST_TEST(is(is_older, {{"d", 1, "p"}, 300, {}, 200}));
  BOOST_TEST(is(other_database, {{"dump", 1, "p"}, 600, {}, 450}));
}

BOOST_AUTO_TEST_CASE(another_commit_at_the_same_place_shows_a_restore) {
  streamer same({}, sent_position(), 300, {}, {}), other({}, sent_position(), 300, {}, {}),
      none({}, sent_position(), 300, {}, {});
  BOOST_TEST((same.begin({400, 7}) && same.count_change()));
  BOOST_TEST((other.begin({400, 8}) && !other.count_change()));
  BOOST_TEST(!none.pass(450));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace streamer_tests
