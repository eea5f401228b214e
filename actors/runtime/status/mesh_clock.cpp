#include "actors/runtime/status/mesh_clock.hpp"

#include <algorithm>
#include <vector>

namespace tallymesh::node {

std::int64_t mesh_clock::behind_ms() const {
  std::vector<std::int64_t> sorted;
  for (const auto& [peer, ahead_ms] : ahead_ms_)
    sorted.push_back(ahead_ms);
  if (sorted.size() <= faulty_) return 0;
  std::sort(sorted.begin(), sorted.end());
  // f + 1 peers are at least `lower_bound` ahead of us, and f + 1 at most `upper_bound`. Each
  // group has an honest one.
  if (const auto lower_bound = sorted[sorted.size() - 1 - faulty_]; lower_bound > tolerance_ms)
    return lower_bound;
  if (const auto upper_bound = sorted[faulty_]; upper_bound < -tolerance_ms) return upper_bound;
  return 0;
}

static std::string in_words(std::int64_t ms) {
  struct unit {
    std::int64_t ms;
    const char* name;
  };
  constexpr unit units[] = {
      {86'400'000, " days"}, {3'600'000, " h"}, {60'000, " min"}, {1000, " s"}};
  for (const auto& each : units)
    // We take the largest unit that fits at least twice, so that 90 s is not rounded to "2
    // min".
    if (ms >= 2 * each.ms) return std::to_string((ms + each.ms / 2) / each.ms) + each.name;
  return std::to_string(ms) + " ms";
}

std::string mesh_clock::problem() const {
  const auto behind = behind_ms();
  if (behind == 0) return {};
  return "this node's clock is " + in_words(behind > 0 ? behind : -behind)
         + (behind > 0 ? " behind" : " ahead of") + " the mesh's";
}

} // namespace tallymesh::node
