// When the gateway's TLS certificate and tokens expire. The gateway provides this for its
// metrics, the log and the introspector. Any thread.
#pragma once

#include "messages/base/clock.hpp"

#include <chrono>
#include <functional>
#include <string>
#include <vector>

namespace tallymesh::node {

struct expiry {
  std::string account;           ///< of a token; empty for the TLS certificate
  std::chrono::sys_seconds last; ///< the last second in which it is valid

  std::chrono::sys_days last_day() const { return std::chrono::floor<std::chrono::days>(last); }
  std::chrono::seconds left() const {
    return last - std::chrono::floor<std::chrono::seconds>(wall_clock());
  }
  bool has_passed() const { return left().count() < 0; }
  bool needs_warning() const { return left() < std::chrono::days(30); }
};

/// The certificate, then the tokens that are still valid, earliest first.
using expiry_source = std::function<std::vector<expiry>()>;

} // namespace tallymesh::node
