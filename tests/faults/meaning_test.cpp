// Tests for finding the nodes and lines that an act means.
#define BOOST_TEST_MODULE faults_meaning
#include "tools/lab/faults/meaning.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh::faults;
using namespace std::chrono_literals;

namespace {

using nodes = node_numbers;
using scope = node_selector::scope;

/// Five nodes: the second is down, the third is stopped, the fourth is the leader.
struct small_mesh {
  mesh_state mesh{5, [](auto node) { return node != 1; }, [](auto node) { return node == 2; },
                  [] { return std::optional<std::uint16_t>(3); }};
  tallymesh::simulation::random_source chance{7};

  nodes meant(scope kind, std::uint16_t number = 0) {
    return resolve({{kind, number}}, mesh, chance);
  }
};

act cut_of(verb verb) {
  act x;
  x.kind = verb;
  return x;
}

} // namespace

BOOST_FIXTURE_TEST_CASE(a_set_is_resolved_when_the_act_happens, small_mesh) {
  BOOST_TEST((meant(scope::node, 4) == nodes{4}));
  BOOST_TEST((meant(scope::all) == nodes{0, 1, 2, 3, 4}));
  BOOST_TEST((meant(scope::killed) == nodes{1}));
  BOOST_TEST((meant(scope::stopped) == nodes{2}));
  BOOST_TEST((meant(scope::leader) == nodes{3}));
  BOOST_TEST((resolve({{scope::leader, 0}, {scope::node, 0}, {scope::node, 3}}, mesh, chance)
              == nodes{0, 3}));
}

BOOST_FIXTURE_TEST_CASE(random_selects_only_running_nodes, small_mesh) {
  for (int i = 0; i < 20; ++i)
    for (const auto each : meant(scope::random, 2))
      BOOST_TEST((each != 1 && each != 2));
  BOOST_TEST((meant(scope::random, 9) == nodes{0, 3, 4}));
}

BOOST_AUTO_TEST_CASE(lines_are_cut_only_between_the_sides) {
  BOOST_TEST((interrupted_lines(cut_of(verb::partition), {{0, 1}, {2}}, 3)
              == std::vector<line_direction>{{0, 2}, {2, 0}, {1, 2}, {2, 1}}));
  BOOST_TEST((interrupted_lines(cut_of(verb::one_way), {{0}, {0, 2}}, 3)
              == std::vector<line_direction>{{0, 2}}));
  BOOST_TEST((interrupted_lines(cut_of(verb::cut), {{1}}, 3)
              == std::vector<line_direction>{{1, 0}, {0, 1}, {1, 2}, {2, 1}}));
}

BOOST_AUTO_TEST_CASE(a_temporary_line_quality_is_restored) {
  line_qualities lines;
  const line_quality slow{1s, 2s}, lost{0s, 0s, 500'000};
  const nodes all{0, 1, 2};
  BOOST_TEST(lines.add(all, all, slow).lines.size() == 6u);
  const auto temporary = lines.add({0, 1}, {0, 1}, lost);
  BOOST_TEST(temporary.lines.size() == 2u);
  BOOST_TEST(lines.of({1, 0}).value().lost_ppm == lost.lost_ppm);
  BOOST_TEST(lines.of({0, 2}).value().lost_ppm == 0u);
  lines.remove(temporary);
  for (const auto& each : temporary.lines) {
    BOOST_TEST((lines.of(each).value().min_delay == slow.min_delay));
    BOOST_TEST(lines.of(each).value().lost_ppm == 0u);
  }
}

BOOST_AUTO_TEST_CASE(overlapping_line_qualities_end_each_at_its_own_time) {
  line_qualities lines;
  const line_quality slow{1s, 2s}, lost{0s, 0s, 500'000};
  const nodes ends{0, 1};
  const auto first = lines.add(ends, ends, lost);
  const auto second = lines.add(ends, ends, slow);
  lines.remove(first);
  BOOST_TEST((lines.of({0, 1}).value().min_delay == slow.min_delay));
  lines.remove(second);
  BOOST_TEST(!lines.of({0, 1}).has_value());
}
