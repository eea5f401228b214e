// The cases of `tally bench network` and `tally simulate scaling network`, and their table of
// results. Both commands use these definitions, so their results can be compared line by line.
// Main thread.
#pragma once

#include "tools/lab/faults/language/script.hpp"

#include <iosfwd>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

namespace tallymesh::tally {

/// One client and an import use the first node. A steady load uses all healthy nodes.
enum class network_load { one_client, steady, import_rows };
/// The faulty voter is the last node. Cut links are those between nodes 0 and 1, and 2 and 3.
enum class network_fault { none, dead_voter, far_voter, lossy_voter, cut_link, two_cut_links };

struct network_case {
  static constexpr double steady_per_s = 100;
  /// How long the load runs with the fault before the measurement.
  static constexpr double settle_s = 1;
  static constexpr std::uint64_t default_delay_ms = 20;

  std::string name;
  network_load load = network_load::one_client;
  network_fault fault = network_fault::none;
  bool has_delay = true;
  std::string baseline, compared_figure; ///< empty: it is compared with no other case

  bool has_faulty_voter() const;
  faults::line_quality healthy_line(std::uint64_t delay_ms) const;
  /// One direction of a line during the fault. Nothing if it is cut.
  std::optional<faults::line_quality> line_between(std::size_t from, std::size_t to,
                                                   std::size_t nodes,
                                                   std::uint64_t delay_ms) const;
};

/// Each baseline comes before the cases that need it. No names: all cases. Throws if a name is
/// unknown.
std::vector<network_case> network_cases(const std::string& names_with_commas);

faults::line_quality delayed_line(std::uint64_t delay_ms);

/// Prints each line as soon as it is added.
class network_table {
public:
  explicit network_table(std::ostream& out);
  /// Adds "ratio" to `measured` if the baseline was added for the same nodes and system.
  void add(const network_case& conditions, std::size_t nodes, const std::string& system,
           std::map<std::string, double>& measured);

private:
  std::ostream& out_;
  std::map<std::tuple<std::string, std::size_t, std::string>, std::map<std::string, double>>
      results_;
};

} // namespace tallymesh::tally
