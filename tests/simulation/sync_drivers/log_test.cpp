// The real driver of the streamer behind a scripted log and scripted topics, and a mirror that
// must show whole transactions after each step (README.md).
#include "tests/simulation/sync_drivers/organisation.hpp"
#include "tests/simulation/sync_drivers/scripted_log.hpp"
#include "tests/simulation/sync_drivers/seeds.hpp"
#include "tools/sync/sources/stream.hpp"

#include <boost/test/unit_test.hpp>
#include <iostream>
#include <random>

namespace tallymesh::sync_drivers::logs {

namespace {

/// The reader refuses a grade of 10. Only the chain knows that a code is unique, and which tag
/// a row has.
constexpr char contract[] = R"(
local all = { "anyone" }
return { contract = "shop", version = 1, tables = {
  lines = { key = {"id"},
            fields = { id = int64, serial = int64, grade = int64{max=9}, code = optional(int64), tag = optional(int64) },
            unique = { {"code"} }, read = all, store = all, delete = all },
} })";

using situations = std::map<std::string, std::uint64_t>;

class run {
public:
  run(std::uint64_t seed, situations& reached)
      : random_(seed), reached_(reached), database_{.keeps_rows = seed % 2 == 0},
        loses_state_(seed % 6 == 0) {
    writer_.commit("create table lines (id integer primary key, serial integer not null, "
                   "grade integer not null, code integer)");
    writer_.open_source = std::bind_front(&run::open_log, this);
  }

  /// The answer to the first part of the repair is lost, so the process starts again. By then
  /// the application has moved the rows on.
  void play_interrupted_shift(int second_shift) {
    load();
    const auto shift = [&](int distance) {
      std::map<int, int> new_ids;
      for (const auto& [id, row] : rows_)
        new_ids[id] = id + distance;
      commit([&] { move_all(new_ids); });
    };
    shift(1);
    requests_until_fault_ = 2; // the first one holds the transaction
    writer_.send();
    BOOST_TEST_REQUIRE(has_open_transaction());
    if (second_shift != 0) shift(second_shift);
    settle();
    for (const auto& [id, row] : rows_)
      BOOST_TEST(tag_at(id) == std::to_string(row.first_id));
  }

  /// All of it waits behind a refused value, which is then corrected.
  void play_replace_between_new_keys() {
    load();
    commit([&] {
      update(1, 20);
      writes_.back().after->grade = rows_[20].grade = 10;
    });
    commit([&] {
      remove(20);
      insert(20);
      writes_.back().after->grade = rows_[20].grade = 10;
    });
    commit([&] { update(20, 21); });
    settle();
    BOOST_TEST(tag_at(21) == "1");
  }

  void play() {
    load();
    is_settling_ = false;
    fault_permille_ = chance(30) ? 0 : pick(12);
    for (int steps = 50 + pick(100); steps > 0; --steps)
      step();
    fault_permille_ = 0;
    is_settling_ = true;
    check_that_the_rest_goes_on();
    check_that_it_ends_equal();
  }

private:
  void load() {
    commit([&] {
      for (; next_id_ <= 12; ++next_id_) {
        insert(next_id_);
        rows_[next_id_].first_id = writes_.back().after->first_id = next_id_;
      }
    });
    settle();
    auto member = chain_.connect(mirror_.name);
    for (const auto& [id, row] : rows_) {
      const boost::json::object tagged{{"id", id}, {"tag", id}};
      BOOST_TEST_REQUIRE(
          member.submit({"shop", "store", {{"table", "lines"}, {"row", tagged}}}).value().ok);
    }
  }

  int pick(int count) { return static_cast<int>(random_() % static_cast<unsigned>(count)); }
  bool chance(int percent) { return pick(100) < percent; }
  void note(const std::string& situation, const std::string& details = "") {
    ++reached_[situation];
    if (std::getenv("TALLYMESH_SYNC_SEED") != nullptr)
      std::cout << situation << ' ' << details << std::endl;
  }

  static settings file_with(direction way) {
    settings file{.max_deletes = 10'000};
    file.tables = {{"shop.lines", "lines", way}};
    if (way == direction::capture) file.tables[0].columns = {"id", "serial", "grade", "code"};
    return file;
  }

  /// SQLite has the state and describes the table. The rows are those of `database_`.
  std::unique_ptr<source> open_log(plan& planned, local_database& local, chain_view& chain) {
    planned.log.slot = "scripted";
    planned.tables.at(0).sends_by_log = true;
    return open_stream(planned, local, chain,
                       [&] { return make_scripted_log(database_, planned.tables.at(0)); },
                       {.limits = {.max_deletes = loses_state_ ? 10'000u : 3,
                                   .max_changes = 5,
                                   .max_operations = 4},
                        .spool_folder = std::filesystem::temp_directory_path(),
                        .connect =
                            [this] {
                              return chain_.connect(writer_.name, [this] {
                                return --requests_until_fault_ == 0 ? fault::answer_lost
                                                                    : between();
                              });
                            },
                        .launch = std::launch::deferred});
  }

  fault between() {
    if (!is_settling_ && depth_ == 1 && chance(2)) step();
    return pick(1000) >= fault_permille_ ? fault::none : static_cast<fault>(1 + pick(3));
  }

  void step() {
    ++depth_;
    const auto dice = pick(100);
    if (dice < 32) {
      writer_.send();
    } else if (dice < 40) {
      writer_.maintain();
    } else if (dice < 60) {
      mirror_.apply();
    } else if (dice < 63) {
      mirror_.retry_inbox();
    } else if (dice < 66) {
      chain_.make_block();
    } else if (dice < 92) {
      commit([&] { write(); });
    } else if (dice < 96) {
      decide();
    } else if (!writer_.is_running()) {
      crash_or_restore();
    }
    --depth_;
    check_whole();
  }

  // --- The application, and people

  void commit(const std::function<void()>& changes) {
    writes_.clear();
    changes();
    if (writes_.empty()) return;
    note("commits", to_text(writes_));
    database_.transactions.push_back(writes_);
  }
  line new_line(int id, int first_id = 0) {
    const bool may_fail = !is_settling_ && !has_restored_;
    return {id, static_cast<int>(database_.transactions.size()), may_fail && chance(3) ? 10 : 1,
            may_fail && chance(12) ? 1 + pick(2) : 0, first_id};
  }
  int any_id() { return std::next(rows_.begin(), pick(static_cast<int>(rows_.size())))->first; }

  void insert(int id) { writes_.push_back({std::nullopt, rows_[id] = new_line(id)}); }
  void remove(int id) { writes_.push_back({rows_.extract(id).mapped(), std::nullopt}); }
  void update(int id, int new_id) {
    const auto before = rows_.extract(id).mapped();
    writes_.push_back({before, rows_[new_id] = new_line(new_id, before.first_id)});
  }
  /// In the order of the keys, so with a deferred key each row meets the next one.
  void move_all(const std::map<int, int>& new_ids) {
    for (const auto& [id, new_id] : new_ids) {
      const auto before = rows_.extract(id).mapped();
      writes_.push_back({before, new_line(new_id, before.first_id), true});
    }
    for (const auto& moved : writes_)
      rows_[moved.after->id] = *moved.after;
  }

  void write() {
    const auto dice = pick(40);
    if (dice < 4 && rows_.size() > 1) {
      std::map<int, int> new_ids;
      auto row = std::prev(rows_.end(), std::min<long>(2 + pick(20), std::ssize(rows_)));
      const auto first = row->first;
      for (; std::next(row) != rows_.end(); ++row)
        new_ids[row->first] = std::next(row)->first;
      new_ids[row->first] = chance(50) ? first : next_id_++;
      note(new_ids[row->first] == first ? "rotates keys" : "shifts keys");
      return move_all(new_ids);
    }
    if (dice < 6 && !rows_.empty()) {
      const auto old = rows_.at(any_id());
      insert(old.id);
      return writes_.push_back({old, std::nullopt, true});
    }
    if (dice == 6 && !loses_state_) {
      note("truncates");
      writes_.push_back({});
      rows_.clear();
    }
    for (int changes = chance(15) ? 6 + pick(25) : 1 + pick(3); changes > 0; --changes) {
      const auto kind = pick(10);
      const auto reused = 1 + pick(next_id_ - 1);
      // Nobody knows which absent rows the lost transactions have concerned.
      const auto free_id = rows_.contains(reused) || kind >= 3 || has_restored_ ? 0 : reused;
      if (rows_.size() < 4 || kind < 2) {
        insert(free_id != 0 ? free_id : next_id_++);
      } else if (const auto id = any_id(); kind < 3) {
        update(id, free_id != 0 ? free_id : next_id_++);
      } else {
        kind < 5 ? remove(id) : update(id, id);
      }
    }
  }

  void decide() {
    if (writer_.is_locked()) return;
    for (const auto& cause : writer_.query(
             "select distinct status, reason from tally_held where status <> 'waiting'"))
      note(cause);
    const std::string is_in_circle = "status = 'refused' and reason = 'long_circle'";
    for (const auto& origin :
         writer_.query("select origin_key from tally_held where " + is_in_circle))
      give_up_identity(std::stoi(origin.substr(origin.size() - 6), nullptr, 16));
    for (const auto& [condition, choice] :
         {std::pair{is_in_circle, "overwrite"}, {"status in ('refused', 'paused')", "retry"}})
      BOOST_TEST_REQUIRE(
          writer_.administrator()
              .execute("decide_held_rows", {{"condition", trusted_sql(condition)},
                                            {"decision", text_literal(choice)}})
              .has_value());
  }

  /// Of the row that has this id on the chain.
  void give_up_identity(int id) {
    chain_.connect(mirror_.name)
        .each_row("shop.lines", {},
                  [&](const client::row& row) {
                    if (row.text("id") == std::to_string(id)) given_up_.insert(row.text("tag"));
                    return true;
                  })
        .value();
  }

  bool has_open_transaction() {
    bool is_open = false;
    chain_.make_block();
    chain_.connect(writer_.name)
        .each_row("distribution.open_transactions", {},
                  [&](const client::row&) { return !(is_open = true); })
        .value();
    return is_open;
  }

  /// Only its deadline would end a transaction that the lost state has left open.
  void crash_or_restore() {
    writer_.crash();
    note(has_open_transaction() ? "crashes in a transaction" : "crashes");
    if (!loses_state_ || has_open_transaction()) return;
    if (chance(50)) return writer_.back_up();
    if (!writer_.restore()) return;
    note("restores the state");
    has_restored_ = true;
    correct_all_rows();
  }

  void correct_all_rows() {
    commit([&] {
      for (const auto& [id, row] : lines(rows_))
        if (row.grade > 9 || row.code != 0) update(id, id);
    });
  }

  void settle() {
    // L2: until a TRUNCATE is repaired, each new row builds on it.
    const auto awaits_repair = [&] {
      return !writer_.query("select 1 from tally_held where row_key like '%*'").empty();
    };
    for (int round = 0;
         round < 3 || database_.confirmed < database_.transactions.size() || awaits_repair();
         ++round) {
      BOOST_TEST_REQUIRE(round < 200, "the log does not go on");
      chain_.make_block();
      writer_.maintain();
      writer_.send();
      mirror_.apply();
      mirror_.retry_inbox();
      check_whole();
    }
    has_started_ = true;
  }

  // --- What must hold

  std::map<int, int> shown_serials() {
    std::map<int, int> serials;
    for (const auto& row : mirror_.query("select id, serial from lines"))
      serials[std::stoi(row)] = std::stoi(row.substr(row.find(' ')));
    return serials;
  }

  std::string tag_at(int id) {
    return mirror_.query("select tag from lines where id = " + std::to_string(id)).at(0);
  }

  /// Finds the fewest transactions that explain the mirror: those whose rows it shows, those
  /// that have removed the rows that it lacks, and all earlier ones that share a row with
  /// these.
  void check_whole() {
    if (!has_started_ || mirror_.is_locked()) return;
    const auto shown = shown_serials();
    std::vector<lines> states;
    std::map<int, std::vector<int>> writers; // by id
    for (const auto& writes : database_.transactions) {
      const auto serial = static_cast<int>(states.size());
      const auto before = states.empty() ? lines() : states.back();
      states.push_back(after_transaction(before, writes));
      for (const auto id : ids_in(before, writes))
        if (before.contains(id) || states.back().contains(id)) // else no reader could see it
          writers[id].push_back(serial);
    }
    // A row that has come and gone within one repair never reaches the mirror. So while that
    // repair waits there, a new row under the same key need not.
    const bool is_waiting = !mirror_.query("select 1 from tally_inbox").empty();
    std::set<int> included;
    for (const auto& [id, serial] : shown)
      included.insert(serial);
    std::map<int, int> expected;
    for (std::size_t size = SIZE_MAX;
         std::exchange(size, included.size()) != included.size();) {
      expected.clear();
      for (const auto& [id, serials] : writers) {
        auto end = std::find_if(serials.rbegin(), serials.rend(), [&](int serial) {
                     return included.contains(serial);
                   }).base();
        const auto has_row = [&, key = id, first = serials.begin()] {
          return end != first && states[*std::prev(end)].contains(key);
        };
        while (!shown.contains(id) && has_row() && end != serials.end())
          ++end;
        auto begin = is_waiting && end != serials.begin() ? std::prev(end) : serials.begin();
        while (begin != serials.begin() && states[*std::prev(begin)].contains(id))
          --begin;
        included.insert(begin, end);
        if (has_row()) expected[id] = *std::prev(end);
      }
    }
    const auto text_of = [](const std::map<int, int>& serials) {
      return join(serials, [](const auto& row) {
        return std::to_string(row.first) + "@" + std::to_string(row.second);
      });
    };
    BOOST_TEST_REQUIRE(text_of(shown) == text_of(expected),
                       "Whole: the mirror has " << text_of(shown) << " instead of "
                                                << text_of(expected));
  }

  void check_that_the_rest_goes_on() {
    settle();
    const auto id = next_id_++;
    commit([&] { insert(id); });
    settle();
    BOOST_TEST_REQUIRE(shown_serials().contains(id), "an unrelated row waits");
  }

  void check_that_it_ends_equal() {
    correct_all_rows();
    for (int round = 0; round < 4; ++round) {
      settle();
      decide();
    }
    std::map<int, int> serials;
    for (const auto& [id, row] : rows_)
      serials[id] = row.serial;
    const auto held =
        writer_.query("select row_key, origin_key, status, reason from tally_held");
    BOOST_TEST_REQUIRE(held.empty(), "still held: " << cli::joined(held));
    BOOST_TEST_REQUIRE((shown_serials() == serials), "the mirror differs at the end");
    BOOST_TEST_REQUIRE(!has_open_transaction());
    // R6.3. A gap hides new keys.
    for (const auto& [id, row] : has_restored_ ? lines() : rows_)
      BOOST_TEST_REQUIRE((row.first_id == 0 || tag_at(id) == std::to_string(row.first_id)
                          || given_up_.contains(std::to_string(row.first_id))),
                         "row " << id << " has become another one");
  }

  std::mt19937_64 random_;
  situations& reached_;
  scripted_database database_;
  const bool loses_state_;
  lines rows_;
  std::vector<row_write> writes_;  ///< of the open transaction
  std::set<std::string> given_up_; ///< tags of the rows at which a person has cut a circle
  int next_id_ = 1, fault_permille_ = 0, depth_ = 0, requests_until_fault_ = 0;
  bool is_settling_ = true, has_started_ = false, has_restored_ = false;
  mesh chain_{contract, {"guest-writer", "guest-mirror"}};
  organisation writer_{chain_, "guest-writer", file_with(direction::capture),
                       [this] { return between(); }},
      mirror_{chain_, "guest-mirror", file_with(direction::mirror),
              [this] { return between(); }};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_log_keeps_its_transactions_whole) {
  const auto [first, count] = seeds_to_run(60);
  situations reached;
  for (auto seed = first; seed < first + count; ++seed)
    BOOST_TEST_CONTEXT("TALLYMESH_SYNC_SEED=" << seed) { run(seed, reached).play(); }
  if (count < 50) return;
  for (const auto* situation :
       {"refused malformed", "refused not_unique", "paused null", "rotates keys", "shifts keys",
        "refused long_circle", "truncates", "crashes in a transaction", "restores the state"})
    BOOST_TEST(reached[situation] > 0, "no seed has reached: " << situation);
}

BOOST_AUTO_TEST_CASE(the_log_goes_on_if_a_group_is_refused_while_its_repair_is_prepared) {
  situations reached;
  run(292, reached).play();
}

BOOST_AUTO_TEST_CASE(a_new_row_does_not_become_the_one_that_a_repair_has_moved_to_its_key) {
  situations reached;
  run(1699, reached).play();
}

BOOST_AUTO_TEST_CASE(rows_keep_their_identity_when_a_repair_is_interrupted) {
  situations reached;
  for (const auto seed : {1u, 2u}) // topics and a log
    for (const int second_shift : {0, 1, -1})
      BOOST_TEST_CONTEXT(seed << ' ' << second_shift) {
        run(seed, reached).play_interrupted_shift(second_shift);
      }
}

BOOST_AUTO_TEST_CASE(a_held_row_keeps_its_identity_when_it_is_replaced) {
  situations reached;
  for (const auto seed : {1u, 2u}) // topics and a log
    BOOST_TEST_CONTEXT(seed) { run(seed, reached).play_replace_between_new_keys(); }
}

} // namespace tallymesh::sync_drivers::logs
