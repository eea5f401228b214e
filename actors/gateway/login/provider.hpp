// The node as a client of an OpenID provider: the authorization code flow with PKCE. It stores
// nothing for a login that has begun. Calls wait for the provider, so only the workers of the
// workload `login` make them.
//
// Anybody can begin a login, so a table of begun logins could be flooded. Instead the browser
// keeps an encrypted ticket, from which we derive state, nonce and code verifier again. This
// also binds the login to that browser. An attacker could send a victim the link with the
// attacker's own code and state, so that the victim works in the wrong account. But the
// victim's tab lacks the ticket that matches this state. README.md has the steps.
//
// The keys of the tickets are random, so a restart of the node ends the logins that have begun.
#pragma once

#include "actors/gateway/backend/cursor.hpp"
#include "configs/login_config.hpp"
#include "messages/api/logins.hpp"

#include <mutex>

namespace tallymesh::gateway::login {

class oidc_provider {
public:
  static constexpr std::int64_t ticket_lifetime_ms = 600'000;

  explicit oidc_provider(const configs::login_config& config)
      : config_(config.oidc), max_age_(std::chrono::ceil<std::chrono::seconds>(config.idle)) {}

  /// Errors: "provider_failed".
  result<api::oidc_redirect> begin(const std::string& redirect_uri, std::int64_t now_ms);
  /// Returns the verified claims. Errors: "wrong_state", "provider_refused", "provider_failed",
  /// and those of verify_id_token.
  result<boost::json::value> finish(const api::oidc_return& returned,
                                    const std::string& redirect_uri, std::int64_t now_ms);

private:
  struct endpoints {
    std::string authorization, token, keys, user_info;
  };

  result<endpoints> discover();
  /// Sends GET, or POST if there is a form.
  result<boost::json::value> fetch(const std::string& url,
                                   const std::string& authorization = {},
                                   const std::string& form = {}) const;
  result<std::string> client_authorization() const;
  result<void> add_user_info(boost::json::value& claims, const std::string& url,
                             const std::string& access_token) const;
  /// State, nonce or code verifier of a login.
  std::string derive(std::string_view purpose, std::string_view ticket) const;

  const configs::oidc_config config_;
  const std::chrono::seconds max_age_;
  const cursor_key ticket_key_ = random_cursor_key(), derivation_key_ = random_cursor_key();
  std::mutex mutex_; // guards the two below; not held while waiting
  endpoints discovered_;
  std::chrono::steady_clock::time_point rediscover_at_;
};

} // namespace tallymesh::gateway::login
