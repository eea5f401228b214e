// The time of day. Any thread.
#pragma once

#include <chrono>
#include <cstdint>

namespace tallymesh::gateway {

/// Milliseconds since 1970.
inline std::int64_t unix_ms() {
  return std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
}

} // namespace tallymesh::gateway
