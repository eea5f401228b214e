// When the gateway's TLS certificate and tokens expire, and which tokens are unused. The
// gateway provides this for its metrics, the log and the introspector. Any thread.
#pragma once

#include "messages/base/clock.hpp"

#include <chrono>
#include <functional>
#include <optional>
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

/// A valid token or client certificate.
struct token_use {
  std::string account; ///< name@node
  bool is_certificate = false;
  std::int64_t first_seen_ms = 0;
  std::optional<std::int64_t> last_used_ms, expires_ms;

  std::chrono::sys_days unused_since() const {
    const std::chrono::milliseconds time(last_used_ms.value_or(first_seen_ms));
    return std::chrono::sys_days(std::chrono::floor<std::chrono::days>(time));
  }
  bool is_stale() const { return wall_clock() - std::chrono::days(90) > unused_since(); }
};
using token_use_source = std::function<std::vector<token_use>()>;

} // namespace tallymesh::node
