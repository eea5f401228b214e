// Many seeds without a violation. TALLYMESH_SYNC_SEED prints the trace of one seed instead.
#define BOOST_TEST_MODULE simulation_sync
#include "tests/long_tests.hpp"
#include "tests/simulation/sync/simulation.hpp"

#include <boost/test/unit_test.hpp>
#include <iostream>
#include <sstream>

namespace tallymesh::sync_simulation {

/// A run must reach each of them at least once in 100 seeds.
constexpr const char* required_situations[] = {"adds a field",
                                               "adds to counter of",
                                               "answer is lost",
                                               "batch fails",
                                               "bypasses the capture",
                                               "cannot see",
                                               "cascades",
                                               "conflict",
                                               "copy refuses to run",
                                               "counter ends with the sum",
                                               "crashes",
                                               "deletes row",
                                               "discarded",
                                               "discards dependents of",
                                               "done",
                                               "doubts entry",
                                               "ends a transaction in parts",
                                               "erases row",
                                               "finds locked row",
                                               "gets earlier receipt for entry",
                                               "holds behind",
                                               "holds incomplete",
                                               "holds paused",
                                               "holds referenced",
                                               "holds rejected",
                                               "holds waiting",
                                               "inserts into counter of",
                                               "is restored",
                                               "loading",
                                               "merges a load from entry",
                                               "merges transactions from entry",
                                               "merges under unsent changes of",
                                               "moves local row",
                                               "moves row on the chain",
                                               "operation expires for entry",
                                               "overwrites local value",
                                               "pauses local deletes",
                                               "person confirms",
                                               "person confirms delete",
                                               "person discards",
                                               "person keeps row",
                                               "person overwrites",
                                               "person repairs",
                                               "person retries",
                                               "purges entry",
                                               "refused",
                                               "round is outdated",
                                               "regains a role",
                                               "replaces a row whose key is reused",
                                               "reports difference",
                                               "request is lost for entry",
                                               "row ends in sync",
                                               "splits transaction",
                                               "takes back entry",
                                               "takes over",
                                               "waiting"};

static std::string trace_of(std::uint64_t seed) {
  counters reached;
  std::ostringstream trace;
  const auto violation = run_seed(seed, reached, &trace);
  return trace.str() + violation;
}

BOOST_AUTO_TEST_CASE(no_seed_violates_a_rule) {
  counters reached;
  if (const auto* seed = std::getenv("TALLYMESH_SYNC_SEED")) {
    BOOST_TEST(run_seed(std::stoull(seed), reached, &std::cout) == "");
    return;
  }
  const auto seeds = long_test_size(10'000), skipped = long_test_offset(10'000);
  int failures = 0;
  for (std::uint64_t seed = skipped + 1; seed <= skipped + seeds && failures < 20; ++seed)
    if (const auto violation = run_seed(seed, reached); !violation.empty())
      BOOST_ERROR((failures++ == 0 ? trace_of(seed) : violation) << "\nin seed " << seed);

  for (const auto& [situation, count] : reached)
    BOOST_TEST_MESSAGE(situation << ": " << count);
  if (seeds < 1000) return; // the few seeds under a sanitizer can miss a situation by chance
  for (const auto* situation : required_situations)
    BOOST_TEST(reached[situation] >= seeds / 100, situation << ": only " << reached[situation]);
}

BOOST_AUTO_TEST_CASE(a_purged_move_does_not_count_as_sent) {
  counters reached;
  BOOST_TEST(run_seed(6276, reached) == "");
}

BOOST_AUTO_TEST_CASE(a_retried_transaction_does_not_wait_for_one_that_waits_for_it) {
  counters reached;
  BOOST_TEST(run_seed(6400, reached) == "");
}

BOOST_AUTO_TEST_CASE(a_missed_change_is_not_skipped_for_an_overwrite_that_is_then_discarded) {
  counters reached;
  BOOST_TEST(run_seed(8116, reached) == "");
}

BOOST_AUTO_TEST_CASE(a_seed_decides_the_whole_run) {
  BOOST_TEST((trace_of(1) == trace_of(1)));
  BOOST_TEST((trace_of(1) != trace_of(2)));
}

} // namespace tallymesh::sync_simulation
