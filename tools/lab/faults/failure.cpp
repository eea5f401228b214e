#include "tools/lab/faults/failure.hpp"

#include "tools/lab/faults/director.hpp"
#include "tools/lab/faults/language/parser.hpp"
#include "tools/lab/faults/reduction.hpp"

#include <deque>
#include <fstream>

namespace tallymesh::faults {

namespace {

/// A shorter script uses the random numbers of a seed differently, so more seeds are tried.
constexpr std::uint64_t seeds_tried = 12;
constexpr std::size_t trace_lines_kept = 20'000;

/// Findings that belong to no check can only be told apart by their rule.
bool same_check(const simulated_outcome& a, const simulated_outcome& b) {
  const auto &first = a.findings.front(), &second = b.findings.front();
  return first.violated == second.violated && (first.violated || first.rule == second.rule);
}

std::optional<simulated_outcome> failing_run(const script& script,
                                             const simulated_outcome& like, bool check_order) {
  for (std::uint64_t i = 0; i < seeds_tried; ++i) {
    auto one = run_simulated(script, simulated_options{like.seed + i, check_order, {}});
    if (!one.passed() && same_check(one, like)) return one;
  }
  return std::nullopt;
}

/// True for the lines of a trace that belong into the timeline.
bool is_important(std::string_view line) {
  for (const auto word : {" -- ", " starts", " crashes", " cannot store", " delivers ",
                          " halts", " observes ", " link down ", " link up ", "VIOLATION"})
    if (line.find(word) != line.npos) return true;
  return false;
}

result<void> write_file(const std::filesystem::path& file, const std::string& text) {
  std::ofstream out(file, std::ios::binary | std::ios::trunc);
  out << text;
  out.close();
  if (!out) return make_error(errc::storage, file.string() + ": cannot be written");
  return {};
}

std::string verdict_text(const script& script, const simulated_outcome& outcome) {
  std::string text = script.name + "\nseed " + std::to_string(outcome.seed) + '\n';
  for (const auto& each : outcome.findings)
    text += to_string(each) + '\n';
  return text;
}

} // namespace

failure_report reduce_failure(const script& original, const simulated_outcome& failed,
                              bool check_order) {
  failure_report report{original, failed};
  report.reduced = reduce(original, [&](const script& candidate) {
    // Removing a statement can make the script invalid. For example, the parser refuses
    // `add n5` once `add n6` has been removed.
    if (!parse_script(candidate.text(), candidate.file)) return false;
    auto shown = failing_run(candidate, failed, check_order);
    if (shown) report.shown = std::move(*shown);
    return shown.has_value();
  });
  report.reduced.seed = report.shown.seed;
  return report;
}

result<void> write_failure(const std::filesystem::path& folder, const script& script,
                           const simulated_outcome& failed, const failure_report& found,
                           bool check_order) {
  std::error_code code;
  std::filesystem::create_directories(folder, code);
  if (code) return make_error(errc::storage, folder.string() + ": " + code.message());
  std::string timeline = "Seconds, node, event. Lines with -- are about the whole mesh.\n";
  std::deque<std::string> trace;
  simulated_options again{found.shown.seed, check_order, {}};
  again.trace = [&](std::string_view line) {
    auto readable = count_from_one(line);
    if (is_important(readable)) timeline += readable + '\n';
    trace.push_back(std::move(readable));
    if (trace.size() > trace_lines_kept) trace.pop_front();
  };
  // The failing run was not traced. We repeat it with the same seed, only for its trace.
  run_simulated(found.reduced, again);
  std::string whole_trace;
  for (const auto& each : trace)
    whole_trace += each + '\n';
  const std::pair<const char*, std::string> files[] = {
      {"script.fault", script.text()},
      {"reduced.fault", found.reduced.text()},
      {"verdict.txt", verdict_text(script, failed) + "\nReduced script:\n"
                          + verdict_text(found.reduced, found.shown)
                          + "\nRepeat with: tally faults run reduced.fault\n"},
      {"timeline.txt", timeline},
      {"trace.txt", whole_trace}};
  for (const auto& [name, text] : files)
    if (auto written = write_file(folder / name, text); !written) return written.error();
  return {};
}

} // namespace tallymesh::faults
