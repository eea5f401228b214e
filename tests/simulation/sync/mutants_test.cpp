// The simulation notices each rule that is taken out of the machines.
#define BOOST_TEST_MODULE simulation_sync_mutants
#include "tests/simulation/sync/mutants.hpp"
#include "tests/simulation/sync/simulation.hpp"

#include <algorithm>
#include <boost/test/unit_test.hpp>

namespace tallymesh::sync_simulation {

BOOST_AUTO_TEST_CASE(each_mutant_is_caught_by_its_check) {
  constexpr std::uint64_t max_seeds = 2000;
  counters reached;
  for (const auto& [name, check] : mutants) {
    active_mutant = name;
    const auto expected = "[" + std::string(check) + "]";
    std::uint64_t seed = 1;
    while (seed <= max_seeds && !run_seed(seed, reached).starts_with(expected))
      ++seed;
    BOOST_TEST_CONTEXT("mutant " << name << ", seed " << seed) {
      BOOST_TEST(seed <= max_seeds);
      active_mutant = {};
      BOOST_TEST(run_seed(seed, reached) == "");
    }
    BOOST_TEST_MESSAGE(name << ": seed " << seed);
  }
}

BOOST_AUTO_TEST_CASE(each_of_the_seven_rules_has_a_mutant) {
  for (const auto* rule : {"R1.", "R2.", "R3.", "R4.", "R5.", "R6.", "R7."})
    BOOST_TEST(
        std::ranges::any_of(mutants, [&](auto& one) { return one.name.starts_with(rule); }),
        rule);
}

} // namespace tallymesh::sync_simulation
