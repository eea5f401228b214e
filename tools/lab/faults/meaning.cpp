#include "tools/lab/faults/meaning.hpp"

#include "tools/lab/simulator/simulation.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::faults {

node_numbers resolve(const node_set& selectors, const mesh_state& mesh,
                     simulation::random_source& chance) {
  using kind = node_selector::scope;
  std::set<std::uint16_t> found;
  for (const auto& selector : selectors) {
    node_numbers running;
    for (std::uint16_t i = 0; i < mesh.size; ++i) {
      const bool runs = mesh.runs(i), is_stopped = mesh.is_stopped(i);
      if (selector.kind == kind::all || (selector.kind == kind::killed && !runs)
          || (selector.kind == kind::stopped && is_stopped))
        found.insert(i);
      if (runs && !is_stopped) running.push_back(i);
    }
    if (selector.kind == kind::node) found.insert(selector.number);
    if (selector.kind == kind::leader)
      if (const auto leader = mesh.leader()) found.insert(*leader);
    if (selector.kind == kind::random) {
      chance.shuffle(running);
      running.resize(std::min<std::size_t>(running.size(), selector.number));
      found.insert(running.begin(), running.end());
    }
  }
  return {found.begin(), found.end()};
}

std::vector<line_direction>
interrupted_lines(const act& action, std::vector<node_numbers> sides, std::uint16_t mesh_size) {
  if (action.kind == verb::cut && sides.size() == 1) { // from all others
    sides.emplace_back();
    for (std::uint16_t i = 0; i < mesh_size; ++i)
      if (std::find(sides[0].begin(), sides[0].end(), i) == sides[0].end())
        sides[1].push_back(i);
  }
  std::vector<line_direction> broken;
  for (std::size_t a = 0; a < sides.size(); ++a)
    for (std::size_t b = a + 1; b < sides.size(); ++b)
      for (const auto from : sides[a])
        for (const auto to : sides[b]) {
          if (from == to) continue;
          broken.emplace_back(from, to);
          if (action.kind != verb::one_way) broken.emplace_back(to, from);
        }
  return broken;
}

line_qualities::setting line_qualities::add(const node_numbers& some,
                                            const node_numbers& others,
                                            const line_quality& quality) {
  setting added{next_number_++, {}, quality};
  for (const auto a : some)
    for (const auto b : others)
      if (a != b) {
        added.lines.emplace(a, b);
        added.lines.emplace(b, a);
      }
  active_.emplace(added.number, added);
  return added;
}

void line_qualities::remove(const setting& ended) { active_.erase(ended.number); }

std::optional<line_quality> line_qualities::of(const line_direction& direction) const {
  for (auto each = active_.rbegin(); each != active_.rend(); ++each)
    if (each->second.lines.contains(direction)) return each->second.quality;
  return std::nullopt;
}

std::uint32_t strategy_of(byzantine_habit habit) {
  namespace strategy = simulation::strategy;
  switch (habit) {
  case byzantine_habit::twin:
    return strategy::twins;
  case byzantine_habit::rogue:
    return strategy::rogue;
  case byzantine_habit::liar:
    return strategy::lie;
  case byzantine_habit::withhold:
    return strategy::withhold;
  case byzantine_habit::equivocate:
    return strategy::equivocate;
  case byzantine_habit::fork_lane:
    return strategy::fork_lane;
  case byzantine_habit::babble:
    return strategy::garbage;
  case byzantine_habit::replay:
    return strategy::replay;
  case byzantine_habit::hoard:
    return strategy::hoard;
  case byzantine_habit::mute:
    break;
  }
  return strategy::mute;
}

} // namespace tallymesh::faults
