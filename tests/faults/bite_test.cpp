// Fault scripts fail when a rule is removed from the machines. Tests that the reduced script is
// short and that the folder of a failed run repeats the failure.
#define BOOST_TEST_MODULE faults_bite
#include "tests/simulation/mutants/rules.hpp"
#include "tools/lab/faults/failure.hpp"
#include "tools/lab/faults/language/parser.hpp"

#include <boost/test/unit_test.hpp>
#include <fstream>
#include <optional>
#include <sstream>
#include <stdlib.h>

using namespace tallymesh::faults;

namespace {

std::string contents(const std::filesystem::path& file) {
  std::ifstream in(file, std::ios::binary);
  std::ostringstream text;
  text << in.rdbuf();
  return text.str();
}

script read(const std::string& name) {
  auto script = parse_script(contents(std::string(SCRIPTS) + "/" + name), name);
  BOOST_REQUIRE_MESSAGE(script.has_value(), (script ? "" : script.error().context));
  return std::move(*script);
}

/// Removes a rule from the machines during its lifetime.
struct without {
  explicit without(tallymesh::rule omitted) { tallymesh::left_out = omitted; }
  ~without() { tallymesh::left_out = tallymesh::rule::none; }
  without(const without&) = delete;
  without& operator=(const without&) = delete;
};

/// The consequences of the removed rule must be visible, not only the wrong order of effects.
constexpr bool check_order = false;

simulated_summary run_seeds(const script& script, std::uint64_t seeds) {
  simulated_campaign campaign;
  campaign.first_seed = 1;
  campaign.seeds = seeds;
  campaign.jobs = 2;
  campaign.check_order = check_order;
  return run_simulated(script, campaign);
}

std::size_t acts(const script& fault_script) {
  std::size_t count = 0;
  for (const auto& each : fault_script.statements)
    count += each.type <= statement::kind::every;
  return count;
}

struct scratch_folder {
  std::filesystem::path path;
  scratch_folder() {
    auto name = (std::filesystem::temp_directory_path() / "faultsXXXXXX").string();
    BOOST_REQUIRE(mkdtemp(name.data()) != nullptr);
    path = name;
  }
  ~scratch_folder() { std::filesystem::remove_all(path); }
};

} // namespace

BOOST_AUTO_TEST_CASE(the_same_seed_runs_a_script_the_same_way) {
  const auto script = read("leader_killed_minority_cut_off.fault");
  const auto once = run_simulated(script, simulated_options{3, true, {}});
  const auto again = run_simulated(script, simulated_options{3, true, {}});
  const auto other = run_simulated(script, simulated_options{4, true, {}});
  BOOST_TEST(once.trace_digest == again.trace_digest);
  BOOST_TEST(once.trace_digest != other.trace_digest);
  BOOST_TEST(once.acknowledged > 0u);
}

BOOST_AUTO_TEST_CASE(a_script_fails_without_stored_votes_and_is_reduced) {
  const auto script = read("everything_at_once.fault");
  std::optional<without> unstored_votes{std::in_place, tallymesh::rule::s15_vote};
  const auto broken = run_seeds(script, 60);
  BOOST_REQUIRE(broken.first_failure.has_value());
  const auto& failed = *broken.first_failure;
  const auto found = reduce_failure(script, failed, check_order);
  BOOST_TEST_MESSAGE(found.reduced.text());
  BOOST_TEST(acts(found.reduced) < acts(script));
  BOOST_TEST(acts(found.reduced) <= 4u); // of eleven

  const scratch_folder scratch;
  BOOST_REQUIRE(
      write_failure(scratch.path / "failed", script, failed, found, check_order).has_value());
  const auto again = parse_script(contents(scratch.path / "failed/reduced.fault"), "reduced");
  BOOST_REQUIRE(again.has_value());
  BOOST_TEST(!run_simulated(*again, simulated_options{again->seed, check_order, {}}).passed());
  unstored_votes.reset();
  BOOST_TEST(run_simulated(script, simulated_options{failed.seed, true, {}}).passed());
  const auto timeline = contents(scratch.path / "failed/timeline.txt");
  BOOST_TEST(timeline.find("script line") != timeline.npos);
  BOOST_TEST(timeline.find("VIOLATION") != timeline.npos);
}

BOOST_AUTO_TEST_CASE(the_reduced_script_of_a_stall_keeps_its_load_and_its_cause) {
  const auto stalling = parse_script("name \"two of four are killed\"\n"
                                     "nodes n1..n4\n"
                                     "load n1..n4 rate 10/s\n"
                                     "at 1s kill {n1 n2}\n"
                                     "at 2s live within 4s\n"
                                     "at 7s heal\n"
                                     "within 60s after heal converged\n",
                                     "stall.fault");
  BOOST_REQUIRE(stalling.has_value());
  const auto failed = run_simulated(*stalling, simulated_options{1, check_order, {}});
  BOOST_REQUIRE(!failed.passed());
  const auto reduced = reduce_failure(*stalling, failed, check_order).reduced.text();
  for (const auto* kept : {"rate 10/s", "kill {n1 n2}", "live within 4s"})
    BOOST_TEST(reduced.find(kept) != reduced.npos, reduced);
}

BOOST_AUTO_TEST_CASE(a_partition_does_not_heal_without_pushes_after_status) {
  const auto script = read("leader_killed_minority_cut_off.fault");
  const without pushes(tallymesh::rule::s14_pushes);
  BOOST_TEST(run_seeds(script, 20).failed > 0u);
}

namespace {
struct once_failed {
  const char* script;
  std::uint64_t seed;
  const char* reason;
};
constexpr once_failed regressions[] = {
    {"long_absence.fault", 3000149,
     "a node requested ranges faster than a peer may answer, and then avoided the peer"},
    {"narrow_line.fault", 3000006,
     "the check for quiet began before the last status from before healing had arrived"},
    {"simulator_only/slower_than_patience.fault", 179,
     "views were notarized just after the nodes had given them up, and timeouts did not grow"},
    {"twin_during_catch_up.fault", 3000096,
     "the check for quiet began while nodes still fetched what a twin had announced last"},
};
} // namespace

BOOST_AUTO_TEST_CASE(scripts_pass_with_the_seeds_that_once_failed) {
  for (const auto& each : regressions) {
    const auto result =
        run_simulated(read(each.script), simulated_options{each.seed, true, {}});
    BOOST_TEST(result.passed(),
               each.reason << ": " << (result.passed() ? "" : result.findings.front().text));
  }
}
