// When a node reports on its copies, and when it vouches for these reports.
#include "actors/machines/health/copy_reporter.hpp"
#include "messages/encoding/encoding.hpp"

#include <boost/test/unit_test.hpp>

namespace copy_reporter_tests {

using namespace tallymesh;
namespace copy_reports = contracts::copy_reports;
using copy_reports::cause;

namespace {

/// One copy, and a chain that stores each operation at once unless the node is cut off.
struct reporting_node {
  health::copy_reporter reporter{"hq"};
  health::copy_facts copy{.id = {.party = "hq", .name = "erp"}};
  instant now{0, 1'800'000'000'000};
  bool is_cut_off = false, vouches = false;
  int blocks = 0;

  reporting_node() {
    observe(cause::none);
    run(5);
    BOOST_TEST_REQUIRE(std::exchange(blocks, 0) == 1);
  }
  void observe(cause why, std::int64_t since_ms = 0) {
    copy.observed = {.id = copy.id,
                     .account = "erp",
                     .is_running = true,
                     .tables = {{.table = "shop.items", .why = why, .since_ms = since_ms}}};
  }
  void run(int seconds) {
    for (int second = 0; second < seconds; ++second) {
      now = {now.monotonic_ms + 1000, now.wall_ms + 1000};
      auto outcome = reporter.step({copy}, now);
      vouches = outcome.vouches;
      if (is_cut_off || outcome.operations.empty()) continue;
      auto row = std::move(outcome.operations.front().arguments);
      put(row, "tables", encode(*find(row, "tables")));
      put(row, "node", "hq");
      put(row, "height", now.monotonic_ms);
      copy.stored = copy_reports::report::from_row(row);
      if (copy.stored->tables.empty()) copy.stored.reset();
      ++blocks;
    }
  }
  std::string_view stored_cause() const { return to_string(copy.stored->tables.at(0).why); }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(copy_reporter, reporting_node)

BOOST_AUTO_TEST_CASE(a_state_that_lasts_adds_one_block) {
  observe(cause::conflict);
  run(3600);
  BOOST_TEST(stored_cause() == "conflict");
  BOOST_TEST(blocks == 1);
  BOOST_TEST(vouches);
}

BOOST_AUTO_TEST_CASE(a_restart_of_the_database_adds_no_block) {
  observe(cause::failing);
  run(8);
  observe(cause::none);
  run(60);
  BOOST_TEST(blocks == 0);
}

BOOST_AUTO_TEST_CASE(a_steady_lag_is_reported_with_about_its_true_length) {
  constexpr std::int64_t lag_ms = 300'000;
  for (int second = 0; second < 3600; ++second) {
    observe(cause::receiving, now.wall_ms - lag_ms);
    run(1);
  }
  BOOST_TEST(now.wall_ms - copy.stored->tables.at(0).since_ms < lag_ms + 70'000);
  BOOST_TEST(blocks <= 61);
}

BOOST_AUTO_TEST_CASE(a_node_that_cannot_correct_a_report_stops_vouching) {
  is_cut_off = true;
  observe(cause::conflict);
  run(30);
  BOOST_TEST(!vouches);

  is_cut_off = false;
  run(2);
  BOOST_TEST(stored_cause() == "conflict");
  BOOST_TEST(vouches);
}

BOOST_AUTO_TEST_CASE(a_node_whose_first_report_on_a_copy_never_arrives_stops_vouching) {
  is_cut_off = true;
  copy = {.id = {.party = "hq", .name = "crm"}};
  observe(cause::rows_differ);
  run(30);
  BOOST_TEST(!vouches);
}

BOOST_AUTO_TEST_CASE(a_process_that_died_with_its_node_is_never_vouched_for_as_in_sync) {
  reporter = health::copy_reporter("hq");
  copy.observed.reset();
  for (int second = 0; second < 60; ++second) {
    const bool was_in_sync = stored_cause() == "none";
    run(1);
    BOOST_TEST_REQUIRE(!(vouches && was_in_sync));
  }
  BOOST_TEST(stored_cause() == "silent");
  BOOST_TEST(vouches);
}

BOOST_AUTO_TEST_CASE(a_copy_that_never_rests_does_not_make_its_neighbours_unknown) {
  for (int second = 0; second < 120; ++second) {
    copy.observed->tables.front().table = "shop.table" + std::to_string(second);
    run(1);
    BOOST_TEST_REQUIRE(vouches);
  }
}

BOOST_AUTO_TEST_CASE(a_flapping_copy_is_unknown_until_its_budget_has_recovered) {
  const auto flap = [&](int hours) {
    for (int change = 0; change < hours * 900; ++change) {
      observe(change % 2 == 0 ? cause::conflict : cause::none);
      run(4);
    }
  };
  for (int hours = 0; stored_cause() != "flapping"; ++hours) {
    BOOST_TEST_REQUIRE(hours < 24);
    flap(1);
  }
  BOOST_TEST(vouches);
  blocks = 0;
  flap(48);
  BOOST_TEST(blocks < 48 * 900 * 3 / 4);

  observe(cause::none);
  run(2 * 3600);
  BOOST_TEST(stored_cause() == "none");
}

BOOST_AUTO_TEST_CASE(the_report_of_a_copy_that_is_gone_is_removed) {
  copy.observed->tables.clear();
  run(60);
  BOOST_TEST(!copy.stored.has_value());
  BOOST_TEST(blocks == 1);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace copy_reporter_tests
