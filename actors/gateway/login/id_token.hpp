// Verifies the ID token of an OpenID provider (OpenID Connect Core 1.0, section 3.1.3.7), and
// maps its claims to an account. All input is untrusted. Pure functions; any thread.
#pragma once

#include "configs/login_config.hpp"

#include <boost/json/value.hpp>

namespace tallymesh::gateway::login {

struct expected_claims {
  std::string issuer, audience, nonce;
  std::int64_t now_s = 0;
  std::int64_t min_auth_time_s = 0; ///< the person must have logged in at the provider since
  bool requires_auth_time = true;
};

/// Returns the claims. `key_set`: the provider's JWKS. Errors: unauthenticated, with the reason
/// "id_token_" and one of format, algorithm, signature, issuer, audience, nonce, expiry.
result<boost::json::value> verify_id_token(const std::string& token,
                                           const boost::json::value& key_set,
                                           const expected_claims& expected);

struct mapped_account {
  std::string name;
  bool is_by_pattern = false;
};
/// The first rule that matches decides. The claim `email` counts only if it is verified.
/// Errors: "no_matching_rule".
result<mapped_account> map_claims(const configs::oidc_config& config,
                                  const boost::json::value& claims);
/// Whether a claim is missing that a rule needs, before the first rule that matches.
bool lacks_claims(const configs::oidc_config& config, const boost::json::value& claims);

} // namespace tallymesh::gateway::login
