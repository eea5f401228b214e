// Many seeds for meshes of several sizes, the same seed twice, and seeds that failed before.
#define BOOST_TEST_MODULE simulation_seeds
#include "tests/long_tests.hpp"
#include "tools/lab/simulator/simulation.hpp"

#include <boost/test/unit_test.hpp>
#include <thread>

using namespace tallymesh::simulation;

namespace {

std::string describe(const outcome& run_result) {
  std::string text =
      std::to_string(run_result.nodes) + " nodes, seed " + std::to_string(run_result.seed);
  for (const auto& each : run_result.violations)
    text += ": at " + std::to_string(each.at_ms) + " ms, n" + std::to_string(each.node) + ", ["
            + each.rule + "] " + each.text;
  return text;
}

campaign_outcome run_seeds(std::uint16_t nodes, std::uint64_t seeds, std::uint64_t first = 1,
                           std::uint32_t strategies = strategy::all) {
  campaign campaign;
  campaign.base.strategies = strategies;
  campaign.base.nodes = nodes;
  campaign.first_seed = first;
  campaign.seeds = seeds;
  campaign.jobs = std::max(1u, std::thread::hardware_concurrency());
  return run(campaign);
}

constexpr std::uint32_t with_epochs = strategy::all | strategy::epochs;
constexpr std::uint32_t forgers =
    strategy::all | strategy::forge | strategy::overreach | strategy::flood | strategy::accuse;

void check_seeds(std::uint16_t nodes, std::uint64_t seeds, std::uint64_t first = 1,
                 std::uint32_t strategies = strategy::all) {
  first += tallymesh::long_test_offset(seeds);
  seeds = tallymesh::long_test_size(seeds);
  const auto all = run_seeds(nodes, seeds, first, strategies);
  BOOST_TEST(all.seeds == seeds);
  BOOST_TEST(all.blocks > 0);
  BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
  BOOST_TEST_MESSAGE(nodes << " nodes: " << all.seeds << " seeds, "
                           << all.virtual_ms / 3'600'000.0 << " simulated hours, " << all.faults
                           << " faults");
}

} // namespace

BOOST_AUTO_TEST_CASE(the_same_seed_gives_the_same_trace) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    options options;
    options.nodes = seed % 2 ? 4 : 7;
    options.seed = seed;
    if (seed <= 4) options.strategies = with_epochs;
    const auto once = run(options);
    std::uint64_t lines = 0;
    options.trace = [&](std::string_view) { ++lines; }; // a trace must not change the run
    const auto again = run(options);
    BOOST_TEST(once.trace_digest == again.trace_digest);
    BOOST_TEST(once.events == again.events);
    BOOST_TEST(once.virtual_ms == again.virtual_ms);
    BOOST_TEST(lines > 0);
    options.seed = seed + 1000;
    BOOST_TEST(run(options).trace_digest != once.trace_digest);
  }
}

BOOST_AUTO_TEST_CASE(a_mesh_of_four_has_no_violation) { check_seeds(4, 1500); }
BOOST_AUTO_TEST_CASE(backlogs_and_budgets_only_delay_operations) {
  check_seeds(4, 300, 1, strategy::all | strategy::quotas);
  check_seeds(7, 40, 1, forgers | strategy::quotas);
  check_seeds(4, 40, 1, with_epochs | strategy::quotas);
  check_seeds(4, 1, 1037, with_epochs | strategy::quotas | strategy::flood); // a late refill
}
BOOST_AUTO_TEST_CASE(reads_of_the_latest_state_are_linearizable_and_end) {
  constexpr std::uint32_t with_reads = strategy::all | strategy::reads;
  const auto all = run_seeds(4, 400, 1, with_reads);
  BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
  BOOST_TEST(all.reads > 10 * all.seeds);
  check_seeds(1, 20, 1, with_reads);
  check_seeds(7, 60, 1, with_reads);
  for (const auto more : {strategy::quotas, strategy::epochs, strategy::recovery})
    check_seeds(4, 60, 1, with_reads | more);
}
BOOST_AUTO_TEST_CASE(a_source_that_lies_is_silent_or_leaves_only_delays_its_observers) {
  constexpr std::uint32_t with_observers =
      strategy::all | strategy::observers | strategy::reads;
  const auto all = run_seeds(5, 60, 1, with_observers | strategy::epochs);
  BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
  for (const auto kind :
       {fault::false_source, fault::silent_source, fault::lost_source, fault::retired_source})
    BOOST_TEST(all.by_fault[static_cast<std::size_t>(kind)] > 0, to_string(kind)
                                                                     << " never happened");
  check_seeds(4, 200, 1, with_observers);
  check_seeds(1, 30, 1, with_observers);
  check_seeds(4, 40, 1, with_observers | strategy::recovery);
}
BOOST_AUTO_TEST_CASE(a_mesh_of_seven_has_no_violation) { check_seeds(7, 600); }
BOOST_AUTO_TEST_CASE(a_mesh_of_five_has_no_violation) { check_seeds(5, 100); }
BOOST_AUTO_TEST_CASE(a_mesh_of_ten_has_no_violation) { check_seeds(10, 40); }
BOOST_AUTO_TEST_CASE(forged_messages_cause_no_violation) {
  check_seeds(4, 300, 1, forgers);
  check_seeds(7, 100, 1, forgers);
}
BOOST_AUTO_TEST_CASE(more_than_f_byzantine_nodes_cause_a_halt) {
  for (const auto& [nodes, seeds] : {std::pair{4, 100}, std::pair{7, 50}}) {
    const auto all = run_seeds(static_cast<std::uint16_t>(nodes),
                               static_cast<std::uint64_t>(seeds), 1, strategy::treason);
    BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
    BOOST_TEST(all.halts > 0, "no node of " << nodes << " had to halt");
  }
}
BOOST_AUTO_TEST_CASE(a_mesh_of_one_has_no_violation) { check_seeds(1, 200); }

BOOST_AUTO_TEST_CASE(every_kind_of_fault_happens) {
  const auto ordinary = run_seeds(7, 300), named = run_seeds(7, 300, 1, forgers);
  for (std::size_t i = 0; i < static_cast<std::size_t>(fault::early_closing); ++i) {
    const auto kind = static_cast<fault>(i);
    const auto& all = kind < fault::forged_answer ? ordinary : named;
    BOOST_TEST(all.by_fault[i] > 0, to_string(kind) << " never happened");
  }
}

BOOST_AUTO_TEST_CASE(changing_voters_cause_no_violation_in_any_situation) {
  const auto all = run_seeds(4, 200, 1, with_epochs);
  BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
  BOOST_TEST(all.situations[static_cast<std::size_t>(situation::epoch)] > 2 * all.seeds);
  for (auto i = static_cast<std::size_t>(fault::early_closing);
       i < static_cast<std::size_t>(fault::recovery); ++i)
    BOOST_TEST(all.by_fault[i] > 0, to_string(static_cast<fault>(i)) << " never happened");
  for (std::size_t i = 0; i < situation_count; ++i)
    BOOST_TEST(all.situations[i] > 0, to_string(static_cast<situation>(i))
                                          << " never happened");
  check_seeds(4, 40, 1, forgers | strategy::epochs);
  check_seeds(7, 50, 1, with_epochs);
  check_seeds(10, 10, 1, with_epochs);
}

BOOST_AUTO_TEST_CASE(a_recovery_at_any_moment_causes_no_violation) {
  constexpr std::uint32_t with_recovery = strategy::all | strategy::recovery;
  const auto all = run_seeds(4, 300, 1, with_recovery);
  BOOST_TEST(all.violations == 0, (all.first_failure ? describe(*all.first_failure) : ""));
  BOOST_TEST(all.by_fault[static_cast<std::size_t>(fault::recovery)] > all.seeds / 2);
  check_seeds(1, 50, 1, with_recovery);
  check_seeds(7, 60, 1, with_recovery);
}

// All runs of a seed are equal up to the crash, so the loop leaves out no commit.
BOOST_AUTO_TEST_CASE(
    all_nodes_can_crash_at_every_commit_from_the_sealing_to_their_first_votes) {
  const auto has = [](const outcome& run_result, situation kind) {
    return run_result.situations[static_cast<std::size_t>(kind)] > 0;
  };
  constexpr std::int64_t max_commits = 400;
  options options{
      .seed = 0, .duration_ms = 1000, .strategies = strategy::epochs, .benign_faults = false};
  for (const auto kind : {situation::voter_added, situation::rekeyed, situation::flush_proof,
                          situation::voter_removed}) {
    options.nodes = kind == situation::voter_removed ? 5 : 4;
    options.handover_crash_at = max_commits;
    for (++options.seed; !has(run(options), kind); ++options.seed)
      BOOST_TEST_REQUIRE(options.seed < 500u, "no seed has " << to_string(kind));
    auto& commit = options.handover_crash_at;
    for (commit = 1;; ++commit) {
      const auto one = run(options);
      BOOST_TEST_REQUIRE(one.passed(), "commit " << commit << ", " << describe(one));
      BOOST_TEST_REQUIRE(one.faults[static_cast<std::size_t>(fault::handover_crash)] == 1u);
      if (has(one, situation::crash_after_first_votes)) break;
      BOOST_TEST_REQUIRE(commit < max_commits, "no first votes with " << describe(one));
    }
    BOOST_TEST(commit > 5 * options.nodes);
    BOOST_TEST_MESSAGE(to_string(kind)
                       << ": seed " << options.seed << ", " << commit << " commits");
  }
}

namespace {
struct once_failed {
  std::uint16_t nodes;
  std::uint64_t seed;
  std::uint32_t strategies;
  bool benign_faults;
  const char* reason;
};
constexpr once_failed regressions[] = {
    {4, 465, 0, true,
     "after a crash of all nodes, those that had nullified the view of the best parent saw no "
     "work"},
    {4, 7, strategy::all, false,
     "nodes requested a height forever that a Byzantine node had invented"},
    {4, 36, strategy::all, false, "an equivocating leader made an honest node look faulty"},
    {4, 491, strategy::all, false,
     "a fetch that both a cut and an announcement needed was never given up"},
    {4, 21, strategy::all, false, "a forked lane was work for some nodes, but not for others"},
    {4, 5, strategy::all, true,
     "nodes that knew one branch of a fork did not get the evidence"},
    {4, 620, strategy::all, true,
     "nodes that knew a second fork of a lane stopped announcing the first"},
    {4, 639, strategy::all, true, "a certified time ahead of all clocks stopped the mesh"},
    {4, 1728, strategy::all, true, "nodes requested a block forever that no node has"},
    {4, 1378, strategy::all, true,
     "the evidence sent for a fork was useless to nodes with the same branch"},
    {4, 100438, strategy::all, true, "the fork was below the number that two nodes compared"},
    {4, 110101, strategy::all, true,
     "a missing notarized block was work, but no node requested it"},
    {7, 107862, strategy::all, true,
     "a certified batch was requested forever from one peer that withheld it"},
    {1, 500060, strategy::all, true,
     "a mesh of one node crashed between its vote and its certificate"},
    {4, 1018888, strategy::all, true, "only one node had the notarization that was work"},
    {7, 599, strategy::all, true,
     "after a restart, both branches of a fork were on the disk and became work again"},
    {4, 4520, strategy::all, true,
     "a node that lost the evidence of a fork in a crash did not get it again on the new link"},
    {4, 1069, strategy::all, true,
     "batches in an invalid cut hid the ones that honest nodes announced, and both were "
     "requested forever"},
    {4, 1002528, strategy::all, true,
     "the check for quiet began while nodes still requested what a false message had "
     "announced"},
    {7, 1001002, strategy::all, true, "the same"},
    {4, 320, strategy::flood | strategy::overreach, true,
     "a node that had given up fetching one branch treated the lane as forked without "
     "evidence"},
    {4, 3262, strategy::all, true,
     "the check for quiet began before the evidence of another fork was sent"},
    {4, 2013245, strategy::all, true,
     "nodes kept evidence only of the first four forks of a lane, which the final cut had "
     "passed"},
    {7, 9425, strategy::all | strategy::overreach, true,
     "after another crash, the checker expected a vote that was lost with the vote log"},
    {4, 36, with_epochs, true, "a retired node requested parts of the next epoch forever"},
    {4, 19851, with_epochs, true, "the check for quiet began during a handover on a slow disk"},
    {4, 3094, with_epochs, true, "a failed request to a later voter was counted out of bounds"},
    {4, 2178, strategy::all | strategy::observers | strategy::reads | strategy::forge, true,
     "a new subscriber woke up requests that the mempool had given up"},
};
} // namespace

BOOST_AUTO_TEST_CASE(seeds_that_failed_before_pass) {
  for (const auto& each : regressions) {
    options options;
    options.nodes = each.nodes;
    options.seed = each.seed;
    options.strategies = each.strategies;
    options.benign_faults = each.benign_faults;
    const auto result = run(options);
    BOOST_TEST(result.passed(), each.reason << ": " << describe(result));
  }
}
