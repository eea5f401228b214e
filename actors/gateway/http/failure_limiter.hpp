// Limits failures for each address. The dispatcher counts requests without a valid token. That
// only saves work, because tokens are too long to be guessed, so a valid bearer token is never
// refused. The console counts failed logins, and then refuses all logins from that address for
// a moment. One thread.
#pragma once

#include "messages/base/token_bucket.hpp"

#include <chrono>
#include <string>
#include <unordered_map>

namespace tallymesh::gateway {

/// Each address may fail `burst` times at once, and then once a second.
class failure_limiter {
public:
  using time_point = std::chrono::steady_clock::time_point;
  static constexpr unsigned burst = 20;
  static constexpr std::size_t max_addresses = 4096;

  /// Counts a failure. False if there were too many.
  bool allow(const std::string& address, time_point now) {
    const auto now_us = microseconds(now);
    if (buckets_.size() >= max_addresses && !buckets_.contains(address)) {
      std::erase_if(buckets_, [&](auto each) { return each.second.is_full(now_us); });
      if (buckets_.size() >= max_addresses) buckets_.clear(); // memory must stay bounded
    }
    return buckets_.try_emplace(address, burst, 1).first->second.take(1, now_us);
  }

  /// True if the next failure would be one too many.
  bool is_exhausted(const std::string& address, time_point now) {
    const auto found = buckets_.find(address);
    return found != buckets_.end() && found->second.wait_us(microseconds(now)) > 0;
  }

private:
  static std::int64_t microseconds(time_point now) {
    return std::chrono::duration_cast<std::chrono::microseconds>(now.time_since_epoch())
        .count();
  }

  std::unordered_map<std::string, token_bucket> buckets_;
};

} // namespace tallymesh::gateway
