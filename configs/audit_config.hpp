// The table [audit] of node.toml. README.md describes each key. A value type; any thread.
#pragma once

#include <chrono>
#include <filesystem>

namespace tallymesh::configs {

struct audit_config {
  std::int64_t keep_days = 180;
  std::chrono::milliseconds anchor_interval{600'000};
  std::int64_t account_bytes_per_day = std::int64_t{1} << 30;
  std::filesystem::path syslog{}; ///< the socket of the daemon; empty: none
};

} // namespace tallymesh::configs
