// Logins of people, and the credentials that a node accepts. Value types; any thread. Comments
// with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

struct password_login {
  std::string account, password;
  std::string code; ///< Six digits (TOTP)
};
BOOST_DESCRIBE_STRUCT(password_login, (), (account, password, code))

struct invitation_secret {
  std::string secret; ///< The end of the link
};
BOOST_DESCRIBE_STRUCT(invitation_secret, (), (secret))

struct authenticator_key {
  std::string account;
  std::string key;                  ///< For TOTP, in base32
  std::vector<std::string> qr_code; ///< Its rows; 1 is dark, 0 is light
};
BOOST_DESCRIBE_STRUCT(authenticator_key, (), (account, key, qr_code))

struct enrolment : invitation_secret {
  std::string password;
  std::string code; ///< Six digits (TOTP)
};
BOOST_DESCRIBE_STRUCT(enrolment, (invitation_secret), (password, code))

struct oidc_redirect {
  std::string url;    ///< The login page of the provider
  std::string ticket; ///< The browser keeps it secret until it returns
};
BOOST_DESCRIBE_STRUCT(oidc_redirect, (), (url, ticket))

/// The ticket, and the query with which the browser has returned from the provider.
struct oidc_return {
  std::string ticket, state;
  std::optional<std::string> code, error;
};
BOOST_DESCRIBE_STRUCT(oidc_return, (), (ticket, state, code, error))

struct credential {
  std::string account; ///< name@party
  std::string kind;    ///< token, certificate, password or invitation
  /// For a token or a certificate: when the node first saw it
  std::int64_t created_ms = 0;
  std::optional<std::int64_t> last_used_ms, expires_ms, locked_until_ms;
  std::optional<std::string> invited_by;
  bool stale = false; ///< A token or certificate that was not used for 90 days
};
BOOST_DESCRIBE_STRUCT(credential, (),
                      (account, kind, created_ms, last_used_ms, expires_ms, locked_until_ms,
                       invited_by, stale))

using credential_list = std::vector<credential>;

} // namespace tallymesh::api
