// Which seeds a test runs (README.md). Any thread.
#pragma once

#include "tests/long_tests.hpp"

#include <string>

namespace tallymesh::sync_drivers {

struct seed_range {
  std::uint64_t first = 1, count = 0;
};

/// `usual`: for long_test_size. `full`: for `tools/test --full`.
inline seed_range seeds_to_run(std::uint64_t usual, std::uint64_t full) {
  if (const auto* chosen = std::getenv("TALLYMESH_SYNC_SEED")) return {std::stoull(chosen), 1};
  if (std::getenv("TALLYMESH_FULL_TESTS") != nullptr) return {1, full};
  return {long_test_offset(usual) + 1, long_test_size(usual)};
}

} // namespace tallymesh::sync_drivers
