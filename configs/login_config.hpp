// How people log in to the console: the table [login] of node.toml. configs/README.md describes
// each key. Value types; any thread.
#pragma once

#include "configs/document.hpp"

#include <chrono>

namespace tallymesh::configs {

/// Maps a claim to an account. `value` and `account` both have one `*`, or both have none.
struct claim_rule {
  std::string claim, value, account;

  bool is_pattern() const { return value.find('*') != value.npos; }
  /// The name of the account; none if the rule does not match, or yields no valid name.
  std::optional<std::string> account_for(std::string_view claimed) const;
};

struct oidc_config {
  std::string issuer, client_id;
  std::filesystem::path client_secret_file, ca_file; ///< both optional
  std::string scope = "openid profile email";
  std::vector<claim_rule> rules;
  // Adapt the login to a provider that lacks a claim or an endpoint.
  bool requires_auth_time = true, trusts_email = false, asks_user_info = true;
};

struct login_config {
  std::chrono::milliseconds idle = std::chrono::minutes(30), lifetime = std::chrono::hours(12);
  oidc_config oidc{};
  bool accepts_tokens = true; ///< a token starts a session, without a second factor

  bool uses_oidc() const { return !oidc.issuer.empty(); }
};

login_config read_login(const section& root);

} // namespace tallymesh::configs
