// Which seeds a test runs (README.md). Any thread.
#pragma once

#include "tests/long_tests.hpp"

#include <string>

namespace tallymesh::sync_drivers {

struct seed_range {
  std::uint64_t first = 1, count = 0;
};

/// `usual`: for long_test_size.
inline seed_range seeds_to_run(std::uint64_t usual) {
  if (const auto* chosen = std::getenv("TALLYMESH_SYNC_SEED")) return {std::stoull(chosen), 1};
  if (const auto* range = std::getenv("TALLYMESH_SYNC_SEEDS")) { // FIRST+COUNT
    std::size_t plus = 0;
    const auto first = std::stoull(range, &plus);
    return {first, std::stoull(range + plus)};
  }
  return {long_test_offset(usual) + 1, long_test_size(usual)};
}

} // namespace tallymesh::sync_drivers
