#include "tools/lab/faults/reduction.hpp"

#include <algorithm>

namespace tallymesh::faults {

namespace {

bool is_removable(const statement& statement) { return !statement.is_assertion(); }

/// Removes `count` removable statements, starting with number `first`.
script without(const script& original, std::size_t first, std::size_t count) {
  auto reduced = original;
  reduced.statements.clear();
  std::size_t index = 0;
  for (const auto& each : original.statements) {
    if (is_removable(each)) {
      const bool is_removed = index >= first && index - first < count;
      ++index;
      if (is_removed) continue;
    }
    reduced.statements.push_back(each);
  }
  return reduced;
}

std::size_t count_removable(const script& script) {
  return static_cast<std::size_t>(
      std::count_if(script.statements.begin(), script.statements.end(), is_removable));
}

/// A `live` check fails if there are no operations, however healthy the mesh is. So a script
/// keeps its loads as long as it has such a check.
bool starves_live_check(const script& original, const script& candidate) {
  const auto loads = [](const script& counted) {
    return std::ranges::count(counted.statements, statement::kind::load, &statement::type);
  };
  const auto is_live_check = [](const statement& each) {
    return (each.type == statement::kind::at || each.type == statement::kind::every)
           && each.does.kind == verb::live;
  };
  return loads(candidate) < loads(original)
         && std::ranges::any_of(candidate.statements, is_live_check);
}

} // namespace

script reduce(script failing, const std::function<bool(const script&)>& fails,
              std::size_t max_runs) {
  std::size_t runs = 0;
  auto size = std::max<std::size_t>(count_removable(failing) / 2, 1);
  for (;;) {
    bool shorter = false;
    for (std::size_t first = 0; first < count_removable(failing);) {
      if (runs == max_runs) return failing;
      ++runs;
      auto candidate = without(failing, first, size);
      if (!starves_live_check(failing, candidate) && fails(candidate)) {
        // The next statements have moved up to `first`, so it stays.
        failing = std::move(candidate);
        shorter = true;
      } else {
        first += size;
      }
    }
    // Repeat single removals until nothing changes: a statement may become unnecessary when a
    // later one is removed.
    if (size == 1 && !shorter) return failing;
    size = std::max<std::size_t>(size / 2, 1);
  }
}

} // namespace tallymesh::faults
