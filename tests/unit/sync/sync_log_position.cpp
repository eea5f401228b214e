// Where the log of PostgreSQL goes on, given the position on the chain.
#include "tools/sync/machines/streaming/log_position.hpp"

#include <boost/test/unit_test.hpp>

namespace log_position_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync;

namespace {

log_position sent_position() {
  return {.source = {"d", 1, "p"}, .lsn = 500, .last_commit = {400, 7}, .snapshot_lsn = 100};
}

} // namespace

BOOST_AUTO_TEST_SUITE(the_log)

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
  log_cursor same(sent_position(), 300), other = same, none = same;
  BOOST_TEST((same.begin({400, 7}) && same.count_change()));
  BOOST_TEST((other.begin({400, 8}) && !other.count_change()));
  BOOST_TEST(!none.pass(450));
}

BOOST_AUTO_TEST_CASE(a_transaction_in_parts_goes_on_after_its_last_change_on_the_chain) {
  using enum log_cursor::change_state;
  log_cursor cursor(
      {.source = {"d", 1, "p"}, .lsn = 400, .changes = 1, .last_commit = {400, 7}}, 300);

  BOOST_TEST((cursor.begin({350, 6}) && cursor.count_change().value() == repeated));
  BOOST_TEST(!cursor.commit(360));
  BOOST_TEST((cursor.begin({400, 7}) && cursor.count_change().value() == sent));
  BOOST_TEST((cursor.count_change().value() == unsent));
  BOOST_TEST(cursor.commit(410));
  BOOST_TEST(cursor.position().lsn == 410u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace log_position_tests
