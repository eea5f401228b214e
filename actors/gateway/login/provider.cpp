#include "actors/gateway/login/provider.hpp"

#include "actors/gateway/login/id_token.hpp"
#include "actors/gateway/webhooks/target.hpp"
#include "configs/tokens.hpp"
#include "messages/base/ascii.hpp"
#include "messages/http/client_connection.hpp"
#include "messages/text/json_fields.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/url/encode.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>

namespace tallymesh::gateway::login {

namespace {

constexpr std::chrono::seconds provider_timeout{5}; ///< to connect, and again for the response
constexpr std::chrono::minutes discovery_lifetime{5};
constexpr std::size_t max_provider_bytes = 256 * 1024;

error provider_failed(const std::string& problem) {
  return {errc::unavailable, problem + "; check the provider, and [login.oidc] in node.toml",
          "provider_failed"};
}

error provider_refused(const std::string& code) {
  return {errc::unauthenticated,
          "the provider has refused the login with " + configs::in_quotes(code),
          "provider_refused"};
}

std::string url_encoded(std::string_view plain) {
  return boost::urls::encode(plain, boost::urls::unreserved_chars);
}

std::string form_with(const api::named<std::string>& fields) {
  std::string form;
  for (const auto& [name, content] : fields)
    form.append(form.empty() ? "" : "&").append(name).append("=").append(url_encoded(content));
  return form;
}

/// An endpoint needs TLS. The exception is one on this machine, if the configured issuer has no
/// TLS either.
result<webhook_target> endpoint_at(const std::string& url, const std::string& issuer) {
  const auto target = webhook_target::from_url(url);
  if (target && (target->tls || (target->address.is_loopback() && issuer.starts_with("http:"))))
    return *target;
  return provider_failed("the endpoint " + configs::in_quotes(url) + " is no https URL");
}

result<http::client_response> round_trip(const webhook_target& target,
                                         const std::filesystem::path& ca_file,
                                         const http::client_request& request) {
  std::shared_ptr<boost::asio::ssl::context> tls;
  if (target.tls) {
    TALLYMESH_TRY(tls, http::client_tls(ca_file.string()));
  }
  boost::system::error_code failure;
  const auto addresses = http::addresses_of(target.address.host, target.address.port, failure);
  if (failure) return make_error(errc::unavailable, failure.message());
  boost::asio::io_context io(1);
  http::client_connection stream(io, tls, target.address.host);
  const auto stop = [&](boost::system::error_code outcome) {
    failure = outcome;
    io.stop();
  };
  stream.connect(addresses, provider_timeout, [&](boost::system::error_code refused) {
    refused ? stop(refused)
            : stream.exchange(request, max_provider_bytes, provider_timeout, stop);
  });
  io.run();
  if (failure) return make_error(errc::unavailable, stream.describe(failure));
  return std::move(stream.response());
}

} // namespace

result<boost::json::value> oidc_provider::fetch(const std::string& url,
                                                const std::string& authorization,
                                                const std::string& form) const {
  TALLYMESH_TRY(const auto target, endpoint_at(url, config_.issuer));
  http::client_request request{form.empty() ? "GET" : "POST",
                               target.path,
                               {{"Host", target.host_header},
                                {"User-Agent", "tallymesh"},
                                {"Accept", "application/json"}},
                               form};
  if (!form.empty())
    request.headers.emplace_back("Content-Type", "application/x-www-form-urlencoded");
  if (!authorization.empty()) request.headers.emplace_back("Authorization", authorization);
  const auto reply = round_trip(target, config_.ca_file, request);
  if (!reply) return provider_failed(url + ": " + reply.error().context);
  auto body = text::parse_json(reply->body);
  if (body && body->is_object() && reply->status == 200) return body;
  // Only the token endpoint gets a form. Its errors are refusals of this login, while those of
  // the other endpoints mean that the provider does not work.
  if (body && text::member(*body, "error") && !form.empty())
    return provider_refused(text::text_at(*body, "error"));
  return provider_failed(url + ": unexpected response with status "
                         + std::to_string(reply->status));
}

result<oidc_provider::endpoints> oidc_provider::discover() {
  const auto now = std::chrono::steady_clock::now();
  if (const std::lock_guard lock(mutex_); now < rediscover_at_) return discovered_;
  TALLYMESH_TRY(const auto document, fetch(std::string(trim(config_.issuer, "/"))
                                           + "/.well-known/openid-configuration"));
  if (const auto issuer = text::text_at(document, "issuer"); issuer != config_.issuer)
    return provider_failed("the provider's issuer is " + configs::in_quotes(issuer));
  endpoints found{text::text_at(document, "authorization_endpoint"),
                  text::text_at(document, "token_endpoint"),
                  text::text_at(document, "jwks_uri"),
                  text::text_at(document, "userinfo_endpoint")};
  TALLYMESH_CHECK(endpoint_at(found.authorization, config_.issuer)); // the browser opens it
  const std::lock_guard lock(mutex_);
  discovered_ = found;
  rediscover_at_ = now + discovery_lifetime;
  return found;
}

std::string oidc_provider::derive(std::string_view purpose, std::string_view ticket) const {
  return to_base64url(
      hash(digest_kind::request, {derivation_key_, as_bytes(purpose), as_bytes(ticket)}).raw);
}

result<api::oidc_redirect> oidc_provider::begin(const std::string& redirect_uri,
                                                std::int64_t now_ms) {
  TALLYMESH_TRY(const auto urls, discover());
  const auto content = std::to_string(now_ms) + " " + to_hex(random_cursor_key());
  const auto ticket = make_cursor(ticket_key_, as_bytes(content), as_bytes(redirect_uri));
  const auto challenge = plain_sha256(as_bytes(derive("verifier", ticket)));
  // The provider has a session of its own. Without max_age, whoever finds an unattended browser
  // could undo the end of an idle session with one click.
  const auto query = form_with({{"response_type", "code"},
                                {"client_id", config_.client_id},
                                {"redirect_uri", redirect_uri},
                                {"scope", config_.scope},
                                {"max_age", std::to_string(max_age_.count())},
                                {"state", derive("state", ticket)},
                                {"nonce", derive("nonce", ticket)},
                                {"code_challenge", to_base64url(challenge.raw)},
                                {"code_challenge_method", "S256"}});
  const char separator = urls.authorization.find('?') == std::string::npos ? '?' : '&';
  return api::oidc_redirect{urls.authorization + separator + query, ticket};
}

result<std::string> oidc_provider::client_authorization() const {
  if (config_.client_secret_file.empty()) return std::string();
  const auto secret = configs::read_private(config_.client_secret_file);
  if (!secret)
    return provider_failed("cannot read the client secret; see `tallyd --check-config`");
  return "Basic "
         + to_base64(
             as_bytes(url_encoded(config_.client_id) + ":" + url_encoded(trim(*secret))));
}

/// Some providers leave the claims of scopes out of the ID token.
result<void> oidc_provider::add_user_info(boost::json::value& claims, const std::string& url,
                                          const std::string& access_token) const {
  if (url.empty() || !config_.asks_user_info || !lacks_claims(config_, claims)) return {};
  // The token goes into a header, where a line break would let it add further headers.
  if (std::ranges::any_of(access_token, [](char letter) { return letter <= ' '; }))
    return provider_failed("the access token is malformed");
  auto fetched = fetch(url, "Bearer " + access_token);
  if (!fetched) { // a later rule must not decide instead
    fetched.error().context += ". A rule needs a claim that the ID token lacks; to use only "
                               "that token, set login.oidc.user_info = false";
    return fetched.error();
  }
  const auto& user_info = *fetched;
  if (text::text_at(user_info, "sub") != text::text_at(claims, "sub"))
    return provider_failed(url + ": describes another user");
  auto& merged = claims.get_object();
  // An address and its verification must come from the same source.
  if (text::member(user_info, "email") || text::member(user_info, "email_verified"))
    for (const auto* name : {"email", "email_verified"})
      merged.erase(name);
  // `emplace` replaces nothing, so the claims of the signed ID token take precedence.
  for (const auto& claim : user_info.get_object())
    merged.emplace(claim.key(), claim.value());
  return {};
}

result<boost::json::value> oidc_provider::finish(const api::oidc_return& returned,
                                                 const std::string& redirect_uri,
                                                 std::int64_t now_ms) {
  const auto& ticket = returned.ticket;
  // The ticket is encrypted like a cursor. It begins with the time of `begin`, and `stoll`
  // stops at the space behind that.
  const auto content = read_cursor(ticket_key_, ticket, as_bytes(redirect_uri));
  if (!content || returned.state != derive("state", ticket)
      || now_ms - std::stoll(std::string(as_text(*content))) > ticket_lifetime_ms)
    return error{errc::unauthenticated,
                 "this login began in another browser or too long ago; log in again",
                 "wrong_state"};
  if (!returned.code) return provider_refused(returned.error.value_or(""));
  TALLYMESH_TRY(const auto urls, discover());
  TALLYMESH_TRY(const auto authorization, client_authorization());
  api::named<std::string> grant{{"grant_type", "authorization_code"},
                                {"code", *returned.code},
                                {"redirect_uri", redirect_uri},
                                {"code_verifier", derive("verifier", ticket)}};
  if (authorization.empty()) grant.emplace_back("client_id", config_.client_id);
  TALLYMESH_TRY(const auto tokens, fetch(urls.token, authorization, form_with(grant)));
  // Not cached, so new and withdrawn keys count at once. Only a valid code gets this far.
  TALLYMESH_TRY(const auto key_set, fetch(urls.keys));
  // The login can have begun a whole ticket lifetime ago, and the provider could then accept a
  // session of its own that was up to `max_age_` old. Both are subtracted for min_auth_time_s.
  const expected_claims expected{config_.issuer,
                                 config_.client_id,
                                 derive("nonce", ticket),
                                 now_ms / 1000,
                                 (now_ms - ticket_lifetime_ms) / 1000 - max_age_.count(),
                                 config_.requires_auth_time};
  TALLYMESH_TRY(auto claims,
                verify_id_token(text::text_at(tokens, "id_token"), key_set, expected));
  TALLYMESH_CHECK(add_user_info(claims, urls.user_info, text::text_at(tokens, "access_token")));
  return claims;
}

} // namespace tallymesh::gateway::login
