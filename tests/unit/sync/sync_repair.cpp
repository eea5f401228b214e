// What a repair does to a row.
#include "tools/sync/machines/repair.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_repair_tests {

using namespace tallymesh::tally::sync;
using namespace repairing;
using presence = chain_row::presence;
using shape = move_order::shape;

/// Each key gets the row of the next one, and the last key that of `last_origin`. The chain has
/// a row under the keys of `on_chain`. "b>a" is a rekey, "-a" a delete and "+a" an insert; "&"
/// ties a step to the operation before it.
std::string steps(shape kind, const std::string& keys, char last_origin,
                  const std::string& on_chain) {
  move_order order(kind);
  const auto state = [&](char key) {
    return on_chain.find(key) != on_chain.npos ? presence::present : presence::unknown;
  };
  std::string text;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const auto key = keys[i], origin = i + 1 < keys.size() ? keys[i + 1] : last_origin;
    const auto at_key =
        order.next_occupant() == occupant::gone ? presence::unknown : state(key);
    const auto step = order.next({at_key, state(origin)}, origin == keys.front());
    if (step.removes_occupant) text += {' ', '-', key};
    text += step.is_attached ? " &" : " ";
    text += step.action == remedy::rekey    ? std::string{origin, '>', key}
            : step.action == remedy::insert ? std::string{'+', key}
                                            : std::string{'=', key};
  }
  return text.substr(1);
}

BOOST_AUTO_TEST_CASE(each_row_of_a_path_finds_its_key_free) {
  BOOST_TEST(steps(shape::path, "abc", 'd', "bcd") == "b>a c>b d>c");
  BOOST_TEST(steps(shape::path, "abc", 'd', "abcd") == "-a b>a c>b d>c");
}

BOOST_AUTO_TEST_CASE(a_row_that_a_snapshot_has_moved_already_is_not_deleted) {
  BOOST_TEST(steps(shape::path, "a", 'b', "a") == "=a");
}

BOOST_AUTO_TEST_CASE(a_circle_is_one_operation_and_deletes_nothing) {
  BOOST_TEST(steps(shape::circle, "abc", 'a', "abc") == "b>a &c>b &a>c");
}

BOOST_AUTO_TEST_CASE(a_circle_that_is_cut_open_inserts_only_its_last_row) {
  BOOST_TEST(steps(shape::path, "abc", 'a', "abc") == "-a b>a c>b +c");
}

BOOST_AUTO_TEST_CASE(only_a_person_who_was_told_can_cut_a_circle_open) {
  const auto shape_after = [](decision choice, std::string reason) {
    return shape_of_circle({.reason = std::move(reason), .decision = choice}, false, true);
  };
  BOOST_TEST((shape_after(decision::none, "") == shape::refused_circle));
  BOOST_TEST((shape_after(decision::retry, long_circle_reason) == shape::refused_circle));
  BOOST_TEST((shape_after(decision::overwrite, "not_unique") == shape::refused_circle));
  BOOST_TEST((shape_after(decision::overwrite, long_circle_reason) == shape::path));
}

BOOST_AUTO_TEST_CASE(no_repair_brings_an_erased_row_back) {
  BOOST_TEST(
      (remedy_from_local({.is_local = true, .on_chain = presence::erased, .is_named = true})
       == remedy::withhold));
}

BOOST_AUTO_TEST_CASE(the_row_of_another_writer_is_deleted_only_if_it_is_rejected_and_named) {
  const auto remedy_if = [](inbox_state inbox, bool is_named) {
    return remedy_from_local(
        {.on_chain = presence::present, .inbox = inbox, .is_named = is_named});
  };
  BOOST_TEST((remedy_if(inbox_state::empty, true) == remedy::none));
  BOOST_TEST((remedy_if(inbox_state::rejected, false) == remedy::none));
  BOOST_TEST((remedy_if(inbox_state_of(true, true), true) == remedy::none));
  BOOST_TEST((remedy_if(inbox_state_of(true, false), true) == remedy::remove));
}

BOOST_AUTO_TEST_CASE(a_local_row_that_the_chain_never_had_stays) {
  BOOST_TEST((remedy_from_chain({.on_chain = presence::unknown}, false) == remedy::none));
  BOOST_TEST((remedy_from_chain({.on_chain = presence::deleted}, false) == remedy::remove));
}

} // namespace sync_repair_tests
