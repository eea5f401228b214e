#include "actors/gateway/login/id_token.hpp"

#include "actors/gateway/backend/cursor.hpp"
#include "messages/base/ascii.hpp"
#include "messages/text/json_fields.hpp"
#include "messages/text/json_out.hpp"

#include <bit>
#include <jwt.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>

namespace tallymesh::gateway::login {

namespace {

constexpr std::size_t max_id_token_bytes = 32 * 1024, max_provider_keys = 64;
constexpr std::int64_t max_clock_skew_s = 60;

template <class T, class Free>
auto owned(T* object, Free release) {
  return std::unique_ptr<T, Free>(object, release);
}

error bad_id_token(const std::string& part, const std::string& problem) {
  return {errc::unauthenticated, "the provider's ID token " + problem, "id_token_" + part};
}

/// Empty if the key is invalid or short.
std::string pem_from(const char* type, int min_bits, std::array<OSSL_PARAM, 3> parameters) {
  const auto context =
      owned(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr), EVP_PKEY_CTX_free);
  EVP_PKEY* created = nullptr;
  if (!context || EVP_PKEY_fromdata_init(context.get()) != 1
      || EVP_PKEY_fromdata(context.get(), &created, EVP_PKEY_PUBLIC_KEY, parameters.data())
             != 1)
    return {};
  const auto key = owned(created, EVP_PKEY_free);
  const auto buffer = owned(BIO_new(BIO_s_mem()), BIO_free);
  if (!buffer || EVP_PKEY_get_bits(key.get()) < min_bits
      || PEM_write_bio_PUBKEY(buffer.get(), key.get()) != 1)
    return {};
  char* pem = nullptr;
  const auto size = BIO_get_mem_data(buffer.get(), &pem);
  return {pem, static_cast<std::size_t>(size)};
}

bytes bytes_in_key(const boost::json::value& jwk, std::string_view name) {
  return from_base64url(trim(text::text_at(jwk, name), "=")).value_or(bytes());
}

// libjwt takes keys only as PEM.
std::string rsa_pem(const boost::json::value& jwk) {
  auto modulus = bytes_in_key(jwk, "n"), exponent = bytes_in_key(jwk, "e");
  if (text::text_at(jwk, "kty") != "RSA" || modulus.empty() || exponent.empty()) return {};
  // A JWK has its numbers in big-endian order, but OSSL_PARAM wants that of this machine.
  if constexpr (std::endian::native == std::endian::little) {
    std::ranges::reverse(modulus);
    std::ranges::reverse(exponent);
  }
  return pem_from(
      "RSA", 2048,
      {OSSL_PARAM_construct_BN(OSSL_PKEY_PARAM_RSA_N, modulus.data(), modulus.size()),
       OSSL_PARAM_construct_BN(OSSL_PKEY_PARAM_RSA_E, exponent.data(), exponent.size()),
       OSSL_PARAM_construct_end()});
}

std::string p256_pem(const boost::json::value& jwk) {
  auto curve = text::text_at(jwk, "crv");
  if (text::text_at(jwk, "kty") != "EC" || curve != "P-256") return {};
  std::string point(1, POINT_CONVERSION_UNCOMPRESSED);
  point.append(as_text(bytes_in_key(jwk, "x"))).append(as_text(bytes_in_key(jwk, "y")));
  return pem_from(
      "EC", 256,
      {OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, curve.data(), 0),
       OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size()),
       OSSL_PARAM_construct_end()});
}

bool is_signed_with(const std::string& token, jwt_alg_t algorithm,
                    const boost::json::value& jwk) {
  const auto pem = algorithm == JWT_ALG_RS256 ? rsa_pem(jwk) : p256_pem(jwk);
  jwt_t* decoded = nullptr;
  // Without a key, libjwt would check nothing.
  if (pem.empty()
      || jwt_decode(&decoded, token.c_str(), as_bytes(pem).data(), static_cast<int>(pem.size()))
             != 0)
    return false;
  return jwt_get_alg(owned(decoded, jwt_free).get()) == algorithm;
}

result<void> check_signature(const std::string& token, const boost::json::value& header,
                             const boost::json::value& key_set) {
  const auto algorithm = text::text_at(header, "alg"), key_id = text::text_at(header, "kid");
  if (algorithm != "RS256" && algorithm != "ES256")
    return bad_id_token("algorithm", "is signed with " + configs::in_quotes(algorithm)
                                         + "; choose RS256 or ES256 at the provider");
  const auto& keys = text::list_at(key_set, "keys");
  for (const auto& jwk : std::span(keys.data(), std::min(keys.size(), max_provider_keys)))
    if ((key_id.empty() || text::text_at(jwk, "kid") == key_id)
        && text::text_at(jwk, "use", "sig") == "sig"
        && text::text_at(jwk, "alg", algorithm) == algorithm
        && is_signed_with(token, jwt_str_alg(algorithm.c_str()), jwk))
      return {};
  return bad_id_token("signature",
                      "is not signed by one of its published keys; RSA keys need 2048 bits");
}

/// The claim `aud` is one text or a list. With several audiences, the claim `azp` must name the
/// client that has asked for the token. With one, `azp` may be missing.
bool is_for_audience(const boost::json::value& claims, const std::string& audience) {
  const auto& listed = text::list_at(claims, "aud");
  const bool is_named = text::text_at(claims, "aud") == audience
                        || std::ranges::count(listed, boost::json::value(audience)) > 0;
  return is_named
         && text::text_at(claims, "azp", listed.size() > 1 ? "" : audience) == audience;
}

result<void> check_claims(const boost::json::value& claims, const expected_claims& expected) {
  if (text::text_at(claims, "iss") != expected.issuer)
    return bad_id_token("issuer", "has another issuer; check login.oidc.issuer");
  if (!is_for_audience(claims, expected.audience))
    return bad_id_token("audience", "is for another client; check login.oidc.client_id");
  if (text::text_at(claims, "nonce") != expected.nonce)
    return bad_id_token("nonce", "belongs to another login; log in again");
  const auto start_s = std::max(text::number_at(claims, "iat"), text::number_at(claims, "nbf"));
  if (text::number_at(claims, "exp") <= expected.now_s - max_clock_skew_s
      || start_s > expected.now_s + max_clock_skew_s)
    return bad_id_token("expiry", "is not valid now; check the clocks of node and provider");
  // We ask the provider for a recent login with max_age, but whoever sits at the browser can
  // remove that from the URL. So we check the time of the login ourselves.
  const auto* auth_time = text::member(claims, "auth_time");
  const bool has_auth_time = auth_time != nullptr && !auth_time->is_null();
  if (!has_auth_time && expected.requires_auth_time)
    return bad_id_token("expiry",
                        "has no auth_time, so the node cannot tell that the login is recent; "
                        "to accept this, set login.oidc.require_auth_time = false");
  if (has_auth_time
      && text::number_at(claims, "auth_time") < expected.min_auth_time_s - max_clock_skew_s)
    return bad_id_token("expiry",
                        "has an old auth_time; log out at the provider, and log in again");
  if (text::text_at(claims, "sub").empty()) return bad_id_token("format", "has no subject");
  return {};
}

/// Null if it is invalid.
boost::json::value json_in_part(std::string_view part) {
  auto parsed = text::parse_json(as_text(from_base64url(part).value_or(bytes())));
  return parsed ? std::move(*parsed) : nullptr;
}

/// Some providers send the flag as a text.
bool has_verified_email(const configs::oidc_config& config, const boost::json::value& claims) {
  if (text::member(claims, "email_verified") == nullptr) return config.trusts_email;
  return text::flag_at(claims, "email_verified")
         || text::text_at(claims, "email_verified") == "true";
}

std::optional<std::string> account_by(const configs::oidc_config& config,
                                      const configs::claim_rule& rule,
                                      const boost::json::value& claims) {
  const auto claimed = text::text_at(claims, rule.claim);
  if (claimed.empty() || (rule.claim == "email" && !has_verified_email(config, claims)))
    return std::nullopt;
  return rule.account_for(claimed);
}

} // namespace

result<boost::json::value> verify_id_token(const std::string& token,
                                           const boost::json::value& key_set,
                                           const expected_claims& expected) {
  const auto malformed = bad_id_token("format", "is no signed JWT of at most 32 KiB");
  if (token.size() > max_id_token_bytes || std::ranges::count(token, '.') != 2)
    return malformed;
  const auto first_dot = token.find('.'), last_dot = token.rfind('.');
  const auto header = json_in_part(token.substr(0, first_dot));
  auto claims = json_in_part(token.substr(first_dot + 1, last_dot - first_dot - 1));
  // `crit` lists extensions that we would have to understand (RFC 7515), and we know none.
  if (!header.is_object() || !claims.is_object() || text::member(header, "crit")
      || !from_base64url(token.substr(last_dot + 1)))
    return malformed;
  const auto verified = check_signature(token, header, key_set);
  // Each key that does not fit can leave errors in OpenSSL's queue for this thread, which would
  // confuse its next TLS call.
  ERR_clear_error();
  TALLYMESH_CHECK(verified);
  TALLYMESH_CHECK(check_claims(claims, expected));
  return claims;
}

result<mapped_account> map_claims(const configs::oidc_config& config,
                                  const boost::json::value& claims) {
  std::string hint;
  for (const auto& rule : config.rules) {
    if (auto name = account_by(config, rule, claims))
      return mapped_account{std::move(*name), rule.is_pattern()};
    // If the rule would have matched but for the verification of the address, the error says
    // so.
    if (rule.claim != "email" || !rule.account_for(text::text_at(claims, "email"))) continue;
    hint = text::member(claims, "email_verified")
               ? "; the provider has not verified the address (email_verified)"
               : "; the provider sends no email_verified. If its users cannot choose their "
                 "addresses, set login.oidc.trust_email = true";
  }
  return error{errc::forbidden,
               "no login.oidc.rule in node.toml matches the user whose claim sub is "
                   + text::json_quoted(text::text_at(claims, "sub").substr(0, 255)) + hint,
               "no_matching_rule"};
}

bool lacks_claims(const configs::oidc_config& config, const boost::json::value& claims) {
  for (const auto& rule : config.rules) {
    if (!text::member(claims, rule.claim)
        || (rule.claim == "email" && !text::member(claims, "email_verified")))
      return true;
    if (account_by(config, rule, claims)) return false;
  }
  return false;
}

} // namespace tallymesh::gateway::login
