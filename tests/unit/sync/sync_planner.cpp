// What the planner makes of a file, a catalog, a contract and a state.
#include "tools/sync/planning/planner.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_planner_tests {

using namespace tallymesh;
using namespace tallymesh::tally;
using namespace tallymesh::tally::sync;
using step = set_up_step::kind;

constexpr auto contract_source = R"(return { contract = "c", version = 1, tables = {
  t = { key = { "id" }, read = { "anyone" }, store = { "anyone" },
        fields = { id = int64, name = optional(text{max=20}), paid = optional(int64),
                   made = optional(local_datetime) } } } })";

/// PostgreSQL has a table t with the columns id and name, which goes both ways.
struct database_with_table {
  std::unique_ptr<dialect> sql = postgresql_dialect({"public"}, "erp");
  settings file{.path = "sync.toml"};
  plan_input input;
  table_settings& listed = file.tables.emplace_back(table_settings{
      .chain = "c.t", .local = "t", .way = direction::both, .columns = {"id", "name"}});
  local_table& table = input.catalog.application_tables["t"];

  database_with_table() {
    input.chain.self = {.account = "erp@hq",
                        .name = "erp",
                        .home = "hq",
                        .tier = "level1",
                        .scopes = {"write"},
                        .chain = "mesh"};
    input.chain.contracts["c"] = std::make_shared<const contracts::contract>(
        contracts::parse(contract_source, "c.lua").value());
    input.state = {.chain = "mesh", .instance = "abcdef", .format = 4};
    input.now_ms = 1;
    table = {"t", sql->table("t"), {}, {"id"}, {{"id"}}};
    table.columns = {{"id", "bigint", column_kind::number},
                     {"name", "text", column_kind::text}};
  }

  plan planned() const { return make_plan(file, *sql, input).value(); }

  /// Without those that only change the state.
  std::vector<step> steps() const {
    std::vector<step> kinds;
    for (const auto& next : planned().set_up)
      if (next.action != step::record) kinds.push_back(next.action);
    return kinds;
  }

  bool has_only(problem::kind type) const {
    const auto found = planned();
    return found.problems.size() == 1 && found.problems.front().type == type
           && found.tables.empty();
  }

  void share_column(const std::string& name, const sql_fragment& type, column_kind kind) {
    table.columns.push_back({name, type, kind});
    listed.columns.push_back(name);
  }

  /// As `run` leaves the database.
  void set_up() {
    using namespace table_events;
    table.triggers = sql->triggers(planned().tables.at(0).capture()).names;
    auto& state = input.state.tables["t"];
    for (const auto& column : table.columns)
      state = transition(state, column_shared{column.name, column.name});
    for (const auto& event : std::initializer_list<table_event>{
             registered{table_role::application, "c.t", table.sql_name.text(), 1},
             receiving_began{0}, catalog_recorded{catalog_of(table)}, load_queued{"c.t"}})
      state = transition(state, event);
  }
};

BOOST_FIXTURE_TEST_CASE(a_new_table_gets_its_triggers_before_its_rows_are_read,
                        database_with_table) {
  BOOST_TEST((steps() == std::vector{step::replace_triggers, step::read_rows}));
}

BOOST_FIXTURE_TEST_CASE(a_table_that_is_set_up_needs_no_step, database_with_table) {
  set_up();
  BOOST_TEST(planned().set_up.empty());
}

BOOST_FIXTURE_TEST_CASE(a_column_that_becomes_shared_is_backfilled, database_with_table) {
  set_up();
  const auto before = planned().load_version;
  share_column("paid", "bigint", column_kind::number);
  BOOST_TEST((steps() == std::vector{step::replace_triggers, step::read_rows}));
  BOOST_TEST(planned().tables.at(0).backfills.contains("paid"));
  BOOST_TEST(planned().load_version != before);
}

BOOST_FIXTURE_TEST_CASE(a_table_that_leaves_the_file_loses_its_triggers, database_with_table) {
  set_up();
  file.tables.clear();
  BOOST_TEST((steps() == std::vector{step::replace_triggers}));
}

BOOST_FIXTURE_TEST_CASE(the_script_for_an_administrator_reads_no_rows, database_with_table) {
  const auto script = script_of(*sql, planned()).value();
  BOOST_TEST(script.find("create trigger") != script.npos);
  BOOST_TEST(script.find("'loading'") == script.npos);
}

BOOST_FIXTURE_TEST_CASE(a_key_without_a_unique_index_stops_all_sending, database_with_table) {
  table.unique_keys = {{"id", "name"}};
  BOOST_TEST(has_only(problem::kind::key));
  BOOST_TEST(!planned().can_send);
  BOOST_TEST(steps().empty());
}

BOOST_FIXTURE_TEST_CASE(a_trigger_that_must_fire_needs_consent, database_with_table) {
  table.application_triggers = {{"audit"}};
  BOOST_TEST(has_only(problem::kind::unlisted_triggers));
  listed.triggers = {"audit"};
  BOOST_TEST(planned().tables.at(0).fires_triggers);
}

BOOST_FIXTURE_TEST_CASE(a_mirror_replaces_no_table_of_the_application, database_with_table) {
  listed.way = direction::mirror;
  input.catalog.own_tables["t"] = table;
  BOOST_TEST(has_only(problem::kind::foreign_table));
  BOOST_TEST(planned().with_load.empty());
}

BOOST_FIXTURE_TEST_CASE(a_name_that_now_means_another_table_is_refused, database_with_table) {
  set_up();
  table.sql_name = sql->table("other.t");
  BOOST_TEST(has_only(problem::kind::foreign_table));
}

BOOST_FIXTURE_TEST_CASE(a_database_of_another_mesh_is_refused, database_with_table) {
  input.state.chain = "other";
  BOOST_TEST(!make_plan(file, *sql, input));
}

BOOST_FIXTURE_TEST_CASE(a_joined_column_must_hold_its_field, database_with_table) {
  file.joined = {"c"};
  share_column("paid", "date", column_kind::date);
  BOOST_TEST(has_only(problem::kind::type));
}

BOOST_FIXTURE_TEST_CASE(a_time_without_a_zone_becomes_an_instant_only_with_one,
                        database_with_table) {
  share_column("made", "timestamp with time zone", column_kind::datetime);
  BOOST_TEST(has_only(problem::kind::time_zone));
  listed.zone = "+08:00";
  const auto binding = planned().tables.at(0);
  const auto row = binding.read(R"({"id": "1", "made": "2026-01-01 02:00:00+00"})");
  BOOST_TEST(find(row.values, "made")->to_text().starts_with("2026-01-01T10:00:00"));
  BOOST_TEST(
      cell_for(*binding.column_of("made"), row.values).text.starts_with("2026-01-01 02:00:00"));
}

BOOST_FIXTURE_TEST_CASE(a_boolean_column_holds_the_numbers_0_and_1, database_with_table) {
  share_column("paid", "boolean", column_kind::boolean);
  const auto row = planned().tables.at(0).read(R"({"id": "1", "paid": "t"})");
  BOOST_TEST(row.problem == "");
  BOOST_TEST((*find(row.values, "paid") == value(std::int64_t{1})));
}

BOOST_AUTO_TEST_CASE(text_that_is_filled_in_is_not_searched_for_placeholders) {
  const auto all = sqlite_dialect()->script("drop_table", {{"table", "\"{tally_state};\nx\""}});
  BOOST_TEST((all == statements{"drop table if exists \"{tally_state};\nx\""}));
}

} // namespace sync_planner_tests
