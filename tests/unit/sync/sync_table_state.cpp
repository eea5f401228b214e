// The life of a shared table.
#include "tools/sync/model/table_state.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_table_state_tests {

using namespace tallymesh::tally::sync;
using namespace table_events;

/// Each event comes twice, as after a crash.
table_state after(std::initializer_list<table_event> events, table_state state = {}) {
  for (const auto& event : events) {
    state = transition(state, event);
    BOOST_TEST((transition(state, event) == state));
  }
  return state;
}

table_state live_table() {
  return after({registered{table_role::application, "c.t", "t", 1}, receiving_began{10},
                column_shared{"a", "field_a"}, capture_began{}, load_queued{"c.t"},
                reloaded{"first", 10}, missing_rows_inserted{}});
}

BOOST_AUTO_TEST_CASE(a_new_table_has_missed_nothing) {
  const auto state = live_table();
  BOOST_TEST(state.is_loaded_into("c.t"));
  BOOST_TEST(!state.is_loaded_into("c.other"));
  BOOST_TEST((state.receiving == receiving_phase::live));
  BOOST_TEST(!state.missed_since);
}

BOOST_AUTO_TEST_CASE(a_blocked_table_catches_up_from_the_first_height_that_it_has_missed) {
  const auto state = after({blocked{20}, blocked{30}, reloaded{"first", 40, 35}}, live_table());
  BOOST_TEST((state.receiving == receiving_phase::loading));
  BOOST_TEST((state.missed_since == 20u));
}

BOOST_AUTO_TEST_CASE(only_a_table_whose_version_has_changed_is_loaded_again) {
  BOOST_TEST((after({reloaded{"first", 40, 35}}, live_table()) == live_table()));
  BOOST_TEST((after({reloaded{"second", 40, 35}}, live_table()).missed_since == 35u));
}

BOOST_AUTO_TEST_CASE(no_catch_up_repeats_a_delete_that_a_person_has_refused) {
  BOOST_TEST((after({blocked{20}, rows_kept{30}}, live_table()).missed_since == 30u));
}

BOOST_AUTO_TEST_CASE(a_suspicion_during_a_comparison_outlasts_it) {
  const auto state =
      after({suspected{"one"}, comparison_began{}, suspected{"two"}, comparison_ended{}});
  BOOST_TEST(state.verified.suspicion == "two");
  BOOST_TEST(state.verified.comparing.empty());
}

BOOST_AUTO_TEST_CASE(of_comparisons_that_overlap_the_one_that_began_last_counts) {
  const auto ended = [](std::uint64_t number, std::uint64_t differences) {
    return comparison_ended{differences, {}, {}, 0, number};
  };
  const auto both = after({suspected{"one"}, comparison_began{1}, comparison_began{2}});
  for (const std::uint64_t later : {0, 1}) {
    const auto first = ended(1, 1 - later), second = ended(2, later);
    BOOST_TEST(after({first, second}, both).verified.differences == later);
    BOOST_TEST(after({second, first}, both).verified.differences == later);
  }
  const auto state = after({suspected{"one"}, comparison_began{3}, ended(2, 0)}, both);
  BOOST_TEST(state.verified.comparing == "one");
}

BOOST_AUTO_TEST_CASE(a_comparison_that_skips_rows_does_not_verify_the_table) {
  const auto state = after(
      {blocked{20}, suspected{"one"}, comparison_began{}, comparison_ended{0, "", "(01)"}},
      live_table());
  BOOST_TEST(state.verified.comparing == "one");
  BOOST_TEST(state.missed_since.has_value());
}

BOOST_AUTO_TEST_CASE(a_table_that_leaves_the_file_remembers_only_its_target_and_its_fields) {
  const auto state = after({column_shared{"b", "field_b", true}, left_file{}}, live_table());
  BOOST_TEST(
      (state
       == table_state{.chain = "c.t", .columns = {{"a", {"field_a"}}, {"b", {"field_b"}}}}));
}

BOOST_AUTO_TEST_CASE(a_recovery_leaves_no_height_above_the_chain) {
  const auto state = after({blocked{20}, mesh_recovered{15}}, live_table());
  BOOST_TEST((state.receives_from == 10u && state.missed_since == 15u));
  BOOST_TEST(!state.verified.suspicion.empty());
}

} // namespace sync_table_state_tests
