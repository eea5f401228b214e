// `tally faults`: runs scripts that inject faults and check the result.
#include "tools/common/mesh.hpp"
#include "tools/lab/commands.hpp"
#include "tools/lab/faults/failure.hpp"
#include "tools/lab/faults/language/parser.hpp"
#include "tools/lab/faults/real/real.hpp"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <fstream>
#include <iostream>
#include <thread>

namespace tallymesh::tally {

namespace {

struct faults_options {
  std::vector<std::string> files;
  std::string keep = "fault-failures";
  std::uint64_t seeds = 0, first_seed = 0, jobs = 0, reduce_s = 0;
  bool real = false, verbose = false;
};

result<faults::script> read_script(const std::string& file) {
  std::ifstream in(file, std::ios::binary);
  if (!in) return make_error(errc::not_found, file + ": cannot be read");
  // One byte more than the limit, so that the parser notices a script that is too long.
  std::string text(faults::script_limits::script_bytes + 1, '\0');
  in.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<std::size_t>(in.gcount()));
  return faults::parse_script(text, file);
}

/// Replaces folders by the scripts in them.
result<std::vector<std::string>> script_files(const std::vector<std::string>& paths) {
  std::vector<std::string> found;
  for (const auto& path : paths) {
    std::error_code code;
    if (!std::filesystem::is_directory(path, code)) {
      found.push_back(path);
      continue;
    }
    const auto before = found.size();
    for (const auto& entry : std::filesystem::directory_iterator(path, code))
      if (entry.path().extension() == ".fault") found.push_back(entry.path().string());
    if (found.size() == before)
      return make_error(errc::not_found, path + ": no *.fault file in this folder");
  }
  std::sort(found.begin(), found.end());
  return found;
}

using each_script = std::function<exit_code(const faults::script&)>;

/// Runs all scripts, also after an invalid one, and returns the highest exit code.
exit_code for_each(const faults_options& parameters, const each_script& visit) {
  const auto files = script_files(parameters.files);
  if (!files) return report(files.error());
  auto worst = exit_code::ok;
  for (const auto& file : *files) {
    const auto script = read_script(file);
    worst = std::max(worst, script ? visit(*script) : report(script.error()));
  }
  return worst;
}

std::string verdict_line(const faults::simulated_outcome& outcome) {
  std::string text;
  for (const auto& each : outcome.findings)
    text += (text.empty() ? "" : "; ") + faults::to_string(each);
  return text;
}

void print_summary(const invocation& args, const faults::script& script,
                   const faults::simulated_summary& all, double seconds) {
  char speed[32];
  std::snprintf(speed, sizeof speed, "%.0f",
                static_cast<double>(all.seeds) / std::max(seconds, 1e-3));
  if (args.json()) {
    print_json({{"script", std::filesystem::path(script.file).filename().string()},
                {"seeds", all.seeds},
                {"failed", all.failed},
                {"operations", all.operations},
                {"acknowledged", all.acknowledged},
                {"faults", all.faults},
                {"first_failing_seed",
                 all.first_failure ? json::value(all.first_failure->seed) : json::value()}});
    return;
  }
  std::cout << painted(all.failed ? colour::red : colour::green,
                       all.failed ? "failed" : "passed")
            << "  " << printable(script.name) << ": " << grouped(all.seeds) << " seeds ("
            << speed << "/s), " << grouped(all.faults) << " faults, "
            << grouped(all.acknowledged) << " of " << grouped(all.operations)
            << " operations acknowledged, " << all.failed << " failed\n";
  for (const auto& each : all.not_applied)
    std::cout << "        " << each << '\n';
}

exit_code keep_failure(const faults_options& parameters, const faults::script& script,
                       const faults::simulated_outcome& failed) {
  std::cerr << printable(script.file) << ": seed " << failed.seed << ": "
            << printable(verdict_line(failed)) << "\nreducing the script...\n";
  const auto found = faults::reduce_failure(script, failed, /*check_order=*/true);
  const auto folder = std::filesystem::path(parameters.keep)
                      / (std::filesystem::path(script.file).stem().string() + "-"
                         + std::to_string(failed.seed));
  if (const auto written =
          faults::write_failure(folder, script, failed, found, /*check_order=*/true);
      !written)
    return report(written.error());
  std::cerr << "see " << folder.string() << "/timeline.txt; repeat with: tally faults run "
            << folder.string() << "/reduced.fault\n";
  return exit_code::differs;
}

exit_code run_in_simulation(const invocation& args, const faults_options& parameters,
                            const faults::script& script) {
  if (script.needs_processes()) {
    const auto why =
        script.file
        + ": the simulator has no contracts and no hosted parties; run it with --real";
    // A folder can have scripts of both kinds, so this one is skipped. It is an error only if
    // the user has named this very file.
    if (std::ranges::count(parameters.files, script.file) > 0)
      return report(make_error(errc::unsupported, why));
    std::cerr << "skipped " << printable(why) << '\n';
    return exit_code::ok;
  }
  faults::simulated_campaign campaign;
  campaign.first_seed = parameters.first_seed > 0 ? parameters.first_seed : script.seed;
  campaign.seeds = parameters.seeds > 0 ? parameters.seeds : 1;
  campaign.jobs = parameters.jobs > 0 ? static_cast<unsigned>(parameters.jobs)
                                      : std::max(1u, std::thread::hardware_concurrency());
  progress shown(script.name, campaign.seeds);
  campaign.progress = [&](std::uint64_t done) { shown.update(done); };
  const auto began = std::chrono::steady_clock::now();
  const auto all = faults::run_simulated(script, campaign);
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  shown.finish();
  print_summary(args, script, all, took.count());
  return all.first_failure ? keep_failure(parameters, script, *all.first_failure)
                           : exit_code::ok;
}

// On a signal, stop the run and its processes cleanly.
volatile std::sig_atomic_t interrupted = 0;
void interrupt(int) { interrupted = 1; }

void print_balances(const faults::settlement_copy& settlement) {
  constexpr std::size_t max_shown = 6;
  const auto& balances = settlement.balances;
  std::cout << "        balances after " << grouped(settlement.transfers) << " transfers:";
  for (std::size_t i = 0; i < std::min(balances.size(), max_shown); ++i)
    std::cout << (i ? ", " : " ") << printable(balances[i].party) << ' '
              << balances[i].amount.to_text() << ' ' << printable(balances[i].currency);
  if (balances.size() > max_shown)
    std::cout << ", and " << balances.size() - max_shown << " more";
  std::cout << '\n';
}

void print_real(const invocation& args, const faults::script& script, std::uint64_t seed,
                const faults::real_outcome& done) {
  if (args.json()) {
    print_json({{"script", std::filesystem::path(script.file).filename().string()},
                {"seed", seed},
                {"passed", done.passed()},
                {"operations", done.operations},
                {"acknowledged", done.acknowledged},
                {"blocks", done.blocks},
                {"kills", done.kills},
                {"actors_killed", done.actors_killed},
                {"misdeeds", done.misdeeds},
                {"transfers", done.settlement ? done.settlement->transfers : 0},
                {"slow", done.slow.size()}});
    return;
  }
  std::cout << painted(done.passed() ? colour::green : colour::red,
                       done.passed() ? "passed" : "failed")
            << "  " << printable(script.name)
            << ", on real processes: " << grouped(done.acknowledged) << " of "
            << grouped(done.operations) << " operations acknowledged, " << grouped(done.blocks)
            << " blocks, " << grouped(done.kills) << " kill -9";
  if (done.actors_killed > 0)
    std::cout << ", " << grouped(done.actors_killed) << " actors killed";
  if (done.misdeeds > 0)
    std::cout << ", " << grouped(done.misdeeds) << " actions of malicious nodes";
  std::cout << '\n';
  if (done.settlement && !done.settlement->balances.empty()) print_balances(*done.settlement);
  for (const auto& each : done.not_applied)
    std::cout << "        " << each << '\n';
  for (const auto& each : done.slow)
    std::cout << "        slow: " << each << '\n';
}

/// Prints the parts of a script that only the simulator can run.
exit_code refuse_on_processes(const faults::script& script) {
  const auto why = faults::simulation_only(script);
  for (const auto& each : why)
    std::cerr << printable(each) << '\n';
  return why.empty() ? exit_code::ok : exit_code::failed;
}

exit_code run_on_processes(const invocation& args, const faults_options& parameters,
                           const faults::script& script) {
  if (const auto refused = refuse_on_processes(script); refused != exit_code::ok)
    return refused;
  std::signal(SIGINT, interrupt);
  std::signal(SIGTERM, interrupt);
  const auto first = parameters.first_seed > 0 ? parameters.first_seed : script.seed;
  for (std::uint64_t i = 0; i < std::max<std::uint64_t>(parameters.seeds, 1) && !interrupted;
       ++i) {
    faults::real_options options;
    options.seed = first + i;
    options.keep = parameters.keep;
    options.stop = [] { return interrupted != 0; };
    options.reduce_for = std::chrono::seconds(parameters.reduce_s);
    if (parameters.verbose)
      options.tell = [](const std::string& line) { std::cerr << printable(line) << std::endl; };
    const auto done = faults::run_real(script, options);
    if (!done) return report(done.error());
    print_real(args, script, options.seed, *done);
    if (done->passed()) continue;
    for (const auto& each : done->findings)
      std::cerr << printable(script.file) << ": " << printable(faults::to_string(each)) << '\n';
    std::cerr << "see " << done->folder.string() << "/timeline.txt\n";
    return exit_code::differs;
  }
  return interrupted ? exit_code::failed : exit_code::ok;
}

exit_code print_list(const invocation& args, const faults_options& parameters) {
  std::vector<std::vector<cell>> rows;
  const auto code = for_each(parameters, [&](const faults::script& script) {
    const auto file = std::filesystem::path(script.file).filename().string();
    if (args.json())
      print_json({{"script", file}, {"nodes", script.nodes}, {"seed", script.seed}});
    else
      rows.push_back({cell(file), cell(std::to_string(script.nodes)),
                      cell(faults::duration_text(script.heal)), cell(printable(script.name))});
    return exit_code::ok;
  });
  if (!rows.empty())
    print_table(
        std::cout,
        {{"script"}, {"nodes", /*right=*/true}, {"heals", /*right=*/true}, {"description"}},
        rows);
  return code;
}

} // namespace

void add_faults(command& program) {
  auto& group = program.add("faults", "Check and run fault scripts.",
                            {"tally faults list tests/faults", "tally faults check my.fault",
                             "tally faults run tests/faults --seeds 100"});
  const auto parameters = std::make_shared<faults_options>();

  auto& check = group.add("check", "Check scripts for errors.",
                          {"tally faults check tests/faults/torn_write.fault",
                           "tally faults check --real tests/faults"});
  check.arguments("FILE", parameters->files, "Scripts, or folders with scripts");
  check.flag("--real", parameters->real, "Also check that they can run on real processes");
  check.on_run([parameters](const invocation& args) {
    std::size_t valid_scripts = 0;
    const auto code = for_each(*parameters, [&](const faults::script& script) {
      const auto found = parameters->real ? refuse_on_processes(script) : exit_code::ok;
      valid_scripts += found == exit_code::ok;
      return found;
    });
    if (args.json())
      print_json({{"good", valid_scripts}});
    else
      std::cout << valid_scripts << (valid_scripts == 1 ? " valid script" : " valid scripts")
                << '\n';
    return code;
  });

  auto& list = group.add("list", "List scripts with a short description.",
                         {"tally faults list tests/faults"});
  list.arguments("FILE", parameters->files, "Scripts, or folders with scripts");
  list.on_run([parameters](const invocation& args) { return print_list(args, *parameters); });

  auto& explain = group.add("explain", "Explain what a script does.",
                            {"tally faults explain tests/faults/torn_write.fault"});
  explain.arguments("FILE", parameters->files, "Scripts, or folders with scripts");
  explain.on_run([parameters](const invocation&) {
    return for_each(*parameters, [](const faults::script& script) {
      std::cout << printable(script.file) << ": ";
      // `printable` would replace the line breaks too, so it gets one line at a time.
      std::string line;
      for (const auto each : faults::explain(script))
        if (each == '\n')
          std::cout << printable(std::exchange(line, {})) << '\n';
        else
          line += each;
      return exit_code::ok;
    });
  });

  auto& run = group.add("run",
                        "Run scripts in the simulator, or with --real on tallyd processes.\nA "
                        "failed run leaves a folder with a timeline and a reduced script.",
                        {"tally faults run tests/faults/dead_leader_is_skipped.fault",
                         "tally faults run tests/faults --seeds 1000 --from 1",
                         "tally faults run tests/faults/torn_write.fault --real --verbose"});
  run.arguments("FILE", parameters->files, "Scripts, or folders with scripts");
  run.option("--seeds", parameters->seeds, "Number of seeds; 0 for one", 0, 1'000'000'000);
  run.option("--from", parameters->first_seed, "First seed; 0 for the seed in the script", 0,
             UINT64_MAX / 2);
  run.option("--jobs", parameters->jobs, "Threads; 0 for one per core", 0, 1024);
  run.option("--keep", parameters->keep, "Folder for failed runs");
  run.flag("--real", parameters->real, "Run on real processes");
  run.option("--reduce-for", parameters->reduce_s,
             "With --real: seconds to spend on reducing a failed script", 0, 86'400);
  run.flag("--verbose", parameters->verbose, "With --real: print events as they happen");
  run.on_run([parameters](const invocation& args) {
    return for_each(*parameters, [&](const faults::script& script) {
      if (parameters->real) return run_on_processes(args, *parameters, script);
      return run_in_simulation(args, *parameters, script);
    });
  });
}

} // namespace tallymesh::tally
