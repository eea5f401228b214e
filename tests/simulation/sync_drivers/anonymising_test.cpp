// R4.7: a member anonymises a row while two databases change it.
#include "tests/long_tests.hpp"
#include "tests/simulation/sync_drivers/organisation.hpp"
#include "tools/sync/outbox/decisions.hpp"

#include <boost/test/unit_test.hpp>
#include <random>

namespace tallymesh::sync_drivers {

namespace {

constexpr char people_contract[] = R"(
local all = { "anyone" }
return { contract = "shop", version = 1, tables = {
  people = { key = {"id"}, fields = { id = int64, name = text{max=20}, city = text{max=20}, visits = int64, grade = int64{max=9} },
             counters = {"visits"}, personal = {"name"}, read = all, store = all, delete = all, erase = all },
} })";

settings people_file() {
  settings file{.max_deletes = 100};
  file.tables = {{"shop.people", "people", direction::both}};
  file.tables[0].columns = {"id", "name", "city", "visits", "grade"};
  file.tables[0].keeps_history = true;
  return file;
}

struct two_databases {
  two_databases() {
    for (auto* actor : {&ours, &theirs})
      actor->commit(
          "create table people (id integer primary key, name text not null, city text not null "
          "check (city <> '"
          + actor->name + "'), visits integer not null, grade integer not null)");
    ours.commit(
        "insert into people values (1, 'SECRET', 'old', 0, 0), (2, 'other', 'old', 0, 0)");
    settle();
  }

  /// Until three rounds have passed without an entry to send.
  void settle() {
    for (int round = 0, quiet = 0; quiet < 3; ++round, ++quiet) {
      BOOST_TEST_REQUIRE(round < 200, "entries do not get their outcome");
      for (auto* actor : {&ours, &theirs}) {
        actor->send();
        if (!actor->query("select 1 from tally_outbox where status = 'pending'").empty())
          quiet = 0;
        actor->apply();
        actor->retry_inbox();
        actor->maintain();
      }
    }
  }

  void anonymise(const char* id = "1") {
    const auto receipt = chain.connect("guest-member")
                             .submit({"shop",
                                      "erase",
                                      {{"table", "people"},
                                       {"key", boost::json::array{id}},
                                       {"fields", boost::json::array{"name"}},
                                       {"reason", "asked"}}})
                             .value();
    BOOST_TEST_REQUIRE(receipt.ok);
    anonymised_at = receipt.height;
  }

  /// What the process asks before it tells the chain.
  bool could_report(organisation& actor) const {
    const auto state = actor.administrator().state().value();
    return anonymised_at > 0 && state.erased_through >= anonymised_at
           && actor.query("select 1 from tally_erasures where stage <> 'erased'").empty();
  }

  void check_erased(organisation& actor) const {
    BOOST_TEST_REQUIRE(could_report(actor), actor.name << " cannot report the erasure");
    for (const auto* table : {"people", "tally_outbox", "tally_inbox", "tally_erasures",
                              "tally_undo", "tally_history"})
      for (const auto& row : actor.query(std::string("select * from ") + table))
        BOOST_TEST_REQUIRE(row.find("SECRET") == row.npos,
                           actor.name << " has in " << table << ": " << row);
  }

  static std::string first_row(organisation& actor) {
    return join(actor.query("select * from people where id = 1"), std::identity());
  }
  std::string on_chain(const char* field) {
    return chain.connect("guest-member").find_row("shop.people", {"1"}).value()->text(field);
  }

  std::function<fault()> between = [] { return fault::none; };
  std::uint64_t anonymised_at = 0;
  mesh chain{people_contract, {"guest-ours", "guest-theirs", "guest-member"}};
  organisation ours{chain, "guest-ours", people_file(), [this] { return between(); }},
      theirs{chain, "guest-theirs", people_file(), [this] { return between(); }};
};

/// Each change also counts a visit, so that the chain shows whether one was lost or repeated.
class anonymising_run : two_databases {
public:
  explicit anonymising_run(std::uint64_t seed) : random_(seed) {}

  void play() {
    between = [this] {
      if (depth_ < 2 && pick(100) < 3) step();
      return pick(1000) >= 5 ? fault::none : static_cast<fault>(1 + pick(3));
    };
    for (int steps = 80; steps > 0; --steps)
      step();
    between = [] { return fault::none; };
    if (anonymised_at == 0) anonymise();
    settle();
    check_erased(ours);
    check_erased(theirs);
    for (int round = 0;
         round < 40 && overwrite_conflicts(ours) + overwrite_conflicts(theirs) > 0; ++round)
      settle();
    BOOST_TEST_REQUIRE(on_chain("visits") == std::to_string(visits_));
    for (auto* actor : {&ours, &theirs}) {
      check_erased(*actor);
      BOOST_TEST_REQUIRE(actor->count_differences() == 0u);
    }
  }

private:
  int pick(int count) { return static_cast<int>(random_() % static_cast<unsigned>(count)); }

  static std::uint64_t overwrite_conflicts(organisation& actor) {
    return actor.decide({.all = true}, decision::overwrite).value();
  }

  void step() {
    auto& actor = pick(2) == 0 ? ours : theirs;
    if (actor.is_locked()) return;
    ++depth_;
    const auto dice = pick(100);
    if (dice < 25)
      actor.send();
    else if (dice < 45)
      actor.apply();
    else if (dice < 55)
      actor.retry_inbox();
    else if (dice < 70)
      actor.maintain();
    else if (dice < 72)
      chain.make_block();
    else if (dice < 76 && anonymised_at == 0)
      anonymise();
    else
      write(actor);
    --depth_;
    if (!actor.is_locked() && could_report(actor)) check_erased(actor);
  }

  /// The application knows the name only as long as its table has it.
  void write(organisation& actor) {
    const auto serial = std::to_string(++visits_);
    const std::string changes[] = {"", ", city = 'city " + serial + "'",
                                   ", name = case when name like 'SECRET%' then 'SECRET "
                                       + serial + "' else name end"};
    BOOST_TEST_REQUIRE(actor.commit("update people set visits = visits + 1" + changes[pick(3)]
                                    + " where id = 1"));
  }

  std::mt19937_64 random_;
  int depth_ = 0, visits_ = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(no_seed_loses_other_fields_of_an_anonymised_row) {
  const auto first = long_test_offset(100) + 1;
  for (auto seed = first; seed < first + long_test_size(100); ++seed)
    BOOST_TEST_CONTEXT("seed " << seed) { anonymising_run(seed).play(); }
}

BOOST_FIXTURE_TEST_CASE(constant_writes_do_not_delay_the_report_of_an_anonymised_row,
                        two_databases) {
  anonymise();
  ours.apply();
  ours.commit("update people set visits = visits + 1");

  ours.maintain();

  check_erased(ours);
  settle();
  BOOST_TEST(on_chain("visits") == "1");
}

BOOST_FIXTURE_TEST_CASE(a_database_that_lags_reports_no_local_change, two_databases) {
  theirs.commit("update people set city = 'new' where id = 1");
  theirs.send();

  anonymise();
  settle();

  BOOST_TEST(first_row(ours) == "1 *** new 0 0");
  BOOST_TEST(ours.query("select action from tally_undo")
             == std::vector<std::string>{"anonymise"});
}

BOOST_FIXTURE_TEST_CASE(a_replaced_row_takes_its_local_columns_to_a_new_key, two_databases) {
  ours.crash();
  ours.commit(
      "alter table people add remark text; update people set remark = 'mine' where id = 2");
  settle();
  auto member = chain.connect("guest-member");
  const auto row = [](int id) {
    return boost::json::object{
        {"id", id}, {"name", "other"}, {"city", "old"}, {"visits", 0}, {"grade", 0}};
  };
  const auto move = [&](int from, int to) {
    theirs.commit("update people set id = " + std::to_string(to)
                  + " where id = " + std::to_string(from));
    theirs.send();
    theirs.send();
  };
  const auto replace = [&](int id) {
    using client::operation;
    const auto both =
        operation::transaction({operation::remove({"shop", "people"}, {std::to_string(id)}),
                                operation::store({"shop", "people"}, row(id))});
    BOOST_TEST_REQUIRE(member.submit(both).value().ok);
  };

  replace(2);
  move(2, 3);
  replace(3);
  move(3, 4);
  settle();

  BOOST_TEST(ours.query("select id from people where remark = 'mine'")
             == std::vector<std::string>{"4"});
}

BOOST_FIXTURE_TEST_CASE(a_row_under_the_earlier_key_keeps_its_values_while_the_applier_lags,
                        two_databases) {
  for (const auto* move : {"id = 5 where id = 1", "id = 1 where id = 2"}) {
    ours.commit(std::string("update people set ") + move);
    ours.send();
  }
  anonymise("5");

  ours.commit("update people set name = 'renamed' where id = 1");
  ours.send();
  settle();

  BOOST_TEST(first_row(ours) == "1 renamed old 0 0");
  BOOST_TEST(on_chain("name") == "renamed");
}

BOOST_FIXTURE_TEST_CASE(a_refused_change_of_another_field_stays, two_databases) {
  ours.commit("update people set grade = 10 where id = 1");
  settle();

  anonymise();
  settle();

  check_erased(ours);
  BOOST_TEST(first_row(ours) == "1 *** old 0 10");
  BOOST_TEST(ours.query("select 1 from tally_outbox where status = 'refused'").size() == 1u);
}

BOOST_FIXTURE_TEST_CASE(a_row_that_the_table_rejects_is_anonymised, two_databases) {
  theirs.commit("update people set city = 'guest-ours' where id = 1");
  settle();

  anonymise();
  settle();

  check_erased(ours);
  BOOST_TEST(first_row(ours) == "1 *** old 0 0");
  BOOST_TEST(ours.query("select 1 from tally_inbox where status = 'rejected'").size() == 1u);
}

BOOST_FIXTURE_TEST_CASE(a_row_whose_delete_waits_is_anonymised, two_databases) {
  ours.commit(
      "create table bills (person integer references people); insert into bills values (1)");
  ours.crash();
  anonymise();
  theirs.apply();
  theirs.commit("delete from people where id = 1");
  theirs.send();

  settle();

  check_erased(ours);
  BOOST_TEST(first_row(ours) == "1 *** old 0 0");
}

BOOST_FIXTURE_TEST_CASE(a_placeholder_that_the_table_rejects_is_not_reported_as_erased,
                        two_databases) {
  ours.commit("create unique index names on people (name);"
              "create table cards (name text references people (name));"
              "insert into cards values ('SECRET')");
  ours.crash();

  anonymise();
  settle();

  BOOST_TEST(!could_report(ours));
  BOOST_TEST(ours.query("select 1 from tally_erasures where problem is not null").size() == 1u);
  ours.commit("delete from cards");
  settle();
  check_erased(ours);
}

BOOST_FIXTURE_TEST_CASE(a_value_that_the_application_writes_again_goes_again, two_databases) {
  anonymise();
  ours.apply();
  ours.commit("update people set name = 'SECRET', city = 'new' where id = 1");

  settle();

  check_erased(ours);
  BOOST_TEST(first_row(theirs) == "1 *** new 0 0");
}

BOOST_FIXTURE_TEST_CASE(an_entry_that_the_application_has_written_keeps_its_other_fields,
                        two_databases) {
  ours.commit(R"(insert into tally_outbox (target, action, arguments, expect) values
    ('shop.people', 'store', '{"id":1,"name":"SECRET too","grade":5}', '{"name":"SECRET"}'))");

  anonymise();
  settle();

  check_erased(ours);
  BOOST_TEST(first_row(ours) == "1 *** old 0 5");
}

BOOST_FIXTURE_TEST_CASE(a_later_row_with_the_key_of_an_anonymised_one_keeps_its_fields,
                        two_databases) {
  anonymise();
  ours.apply();
  theirs.apply();
  theirs.commit("delete from people where id = 1");
  theirs.send(); // it takes the placeholder out of the condition
  theirs.send();
  theirs.commit("insert into people values (1, 'second', 'old', 0, 0)");
  theirs.send();
  ours.apply();
  ours.commit("update people set name = 'renamed' where id = 1");

  ours.maintain();
  settle();

  check_erased(ours);
  BOOST_TEST(on_chain("name") == "renamed");
}

BOOST_FIXTURE_TEST_CASE(a_row_is_anonymised_under_its_unsent_new_key, two_databases) {
  ours.commit("update people set id = 5, city = 'new' where id = 1");
  ours.commit("insert into people values (1, 'second', 'old', 0, 0)");

  anonymise();
  settle();

  for (auto* actor : {&ours, &theirs}) {
    check_erased(*actor);
    BOOST_TEST(join(actor->query("select id, name, city from people"), std::identity())
               == "1 second old, 2 other old, 5 *** new");
  }
}

BOOST_FIXTURE_TEST_CASE(a_row_that_is_deleted_and_inserted_again_stays_anonymised,
                        two_databases) {
  ours.commit(
      "delete from people where id = 1; insert into people values (1, 'SECRET', 'new', 0, 0)");

  anonymise();
  settle();

  check_erased(ours);
  check_erased(theirs);
  BOOST_TEST(first_row(theirs) == "1 *** new 0 0");
}

BOOST_FIXTURE_TEST_CASE(a_placeholder_is_no_condition_and_never_leaves, two_databases) {
  anonymise();
  settle();

  ours.commit("update people set id = 5 where id = 1");
  settle();

  BOOST_TEST(!chain.connect("guest-member")
                  .find_row("shop.people", {"5"})
                  .value()
                  ->text("name")
                  .starts_with("*"));
  BOOST_TEST(ours.count_differences() + theirs.count_differences() == 0u);
  theirs.commit("delete from people where id = 5");
  settle();
  BOOST_TEST(ours.query("select id from people") == std::vector<std::string>{"2"});
}

BOOST_AUTO_TEST_CASE(a_copy_confirms_no_order_for_a_row_that_it_has_sent_but_may_not_read) {
  mesh chain{R"(return { contract = "shop", version = 1, tables = {
    people = { key = {"owner"}, fields = { owner = text{max=20}, name = text{max=20} },
               read = {party_in("owner")}, store = {"anyone"}, erase = {"anyone"} } } })",
             {"guest-ours", "guest-member"}};
  settings file;
  file.tables = {{"shop.people", "people", direction::capture}};
  file.tables[0].columns = {"owner", "name"};
  organisation ours{chain, "guest-ours", file, [] { return fault::none; }};
  ours.commit("create table people (owner text primary key not null, name text not null);"
              "insert into people values ('coop', 'SECRET')");
  ours.send();
  ours.send();
  ours.decide({.all = true}, decision::overwrite).value(); // its condition needs the right
  ours.send();
  ours.send();

  const boost::json::object order{
      {"table", "people"}, {"key", boost::json::array{"coop"}}, {"reason", "asked"}};
  BOOST_TEST_REQUIRE(chain.connect("guest-member").submit({"shop", "erase", order}).value().ok);
  for (int round = 0; round < 3; ++round) {
    ours.send();
    ours.maintain();
  }

  BOOST_TEST(ours.query("select stage from tally_erasures")
             == std::vector<std::string>{"kept"});
}

namespace {

/// A table that only sends. No index enforces its key, and it has the row of "ada".
struct table_with_declared_key {
  static settings file() {
    settings declared;
    declared.tables = {{"shop.people", "people", direction::capture}};
    declared.tables[0].columns = {"login", "name"};
    declared.tables[0].key = {"login"};
    return declared;
  }
  table_with_declared_key() {
    ours.commit("create table people (login text not null, name text not null);"
                "insert into people values ('ada', 'SECRET')");
    settle();
  }
  void settle() {
    for (int round = 0; round < 3; ++round) {
      chain.make_block();
      ours.send();
      ours.maintain();
    }
  }
  void order_erasure() {
    const boost::json::object order{
        {"table", "people"}, {"key", boost::json::array{"ada"}}, {"reason", "asked"}};
    BOOST_TEST_REQUIRE(
        chain.connect("guest-member").submit({"shop", "erase", order}).value().ok);
    settle();
  }
  void commit_and_discard(const std::string& statement) {
    ours.commit(statement);
    settle();
    BOOST_TEST_REQUIRE(ours.decide({.all = true}, decision::discard).has_value());
    settle();
  }
  std::string stage() { return ours.query("select stage from tally_erasures").at(0); }

  mesh chain{R"(return { contract = "shop", version = 1, tables = {
    people = { key = {"login"}, fields = { login = text{max=20}, name = text{max=20} },
               read = {"anyone"}, store = {"anyone"}, delete = {"anyone"}, erase = {"anyone"} } } })",
             {"guest-ours", "guest-member"}};
  organisation ours{chain, "guest-ours", file(), [] { return fault::none; }};
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_discarded_duplicate_of_a_declared_key_does_not_confirm_an_erasure,
                        table_with_declared_key) {
  commit_and_discard("insert into people values ('ada', 'other')");

  order_erasure();

  BOOST_TEST(ours.query("select 1 from people where name = 'SECRET'").size() == 1u);
  BOOST_TEST(stage() == "kept");
}

BOOST_FIXTURE_TEST_CASE(the_delete_of_a_duplicate_of_a_declared_key_does_not_confirm_an_erasure,
                        table_with_declared_key) {
  order_erasure();
  commit_and_discard("insert into people values ('ada', 'other')");

  commit_and_discard("delete from people where name = 'other'");
  BOOST_TEST(stage() != "erased");

  commit_and_discard("delete from people");
  BOOST_TEST(stage() == "erased");
}

} // namespace tallymesh::sync_drivers
