// What happens in a run, and what must hold (README.md). TALLYMESH_SYNC_SEED runs one seed, and
// prints its trace.
#define BOOST_TEST_MODULE simulation_sync_drivers
#include "tests/simulation/sync_drivers/organisation.hpp"
#include "tests/simulation/sync_drivers/seeds.hpp"
#include "tools/sync/outbox/decisions.hpp"

#include <boost/test/unit_test.hpp>
#include <deque>
#include <iostream>
#include <random>
#include <sqlite3.h>

namespace tallymesh::sync_drivers {

namespace {

constexpr char contract[] = R"(
local all = { "anyone" }
return { contract = "shop", version = 1, tables = {
  items = { key = {"id"},
            fields = { id = int64, name = text{max=20}, amount = int64, words = optional(text{max=150000}) },
            read = all, store = all, delete = all, erase = all },
  totals = { key = {"id"}, fields = { id = int64, total = int64, grade = int64{max=9} }, counters = {"total"},
             read = all, store = all },
} })";

/// `note` and `notes` are not shared. Both repeat the name of their item, which never changes.
constexpr char schema[] = R"(
create table items (id integer primary key, name text not null unique, amount integer not null, words text, note text);
create table notes (id integer primary key, item integer references items on update cascade, name text);
create table totals (id integer primary key, total integer not null, grade integer not null))";

constexpr int max_id = 7;

enum class story {
  one_writer,      ///< each transaction keeps the sum of the amounts
  erasures,        ///< one writer, and a member who erases items
  several_writers, ///< with conflicts
  restores,        ///< additions, refusals and decisions
  discards,        ///< one writer, whose transfers are also refused
  counters,        ///< both sides move sums between the totals
};

using situations = std::map<std::string, std::uint64_t>;

class run {
public:
  run(std::uint64_t seed, situations& reached)
      : random_(seed), reached_(reached),
        story_(seed % 10 == 9  ? story::discards
               : seed % 8 == 6 ? story::counters
                               : static_cast<story>(seed % 4)) {}

  void play() {
    set_up();
    is_settling_ = false;
    fault_permille_ = chance(30) ? 0 : pick(15);
    for (int steps = 60 + pick(120); steps > 0; --steps)
      step();
    settle();
    check_end();
  }

private:
  int pick(int count) { return static_cast<int>(random_() % static_cast<unsigned>(count)); }
  bool chance(int percent) { return pick(100) < percent; }
  void note(const std::string& situation, const std::string& details = "") {
    ++reached_[situation];
    if (std::getenv("TALLYMESH_SYNC_SEED") != nullptr)
      std::cout << situation << ' ' << details.substr(0, 600) << std::endl;
  }
  organisation& writer() { return all_[0]; }
  organisation& partner() { return all_[1]; }
  organisation& mirror() { return all_[2]; }
  bool has_one_writer() const { return story_ <= story::erasures; }
  organisation& any_writer() {
    return has_one_writer() || story_ == story::discards ? writer() : all_[pick(2)];
  }

  void set_up() {
    for (const auto& account : {"guest-writer", "guest-partner", "guest-mirror"}) {
      const bool is_mirror = all_.size() == 2;
      settings file{.max_deletes = 10'000};
      file.tables = {{"shop.items", "items", is_mirror ? direction::mirror : direction::both},
                     {"shop.totals", "totals", direction::both}};
      file.tables[0].keeps_history = story_ == story::erasures;
      if (!is_mirror) {
        file.tables[0].columns = {"id", "name", "amount", "words"};
        file.tables[0].local_columns = {"note"};
        file.tables[1].columns = {"id", "total", "grade"};
      }
      file.tables.resize(is_mirror ? 1 : 2);
      auto& added = all_.emplace_back(chain_, account, file, [this] { return between(); });
      if (!is_mirror) added.commit(schema);
    }
    writer().commit("insert into totals values (1, 0, 0), (2, 0, 0), (3, 0, 0)");
    for (int id = 1; id <= 4; ++id)
      writer().commit(insert(id));
    has_children_ = story_ == story::one_writer && chance(40);
    has_large_transactions_ = chance(35);
    settle();
  }

  /// In the middle of a step of a process.
  fault between() {
    if (!is_settling_ && depth_ < 2 && chance(3)) step();
    return pick(1000) >= fault_permille_ ? fault::none : static_cast<fault>(1 + pick(3));
  }

  void step() {
    auto& actor = all_[pick(3)];
    if (actor.is_locked()) return;
    ++depth_;
    const auto dice = pick(100);
    if (dice < 30) {
      any_writer().send();
    } else if (dice < 52) {
      actor.apply();
    } else if (dice < 57) {
      actor.retry_inbox();
    } else if (dice < 60) {
      actor.maintain();
    } else if (dice < 62) {
      chain_.make_block();
    } else if (dice < 90) {
      write(any_writer());
    } else if (&actor != &mirror()) {
      intervene(actor);
    }
    --depth_;
    for (auto* reader : {&partner(), &mirror()})
      if (!reader->is_locked()) check_reader(*reader);
    if (story_ == story::discards && !writer().is_locked()) check_reader(writer());
    for (auto* reader : {&writer(), &partner()})
      if (story_ == story::counters && !reader->is_locked()) check_totals(*reader);
  }

  // --- Applications and people

  std::string insert(int id) {
    return "insert into items (id, name, amount) values (" + std::to_string(id) + ", 'name"
           + std::to_string(++serial_) + "!', 0);";
  }

  static std::string change(int id, const std::string& assignment) {
    return "update items set " + assignment + " where id = " + std::to_string(id) + ";";
  }
  static std::string move(int from, int to) {
    return change(from, "id = " + std::to_string(to));
  }

  std::string transfer(const std::vector<int>& ids, bool is_large) {
    std::string sql;
    for (const auto id : ids) {
      const auto added = id == ids.back() ? 1 - std::ssize(ids) : 1;
      sql += change(id, "amount = amount + " + std::to_string(added)
                            + (is_large ? ", words = printf('%.*c', 90000 + "
                                              + std::to_string(++serial_) + ", 'x')"
                                        : ""));
    }
    // These keep later changes small.
    for (const auto id : is_large ? std::span(ids) : std::span<const int>())
      sql += change(id, "words = null");
    return sql;
  }

  void write(organisation& application) {
    if (application.is_locked()) return;
    if (story_ == story::restores) return add(application);
    if (story_ == story::discards) return risk_transfer(application);
    if (story_ == story::counters) return move_sum(application);
    std::vector<int> ids, free_ids;
    for (int id = 1; id <= max_id; ++id) {
      const auto name =
          application.query("select name from items where id = " + std::to_string(id));
      if (name.empty() || !erased_.contains(name.front()))
        (name.empty() ? free_ids : ids).push_back(id);
    }
    std::ranges::shuffle(ids, random_);
    std::ranges::shuffle(free_ids, random_);
    std::string sql;
    const auto dice = pick(20);
    if (dice < 3 || ids.size() < 3) {
      // A delete and an insert of one key can arrive as an update, which keeps the note.
      if (!free_ids.empty() && (!has_one_writer() || !deleted_ids_.contains(free_ids[0])))
        sql = insert(free_ids[0]);
    } else if (dice < 7 && !free_ids.empty()) {
      sql = move(ids[0], free_ids[0]) + (chance(40) ? move(ids[1], ids[0]) : "");
    } else if (dice < 10) {
      sql = move(ids[0], 99) + move(ids[1], ids[0]) + move(99, ids[1]);
    } else if (dice < 12 && !has_children_ && ids.size() > 3) {
      const auto id = std::to_string(ids[0]);
      sql = change(ids[1], "amount = amount + (select amount from items where id = " + id + ")")
            + "delete from items where id = " + id + ";";
      deleted_ids_.insert(ids[0]);
      // If its new keys are not sent yet, the chain can get only a delete of the first one.
      for (const auto& earlier :
           application.query("select expect ->> 'id' from tally_outbox where status = "
                             "'pending' and action = 'update' "
                             "and expect ->> 'name' = (select name from items where id = "
                             + id + ")"))
        deleted_ids_.insert(std::stoi(earlier));
    } else {
      const bool is_large = has_large_transactions_ && chance(20);
      sql = transfer({ids.begin(), ids.begin() + (is_large ? 3 : 2)}, is_large);
    }
    if (!sql.empty() && application.commit(sql)) note("commits", application.name + " " + sql);
  }

  /// The chain refuses its last change, if that sets a grade above 9.
  void risk_transfer(organisation& application) {
    std::vector ids{1, 2, 3, 4};
    std::ranges::shuffle(ids, random_);
    const bool is_large = has_large_transactions_ && chance(20);
    auto sql = transfer({ids.begin(), ids.begin() + (is_large ? 3 : 2)}, is_large);
    if (chance(20)) sql += insert(100 + ++serial_);
    if (chance(is_large ? 70 : 20))
      sql += "update totals set grade = " + std::to_string(10 + ++serial_) + " where id = 2;";
    if (application.commit(sql)) note("commits", application.name + " " + sql);
  }

  /// Each addition has two bits of its own in the total. The chain refuses a grade of 10.
  void add(organisation& application) {
    if (additions_ == 30) return;
    const auto addition = "update totals set total = total + "
                          + std::to_string(std::int64_t{1} << 2 * additions_++)
                          + " where id = 1;";
    const auto sql =
        (chance(50) ? "update totals set grade = "
                          + std::to_string(chance(70) ? 10 + ++serial_ : 1) + " where id = 2;"
                    : "")
        + addition;
    if (application.commit(sql)) note("commits", application.name + " " + sql);
  }

  /// Each side changes the grade of another row. A conflict would end in a discard, which takes
  /// the later additions with it.
  void move_sum(organisation& application) {
    const auto from = pick(3), to = (from + 1 + pick(2)) % 3;
    const auto sum = chance(10) ? 0 : 1 + pick(1000);
    const auto add_to = [](int row, int added) {
      return "update totals set total = total + " + std::to_string(added)
             + " where id = " + std::to_string(row + 1) + ";";
    };
    const auto sql = sum > 0 ? add_to(from, -sum) + add_to(to, sum)
                             : "update totals set grade = " + std::to_string(pick(10))
                                   + " where id = " + (&application == &writer() ? "1;" : "2;");
    if (!application.commit(sql)) return;
    note("commits", application.name + " " + sql);
    totals_[from] -= sum;
    totals_[to] += sum;
  }

  void intervene(organisation& actor) {
    if (has_one_writer() && chance(70))
      return story_ == story::erasures && chance(50) ? erase() : take_notes();
    if (chance(story_ == story::restores ? 50 : 80)) return decide_entries(actor, false);
    if (actor.is_running()) return;
    if (story_ != story::restores) return actor.crash();
    if (chance(50)) {
      actor.back_up();
      note("is backed up", actor.name);
    } else if (actor.restore()) {
      note("is restored", actor.name);
    }
  }

  void take_notes() {
    if (partner().is_locked()) return;
    partner().commit("update items set note = name");
    if (has_children_)
      partner().commit("insert into notes (item, name) select id, name from items");
    for (const auto& name : partner().query("select name from items"))
      noted_.insert(name);
  }

  /// Only when the chain has all changes of the writer, whose application then leaves it alone.
  void erase() {
    if (writer().is_locked()
        || !writer()
                .query("select 1 from tally_outbox where status not in ('done', 'discarded')")
                .empty())
      return;
    auto member = chain_.connect("guest-member");
    const auto id = std::to_string(1 + pick(max_id));
    const auto row = member.find_row("shop.items", {id}).value();
    if (!row) return;
    const auto history = member.history("shop.items", {id}, {}).value();
    BOOST_TEST_REQUIRE(
        member
            .submit(
                {"shop",
                 "erase",
                 {{"table", "items"}, {"key", boost::json::array{id}}, {"reason", "asked"}}})
            .value()
            .ok);
    erased_.insert(row->text("name"));
    deleted_ids_.insert(std::stoi(id));
    note("erases", id + " " + row->text("name"));
    if (std::ranges::any_of(history.changes,
                            [](const auto& change) { return change.old_key.has_value(); }))
      note("erases under earlier keys");
  }

  /// Nobody retries what may have taken effect.
  void decide_entries(organisation& actor, bool discards_all) {
    for (const auto& line :
         actor.query("select number, reason from tally_outbox where status in ('refused', "
                     "'conflict') and reason <> 'transaction'")) {
      const bool is_in_doubt = line.ends_with("outcome_unknown");
      const auto choice = discards_all || is_in_doubt || chance(50)        ? decision::discard
                          : story_ == story::several_writers && chance(50) ? decision::overwrite
                                                                           : decision::retry;
      if (actor.decide({.numbers = {number_in(line)}}, choice))
        note(is_in_doubt ? "doubts" : "decides",
             actor.name + " " + line + " " + name_of(choice));
    }
    BOOST_TEST_REQUIRE(
        actor.decide({.local_deletes = true, .chain_deletes = true}, decision::retry)
            .has_value());
  }

  void settle() {
    is_settling_ = true;
    fault_permille_ = 0;
    const auto is_busy = [&](organisation& actor) {
      return !actor
                  .query("select 1 from tally_outbox where status not in ('done', 'discarded')")
                  .empty()
             || actor.query("select value from tally_state where name = 'local_height'")
                    != std::vector{std::to_string(chain_.make_block())};
    };
    for (int round = 0; round < 2 || std::ranges::any_of(all_, is_busy); ++round) {
      BOOST_TEST_REQUIRE(round < 200, "entries do not get their outcome");
      for (auto& actor : all_) {
        actor.send();
        actor.apply();
        actor.retry_inbox();
        decide_entries(actor, true);
      }
    }
    for (auto& actor : all_) {
      actor.retry_inbox();
      actor.maintain();
    }
  }

  // --- What must hold

  void check_reader(organisation& reader) {
    if (!reader.query("select 1 from tally_inbox where status = 'incomplete'").empty())
      note("waits for an end mark", reader.name);
    if (story_ == story::one_writer || story_ == story::discards)
      BOOST_TEST_REQUIRE(reader.query("select sum(amount) from items").front() == "0",
                         reader.name << " sees a part of a transaction");
    if (!has_one_writer() || &reader != &partner()) return;
    for (const auto& row : reader.query("select name, note from items")) {
      const auto name = row.substr(0, row.find(' '));
      BOOST_TEST_REQUIRE(row == name + " " + (noted_.contains(name) ? name : "null"),
                         "a note was lost, or is of another row: " << row);
    }
    BOOST_TEST_REQUIRE(
        reader
            .query("select 1 from notes left join items on items.id = item where "
                   "notes.name is not items.name")
            .empty(),
        "a child has lost its parent");
  }

  void check_totals(organisation& reader) {
    BOOST_TEST_REQUIRE(reader.query("select sum(total) from totals").front() == "0",
                       reader.name << " sees a part of a transaction");
  }

  void check_end() {
    for (int row = 0; story_ == story::counters && row < 3; ++row)
      for (auto* reader : {&writer(), &partner()})
        BOOST_TEST_REQUIRE(reader->query("select total from totals order by id").at(row)
                               == std::to_string(totals_[row]),
                           reader->name << " has lost or repeated an addition");
    for (auto& actor : all_) {
      check_reader_at_end(actor);
      for (const auto& name : erased_)
        for (const auto* table : {"items", "tally_outbox", "tally_undo", "tally_history"})
          for (const auto& row : actor.query(std::string("select * from ") + table))
            BOOST_TEST_REQUIRE(row.find(name) == row.npos,
                               actor.name << " has an erased row in " << table << ": "
                                          << row.substr(0, 300));
    }
    if (story_ != story::restores) return;
    const auto total = number_in(
        chain_.connect("guest-member").find_row("shop.totals", {"1"}).value()->text("total"));
    BOOST_TEST_REQUIRE((total & 0xAAAA'AAAA'AAAA'AAAA) == 0u,
                       "an addition has taken effect twice: " << std::hex << total);
  }

  void check_reader_at_end(organisation& actor) {
    const auto held = actor.query("select row_key, status, problem from tally_inbox");
    const bool is_reported =
        !held.empty()
        || !actor.query("select 1 from tally_tables where suspicion is not null").empty();
    const bool is_in_sync = actor.count_differences() == 0;
    BOOST_TEST_REQUIRE((is_in_sync || is_reported),
                       actor.name << " differs from the chain, and nothing reports it");
    BOOST_TEST_REQUIRE(
        actor.query("select 1 from tally_inbox where status in ('waiting', 'incomplete')")
            .empty(),
        actor.name << " still waits");
    if (actor.discards_with_dependents > 0) note("discards dependents");
    if (!actor.query("select 1 from tally_outbox where is_reversal = 1").empty())
      note("takes back");
    if (has_one_writer() || story_ == story::discards)
      BOOST_TEST_REQUIRE((is_in_sync && held.empty()),
                         actor.name << " is not in sync: " << join(held, std::identity()));
    note(is_in_sync ? "ends in sync" : "ends with a report", actor.name);
  }

  std::mt19937_64 random_;
  situations& reached_;
  const story story_;
  mesh chain_{contract, {"guest-writer", "guest-partner", "guest-mirror", "guest-member"}};
  std::deque<organisation> all_;
  std::set<std::string> noted_, erased_; ///< names
  std::set<int> deleted_ids_;
  std::array<int, 3> totals_{};
  int fault_permille_ = 0, depth_ = 0, serial_ = 0, additions_ = 0;
  bool is_settling_ = false, has_children_ = false, has_large_transactions_ = false;
};

} // namespace

struct sqlite_with_uris {
  sqlite_with_uris() { sqlite3_config(SQLITE_CONFIG_URI, 1); }
};
BOOST_TEST_GLOBAL_FIXTURE(sqlite_with_uris);

BOOST_AUTO_TEST_CASE(no_seed_violates_a_rule) {
  const auto [first, seeds] = seeds_to_run(400);
  situations reached;
  for (auto seed = first; seed < first + seeds; ++seed)
    BOOST_TEST_CONTEXT("seed " << seed) { run(seed, reached).play(); }
  for (const auto& [situation, count] : reached)
    BOOST_TEST_MESSAGE(situation << ": " << count);
  if (seeds < 50) return;
  for (const auto* situation : {"discards dependents", "erases under earlier keys",
                                "is restored", "waits for an end mark"})
    BOOST_TEST(reached[situation] > 0u, situation << " was never reached");
}

/// Not each turn has such a seed. When the drivers' statements change, so do the seeds, and the
/// search takes longer until its start is moved to the one that it names.
BOOST_AUTO_TEST_CASE(rare_situations_violate_no_rule) {
  for (const auto& [first, situation] : {std::pair{5946u, "takes back"}, {5911u, "doubts"}}) {
    situations reached;
    auto seed = first;
    for (; reached[situation] == 0 && seed < first + 1000; ++seed)
      BOOST_TEST_CONTEXT("seed " << seed) { run(seed, reached).play(); }
    BOOST_TEST_MESSAGE("the seed " << seed - 1 << " " << situation);
    BOOST_TEST(reached[situation] > 0u, "no seed " << situation);
  }
}

BOOST_AUTO_TEST_CASE(additions_of_a_partner_do_not_wait_for_unsent_ones) {
  mesh chain{contract, {"guest-writer", "guest-partner"}};
  settings file;
  file.tables = {{"shop.totals", "totals", direction::both}};
  file.tables[0].columns = {"id", "total", "grade"};
  const auto no_fault = [] { return fault::none; };
  organisation writer(chain, "guest-writer", file, no_fault),
      partner(chain, "guest-partner", file, no_fault);
  writer.commit(schema);
  partner.commit(schema);
  writer.commit("insert into totals values (1, 0, 0)");
  writer.send();
  partner.apply();

  partner.commit("update totals set total = total + 1, grade = 5");
  writer.commit("update totals set total = total + 20");
  writer.send();
  partner.apply();

  BOOST_TEST(partner.query("select total, grade from totals").at(0) == "21 5");
  BOOST_TEST(partner.query("select 1 from tally_undo").empty());
}

BOOST_AUTO_TEST_CASE(rows_of_a_mirror_that_have_waited_together_arrive_together) {
  situations reached;
  run(188, reached).play();
}

BOOST_AUTO_TEST_CASE(a_row_that_returns_to_its_key_is_not_taken_for_an_erased_one) {
  situations reached;
  run(165, reached).play();
}

BOOST_AUTO_TEST_CASE(a_row_that_waits_for_its_move_outlasts_an_erasure_under_its_old_key) {
  situations reached;
  run(313, reached).play();
}

BOOST_AUTO_TEST_CASE(a_rejected_row_does_not_hide_a_lost_connection) {
  situations reached;
  run(381, reached).play();
}

} // namespace tallymesh::sync_drivers
