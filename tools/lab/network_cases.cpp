#include "tools/lab/network_cases.hpp"

#include "tools/cli/output.hpp"
#include "tools/lab/chart.hpp"

#include <algorithm>
#include <iomanip>
#include <set>
#include <sstream>
#include <stdexcept>

namespace tallymesh::tally {

namespace {

constexpr std::uint64_t far_voter_delay_ms = 300, lossy_voter_ppm = 300'000;

std::vector<network_case> all_network_cases() {
  using enum network_load;
  using enum network_fault;
  constexpr bool delayed = true, undelayed = false;
  return {{"one", one_client, none, delayed},
          {"steady", steady, none, delayed},
          {"dead", steady, dead_voter, delayed, "steady", "p50_ms"},
          {"far", steady, far_voter, delayed, "dead", "p50_ms"},
          {"lossy", one_client, lossy_voter, delayed, "one", "p90_ms"},
          {"local", one_client, none, undelayed},
          {"cut", one_client, cut_link, undelayed, "local", "operations_per_s"},
          {"two-cuts", one_client, two_cut_links, delayed, "one", "p50_ms"},
          {"import-local", import_rows, none, undelayed},
          {"import", import_rows, none, delayed, "import-local", "operations_per_s"}};
}

void print_network_line(std::ostream& out, const std::vector<std::string>& cells) {
  constexpr int widths[] = {-12, 5, 12, 7, 7, 7, 7, -32, 0}; // negative: aligned left
  for (std::size_t i = 0; i < cells.size(); ++i)
    out << (i > 0 ? "  " : "") << (widths[i] < 0 ? std::left : std::right)
        << std::setw(std::abs(widths[i])) << cells[i];
  out << std::endl;
}

} // namespace

faults::line_quality delayed_line(std::uint64_t delay_ms) {
  const std::chrono::milliseconds delay(delay_ms);
  return {delay, delay};
}

bool network_case::has_faulty_voter() const {
  using enum network_fault;
  return fault == dead_voter || fault == far_voter || fault == lossy_voter;
}

faults::line_quality network_case::healthy_line(std::uint64_t delay_ms) const {
  return delayed_line(has_delay ? delay_ms : 0);
}

std::optional<faults::line_quality> network_case::line_between(std::size_t from, std::size_t to,
                                                               std::size_t nodes,
                                                               std::uint64_t delay_ms) const {
  using enum network_fault;
  const auto last = nodes - 1, higher = std::max(from, to);
  std::size_t cut_links = 0; // the first is between nodes 0 and 1, the second between 2 and 3
  if (fault == cut_link) cut_links = 1;
  if (fault == two_cut_links) cut_links = 2;
  // The division maps the nodes 0 and 1 to the pair 0, and 2 and 3 to the pair 1.
  if (from / 2 == to / 2 && from / 2 < cut_links) return std::nullopt;
  if (fault == dead_voter && higher == last) return std::nullopt;
  if (fault == far_voter && higher == last) return delayed_line(far_voter_delay_ms);
  auto quality = healthy_line(delay_ms);
  if (fault == lossy_voter && from == last) quality.lost_ppm = lossy_voter_ppm;
  return quality;
}

std::vector<network_case> network_cases(const std::string& names_with_commas) {
  auto cases = all_network_cases();
  std::vector<std::string> known;
  for (const auto& each : cases)
    known.push_back(each.name);
  std::set<std::string> names;
  std::istringstream list(names_with_commas);
  for (std::string name; std::getline(list, name, ','); names.insert(name))
    if (std::ranges::count(known, name) == 0)
      throw std::runtime_error("--cases " + name + ": expected some of " + cli::joined(known));
  if (!names.empty())
    std::erase_if(cases, [&](const network_case& each) { return !names.contains(each.name); });
  return cases;
}

network_table::network_table(std::ostream& out) : out_(out) {
  print_network_line(out_, {"case", "nodes", "operations/s", "p50, ms", "p90, ms", "p99, ms",
                            "ratio", "compared with", "system"});
}

void network_table::add(const network_case& conditions, std::size_t nodes,
                        const std::string& system, std::map<std::string, double>& measured) {
  const auto baseline = results_.find({conditions.baseline, nodes, system});
  const bool has_ratio = baseline != results_.end();
  const auto& figure = conditions.compared_figure;
  if (has_ratio) measured["ratio"] = measured.at(figure) / baseline->second.at(figure);
  results_[{conditions.name, nodes, system}] = measured;
  std::vector<std::string> cells{conditions.name, std::to_string(nodes)};
  for (const auto* name : {"operations_per_s", "p50_ms", "p90_ms", "p99_ms", "ratio"})
    cells.push_back(measured.contains(name) ? rounded(measured.at(name)) : "-");
  cells.push_back(has_ratio ? figure + " of " + conditions.baseline : "-");
  cells.push_back(system);
  print_network_line(out_, cells);
}

} // namespace tallymesh::tally
