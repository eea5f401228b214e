#include "tools/lab/faults/simulated.hpp"

#include "tools/lab/faults/director.hpp"
#include "tools/lab/simulator/checker/rule_names.hpp"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <thread>

namespace tallymesh::faults {

namespace {

/// The check of the language that a rule of the simulator belongs to.
std::optional<check> check_of(std::string_view rule) {
  namespace rule_name = simulation::rule_name;
  struct pair {
    std::string_view rule;
    check violated;
  };
  static constexpr pair known[] = {
      {rule_name::no_double_vote, check::no_double_vote},
      {rule_name::observe_only, check::no_double_vote},
      {rule_name::one_batch_a_place, check::no_double_vote},
      {rule_name::own_records, check::no_double_vote},
      {rule_name::agreement, check::no_divergence},
      {rule_name::same_input_same_output, check::no_divergence},
      {rule_name::one_certified_block_a_view, check::no_divergence},
      {rule_name::no_nullification_beside_a_finalization, check::no_divergence},
      {rule_name::never_halted, check::no_divergence},
      {rule_name::stored_before_sent, check::no_lost_ack},
      {rule_name::all_final_after_healing, check::converged},
      {rule_name::quiet_when_idle, check::quiet},
  };
  for (const auto& each : known)
    if (each.rule == rule) return each.violated;
  // The director reports its own findings under the name of the check.
  for (std::size_t i = 0; i < check_count; ++i)
    if (to_string(static_cast<check>(i)) == rule) return static_cast<check>(i);
  return std::nullopt;
}

finding to_finding(const simulation::violation& violation) {
  return {check_of(violation.rule),
          "at " + duration_text(std::chrono::milliseconds(violation.at_ms)) + ", "
              + (violation.node < 0 ? std::string("the mesh")
                                    : "n" + std::to_string(violation.node + 1))
              + ": [" + violation.rule + "] " + count_from_one(violation.text),
          violation.rule};
}

} // namespace

simulated_outcome run_simulated(const script& script, const simulated_options& settings) {
  TALLYMESH_INVARIANT(!script.needs_processes());
  director directing(script, settings.seed);
  simulation::options options;
  options.nodes = script.nodes;
  options.seed = settings.seed;
  options.check_order = settings.check_order;
  options.directed = directing.direction();
  options.trace = settings.trace;
  const auto done = simulation::run(options);

  simulated_outcome outcome;
  outcome.seed = settings.seed;
  outcome.virtual_ms = done.virtual_ms;
  outcome.operations = done.operations;
  outcome.acknowledged = directing.clients().acknowledgements();
  outcome.blocks = done.blocks;
  outcome.faults = done.faults_total();
  outcome.trace_digest = done.trace_digest;
  outcome.not_applied = directing.not_applied();
  for (const auto& each : done.violations)
    outcome.findings.push_back(to_finding(each));
  return outcome;
}

simulated_summary run_simulated(const script& script, const simulated_campaign& settings) {
  simulated_summary sum;
  std::mutex guard;
  std::atomic<std::uint64_t> next{0};
  const auto work = [&] {
    for (;;) {
      const auto index = next++;
      if (index >= settings.seeds) return;
      auto one = run_simulated(
          script, simulated_options{settings.first_seed + index, settings.check_order, {}});
      const std::scoped_lock lock(guard);
      ++sum.seeds;
      sum.operations += one.operations;
      sum.acknowledged += one.acknowledged;
      sum.blocks += one.blocks;
      sum.faults += one.faults;
      sum.virtual_ms += one.virtual_ms;
      if (sum.not_applied.empty()) sum.not_applied = one.not_applied;
      if (!one.passed()) {
        ++sum.failed;
        if (!sum.first_failure || one.seed < sum.first_failure->seed)
          sum.first_failure = std::move(one);
      }
      if (settings.progress) settings.progress(sum.seeds);
    }
  };
  std::vector<std::thread> others;
  for (unsigned i = 1; i < settings.jobs; ++i)
    others.emplace_back(work);
  work();
  for (auto& each : others)
    each.join();
  return sum;
}

} // namespace tallymesh::faults
