// Finds the nodes and lines that an act means when it happens. Used by the simulator and for
// real processes. Pure, except for the random numbers.
#pragma once

#include "tools/lab/faults/language/script.hpp"
#include "tools/lab/simulator/random.hpp"

#include <functional>
#include <map>
#include <set>

namespace tallymesh::faults {

using node_numbers = std::vector<std::uint16_t>;
using line_direction = std::pair<std::uint16_t, std::uint16_t>; ///< from, to

/// What is needed to find nodes that are not given by number.
struct mesh_state {
  std::uint16_t size = 0;
  std::function<bool(std::uint16_t)> runs, is_stopped;
  std::function<std::optional<std::uint16_t>()> leader;
};
node_numbers resolve(const node_set& selectors, const mesh_state& mesh,
                     simulation::random_source& chance);

/// The lines that a `partition`, `one_way` or `cut` interrupts between its sides. A single side
/// is cut off from all other nodes.
std::vector<line_direction>
interrupted_lines(const act& action, std::vector<node_numbers> sides, std::uint16_t mesh_size);

/// The `link` acts that are in force. If several cover a line, the newest gives its quality.
class line_qualities {
public:
  struct setting {
    std::uint64_t number = 0;
    std::set<line_direction> lines;
    line_quality quality;
  };

  /// Sets the lines between two sets of nodes in both directions.
  setting add(const node_numbers& some, const node_numbers& others,
              const line_quality& quality);
  void remove(const setting& ended);
  /// No value: the normal quality.
  std::optional<line_quality> of(const line_direction& direction) const;

private:
  std::map<std::uint64_t, setting> active_; ///< by number
  std::uint64_t next_number_ = 0;
};

/// The bit of simulation::strategy for this habit.
std::uint32_t strategy_of(byzantine_habit habit);

} // namespace tallymesh::faults
