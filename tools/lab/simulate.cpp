// `tally simulate`: runs the protocol in a simulated network with random faults.
#include "tools/common/cli.hpp"
#include "tools/lab/commands.hpp"
#include "tools/lab/simulator/simulation.hpp"

#include <iostream>
#include <thread>

namespace tallymesh::tally {

namespace {

struct simulate_options {
  std::uint64_t nodes = 4, seeds = 1000, first_seed = 1, jobs = 0;
  std::string strategies = "all";
  bool trace = false;
};

std::optional<simulation::options> options_of(const simulate_options& parameters) {
  simulation::options options;
  options.nodes = static_cast<std::uint16_t>(parameters.nodes);
  options.seed = parameters.first_seed;
  const auto named = simulation::strategy::named(parameters.strategies);
  if (!named) return std::nullopt;
  options.strategies = *named;
  return options;
}

void print_violation(const simulation::outcome& outcome) {
  for (const auto& each : outcome.violations)
    std::cerr << "seed " << outcome.seed << ", at " << static_cast<double>(each.at_ms) / 1000
              << " s, " << (each.node < 0 ? "mesh" : "n" + std::to_string(each.node)) << ": ["
              << each.rule << "] " << each.text << '\n';
}

exit_code summarise(const invocation& args, const simulate_options& parameters,
                    const simulation::campaign_outcome& all) {
  const auto hours = static_cast<double>(all.virtual_ms) / 3'600'000;
  const auto first =
      all.first_failure ? std::to_string(all.first_failure->seed) : std::string("none");
  char hours_text[32];
  std::snprintf(hours_text, sizeof hours_text, "%.1f", hours);
  if (args.json())
    std::cout << "{\"nodes\":" << parameters.nodes << ",\"seeds\":" << all.seeds
              << ",\"simulated_hours\":" << hours_text << ",\"faults\":" << all.faults
              << ",\"violations\":" << all.violations
              << ",\"first_failing_seed\":" << (all.first_failure ? first : "null") << "}\n";
  else
    std::cout << "nodes " << parameters.nodes << "  seeds " << grouped(all.seeds)
              << "  simulated hours " << hours_text << "  injected faults "
              << grouped(all.faults) << "  violations " << all.violations
              << "  first failing seed " << first << '\n';
  return all.violations == 0 ? exit_code::ok : exit_code::differs;
}

exit_code simulate_one(const invocation& args, const simulate_options& parameters,
                       simulation::options options) {
  options.trace = [](std::string_view line) { std::cout << line << '\n'; };
  const auto one = simulation::run(options);
  simulation::campaign_outcome all;
  simulation::add(all, one);
  return summarise(args, parameters, all);
}

exit_code simulate_many(const invocation& args, const simulate_options& parameters,
                        simulation::options base) {
  progress shown("simulating", parameters.seeds);
  simulation::campaign campaign;
  campaign.base = std::move(base);
  campaign.first_seed = parameters.first_seed;
  campaign.seeds = parameters.seeds;
  campaign.jobs = parameters.jobs > 0 ? static_cast<unsigned>(parameters.jobs)
                                      : std::max(1u, std::thread::hardware_concurrency());
  campaign.progress = [&](std::uint64_t done) { shown.update(done); };
  const auto all = simulation::run(campaign);
  shown.finish();
  // With epochs, we also print how often each fault and situation occurred. That shows whether
  // the seeds reach the rare cases of a handover.
  if ((campaign.base.strategies & simulation::strategy::epochs) && !args.json()) {
    for (std::size_t i = 0; i < simulation::fault_count; ++i)
      std::cout << to_string(static_cast<simulation::fault>(i)) << ' '
                << grouped(all.by_fault[i]) << '\n';
    for (std::size_t i = 0; i < simulation::situation_count; ++i)
      std::cout << to_string(static_cast<simulation::situation>(i)) << ' '
                << grouped(all.situations[i]) << '\n';
  }
  if (all.first_failure) {
    print_violation(*all.first_failure);
    std::cerr << "repeat with: tally simulate --nodes " << parameters.nodes << " --from "
              << all.first_failure->seed
              << (parameters.strategies == "all" ? ""
                                                 : " --strategies " + parameters.strategies)
              << " --trace\n";
  }
  return summarise(args, parameters, all);
}

} // namespace

void add_simulate(command& program) {
  auto& simulate = program.add("simulate",
                               "Run the protocol in a simulated network with faults and "
                               "malicious nodes.\nChecks all guarantees after every event.",
                               {"tally simulate --nodes 4 --seeds 1000",
                                "tally simulate --nodes 7 --seeds 1 --from 42 --trace",
                                "tally simulate --strategies all+forge+overreach+flood"});
  const auto parameters = std::make_shared<simulate_options>();
  simulate.option("--nodes", parameters->nodes, "Number of nodes", 1, 100);
  simulate.option("--seeds", parameters->seeds, "Number of seeds", 1, 1'000'000'000);
  simulate.option("--from", parameters->first_seed, "First seed", 0, UINT64_MAX / 2);
  simulate.option("--jobs", parameters->jobs, "Threads; 0 for one per core", 0, 1024);
  simulate.option(
      "--strategies", parameters->strategies,
      "Behaviour of malicious nodes, joined by +: all, or some of twins, rogue, selective, "
      "equivocate, fork_lane, withhold, lie, garbage, replay, hoard, mute, amnesia. Not in "
      "`all`: forge, overreach, flood, accuse, quotas (backlogs and budgets), treason (f + 1 "
      "nodes), epochs (the voters change), recovery (operators end the first epoch), reads, "
      "observers");
  simulate.flag("--trace", parameters->trace, "Run one seed and print each event");
  simulate.on_run([parameters](const invocation& args) {
    const auto options = options_of(*parameters);
    if (!options) {
      std::cerr << "tally: error: --strategies " << parameters->strategies
                << ": unknown name; see `tally simulate --help`\n";
      return exit_code::usage;
    }
    return parameters->trace ? simulate_one(args, *parameters, *options)
                             : simulate_many(args, *parameters, *options);
  });
}

} // namespace tallymesh::tally
