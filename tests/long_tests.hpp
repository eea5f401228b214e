// The size of long tests. `tools/test --full` runs them in full; see CONTRIBUTING.md. Any
// thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>

namespace tallymesh {

/// How many of `full` seeds or rounds to run.
inline std::uint64_t long_test_size(std::uint64_t full) {
#ifdef TALLYMESH_SANITIZED
  constexpr std::uint64_t divisor = 50;
#elif !defined(NDEBUG)
  constexpr std::uint64_t divisor = 20; // little is optimised
#else
  constexpr std::uint64_t divisor = 4;
#endif
  if (std::getenv("TALLYMESH_FULL_TESTS") != nullptr) return full;
  return std::max<std::uint64_t>(full / divisor, 1);
}

/// How many to skip, so that all of them come round over the turns of `tools/test`.
inline std::uint64_t long_test_offset(std::uint64_t full) {
  const auto* turn = std::getenv("TALLYMESH_TURN");
  const auto size = long_test_size(full);
  const auto turns = (full + size - 1) / size;
  return turn == nullptr ? 0
                         : std::min<std::uint64_t>(
                             std::strtoull(turn, nullptr, 10) % turns * size, full - size);
}

} // namespace tallymesh
