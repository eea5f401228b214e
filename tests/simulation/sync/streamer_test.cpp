// Single decisions of the streamer and about its position. log.cpp has it in the simulation.
#include "tools/sync/machines/streamer.hpp"

#include <boost/test/unit_test.hpp>

namespace streamer_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync;
using namespace streaming;

namespace {

const captured_table rules{.chain = "c.t", .key = {"id"}};
row_key key_of(std::int64_t id) { return {"c.t", std::to_string(id)}; }

log_position sent_position() {
  return {.source = {"d", 1, "p"}, .lsn = 500, .last_commit = {400, 7}, .snapshot_lsn = 100};
}

} // namespace

BOOST_AUTO_TEST_SUITE(the_log)

BOOST_AUTO_TEST_CASE(partners_wait_for_a_repair_only_if_the_status_has_named_no_cause) {
  const auto partners_wait = [](entry_status status, const char* reason) {
    streamer sender({}, {}, 0,
                    {{key_of(1), {.status = status, .reason = reason, .is_blocking = true}}},
                    {});
    BOOST_TEST_REQUIRE(sender.begin({10, 10}).has_value());
    for (const auto id : {1, 2})
      if (sender.count_change().value()) sender.add({.table = &rules, .key = key_of(id)});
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
