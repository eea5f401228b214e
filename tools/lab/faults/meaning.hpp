// Finds the nodes and lines that an act means when it happens. Used by the simulator and for
// real processes. Pure, except for the random numbers.
#pragma once

#include "tools/lab/faults/language/script.hpp"
#include "tools/lab/simulator/random.hpp"

#include <functional>
#include <map>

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

/// No value: the normal quality.
using line_qualities = std::map<line_direction, std::optional<line_quality>>;
/// Sets the lines between two sets of nodes in both directions and returns the old qualities.
line_qualities set_lines(line_qualities& all, const node_numbers& some,
                         const node_numbers& others, const line_quality& quality);
void restore_lines(line_qualities& all, const line_qualities& before);

/// The bit of simulation::strategy for this habit.
std::uint32_t strategy_of(byzantine_habit habit);

} // namespace tallymesh::faults
