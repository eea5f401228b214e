#include "configs/login_config.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>

namespace tallymesh::configs {

namespace {

std::string with_star_replaced(std::string pattern, std::string_view text) {
  if (const auto star = pattern.find('*'); star != pattern.npos) pattern.replace(star, 1, text);
  return pattern;
}

claim_rule read_claim_rule(section& entries) {
  claim_rule rule;
  entries.text("claim", rule.claim, presence::required);
  entries.text("value", rule.value, presence::required);
  entries.text("account", rule.account, presence::required);
  const auto stars = std::ranges::count(rule.value, '*');
  if (stars > 1 || stars != std::ranges::count(rule.account, '*'))
    entries.fail("account", "expected one * in both value and account, or in neither");
  // Any letter in place of the star shows whether the rest of the pattern can form a name.
  if (!is_name(with_star_replaced(rule.account, "a")))
    entries.fail("account", "is " + in_quotes(rule.account)
                                + ", expected a name such as li-na, * or staff-*");
  return rule;
}

/// An issuer needs HTTPS, unless it is on this machine.
bool is_safe_issuer(std::string_view url) {
  constexpr std::string_view plain = "http://";
  if (!url.starts_with(plain)) return url.starts_with("https://");
  url.remove_prefix(plain.size());
  const auto address = endpoint::from_text(url.substr(0, url.find('/')));
  return address && address->is_loopback();
}

oidc_config read_oidc(section entries) {
  constexpr std::size_t max_claim_rules = 4096;
  oidc_config oidc;
  entries.text("issuer", oidc.issuer, presence::required);
  entries.text("client_id", oidc.client_id, presence::required);
  entries.path("client_secret_file", oidc.client_secret_file, presence::optional);
  entries.path("ca_file", oidc.ca_file, presence::optional);
  entries.text("scope", oidc.scope, presence::optional);
  entries.flag("require_auth_time", oidc.requires_auth_time);
  entries.flag("trust_email", oidc.trusts_email);
  entries.flag("user_info", oidc.asks_user_info);
  if (!is_safe_issuer(oidc.issuer))
    entries.fail("issuer", "is " + in_quotes(oidc.issuer) + ", expected a URL with https://");
  if ((" " + oidc.scope + " ").find(" openid ") == std::string::npos)
    entries.fail("scope", "expected words that include openid");
  for (auto& rule : entries.tables("rule", max_claim_rules, {"claim", "value", "account"}))
    oidc.rules.push_back(read_claim_rule(rule));
  if (oidc.rules.empty()) entries.fail("rule", "is missing, expected a [[login.oidc.rule]]");
  return oidc;
}

} // namespace

std::optional<std::string> claim_rule::account_for(std::string_view claimed) const {
  if (!is_pattern()) return claimed == value ? std::optional(account) : std::nullopt;
  // `part` is what the star would stand for, and must have at least one character. We cut it
  // out by the lengths alone, and then check that putting it into the pattern gives the claim.
  if (claimed.size() < value.size()) return std::nullopt;
  const auto part = claimed.substr(value.find('*'), claimed.size() - value.size() + 1);
  auto name = with_star_replaced(account, part);
  if (with_star_replaced(value, part) != claimed || !is_name(name)) return std::nullopt;
  return name;
}

login_config read_login(const section& root) {
  constexpr std::int64_t max_ms = 2'592'000'000; // 30 days
  login_config login;
  auto entries = root.table("login", {"idle_ms", "lifetime_ms", "accept_tokens", "oidc"});
  entries.number("idle_ms", login.idle, 1000, max_ms);
  entries.number("lifetime_ms", login.lifetime, 1000, max_ms);
  entries.flag("accept_tokens", login.accepts_tokens);
  if (entries.has("oidc"))
    login.oidc = read_oidc(
        entries.table("oidc", {"issuer", "client_id", "client_secret_file", "ca_file", "scope",
                               "require_auth_time", "trust_email", "user_info", "rule"}));
  return login;
}

} // namespace tallymesh::configs
