// Sessions of browsers, and the ways to start one. A session is a random secret that stands for
// an account. If a token has started it, it ends when the token does. Sessions are kept in
// memory only. Any thread.
//
// Nothing tells a session when its account changes on the chain. Instead it keeps a
// `login_basis`, which is compared with the account at each use. The basis counts how often the
// account was disabled. With only a flag, a stolen session would work again as soon as an
// administrator had disabled the account and enabled it again.
#pragma once

#include "actors/gateway/http/failure_limiter.hpp"
#include "actors/gateway/login/passwords.hpp"
#include "actors/gateway/login/provider.hpp"
#include "actors/gateway/scheduling/fair_quota.hpp"
#include "contracts/access/principal.hpp"
#include "messages/base/digest.hpp"

#include <chrono>
#include <map>
#include <mutex>
#include <optional>

namespace tallymesh::gateway::console {

/// 32 random bytes in base64url.
std::string new_secret();

/// What was true of an account when it logged in.
struct login_basis {
  enum class rank : std::uint8_t { user, auditor, administrator };

  std::uint32_t times_disabled = 0;
  rank highest = rank::administrator; ///< for which this way to log in is good enough
  block_height moved_height = 0;
  bool is_hosted = false;

  static login_basis of(const contracts::principal& account,
                        rank highest = rank::administrator) {
    return {account.times_disabled, highest, account.moved_height, account.is_hosted()};
  }
  static rank rank_of(const contracts::principal& account);
  /// Whether a login that is good enough for `limit` is good enough for this account.
  static bool is_within(const contracts::principal& account, rank limit) {
    const auto needed = rank_of(account);
    return needed == limit || needed == rank::user || limit == rank::administrator;
  }
  /// False if the account was disabled since, or has got a rank for which this login is not
  /// good enough, or if its party has moved.
  bool holds_for(const contracts::principal& account) const {
    return account.barred.empty() && account.times_disabled == times_disabled
           && account.moved_height == moved_height && is_within(account, highest);
  }
};

class secrets {
public:
  using clock = std::chrono::steady_clock;
  static constexpr std::size_t max_secrets = 10'000, max_per_account = 32, max_per_party = 256;
  struct entry {
    std::string account;
    std::string token; ///< empty after a login by password or provider
    login_basis basis;
    clock::time_point created, used;
  };

  /// A secret ends when it was not used for `idle`, and at the latest after `max_length`.
  secrets(clock::duration idle, clock::duration max_length)
      : idle_(idle), max_length_(max_length) {}

  /// A new secret; none if there are `max_secrets`. If the account has
  /// `max_per_account`, the one that was not used for the longest time ends. A hosted party
  /// has at most `max_per_party` in the same way, and leaves half of `max_secrets` to others.
  std::optional<std::string> add(const std::string& account, std::string token,
                                 login_basis basis, clock::time_point now = clock::now());
  /// None if the secret is unknown or has ended. It does not count as a use, because an open
  /// page sends requests by itself.
  std::optional<entry> find(std::string_view secret, clock::time_point now = clock::now());
  /// Starts the idle time again, unless the secret has ended.
  void use(std::string_view secret, clock::time_point now = clock::now());
  /// Ends the secret, and returns it if it was valid.
  std::optional<entry> take(std::string_view secret, clock::time_point now = clock::now());
  void end_all(const std::string& account);

private:
  bool has_ended(const entry& session, clock::time_point now) const;

  const clock::duration idle_, max_length_;
  std::mutex mutex_;
  std::map<digest, entry> all_; ///< by digest, so the time of a search reveals no secret
};

inline error login_too_old() {
  return {errc::forbidden, "this needs a login of the last 10 minutes; log in again",
          "login_too_old"};
}

struct sessions {
  static constexpr std::chrono::seconds link_lifetime{3600};
  /// For this long after its login, a session can anonymise rows, and the session of an
  /// administrator can invite accounts and reset their logins.
  static constexpr std::chrono::minutes recent_login{10};
  static constexpr std::size_t max_waiting_logins = 64, max_login_bytes = 8192;

  explicit sessions(configs::login_config chosen = {}, login::password_settings stored = {})
      : config(std::move(chosen)), passwords(std::move(stored)) {}

  /// `token`: with the prefix.
  bool is_recent(std::string_view token) {
    const auto session = cookies.find(token.substr(prefix.size()));
    return session && secrets::clock::now() - session->created <= recent_login;
  }

  const configs::login_config config;
  secrets cookies{config.idle, config.lifetime};
  secrets links{link_lifetime, link_lifetime};
  /// Marks a cookie that is passed on like a token. Clients do not know it, so they cannot send
  /// a cookie as a token.
  const std::string prefix = new_secret();

  login::password_store passwords;
  login::oidc_provider provider{config};
  fair_quota waiting_logins{max_waiting_logins}; ///< by address
  std::mutex failures_mutex;
  failure_limiter failures;
};

} // namespace tallymesh::gateway::console
