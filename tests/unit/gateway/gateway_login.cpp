// Rules of logins that need control of time. tests/console/login_test.py has a real provider.
#include "actors/gateway/actors/live_tokens.hpp"
#include "actors/gateway/login/id_token.hpp"
#include "actors/gateway/login/totp.hpp"
#include "gateway_fixture.hpp"

namespace gateway_login_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;
using namespace std::chrono_literals;
using login::password_store;

namespace {

const std::string clerk = "li-na@hq", good_password = "a long enough phrase";

std::string outcome_of(const result<void>& outcome) {
  return outcome ? "ok" : std::string(outcome.error().name());
}

struct enrolled_clerk {
  enrolled_clerk() {
    invite("first");
    BOOST_TEST_REQUIRE(enrol("first") == "ok");
    now_ms += login::totp_step_ms;
  }
  void invite(const std::string& secret) {
    store->invite({clerk, "admin@hq"}, secret, now_ms).value();
    key = store->renew_totp_key(secret, now_ms).value();
  }
  std::string code(int steps_ahead = 0) const {
    return login::totp_code(key, now_ms / login::totp_step_ms + steps_ahead);
  }
  std::string enrol(const std::string& secret, const std::string& password = good_password) {
    return outcome_of(store->enrol({{secret}, password, code()}, now_ms));
  }
  std::string log_in(const std::string& typed_code,
                     const std::string& password = good_password) {
    return outcome_of(store->verify({clerk, password, typed_code}, now_ms));
  }

  storage::testing::temporary_directory directory;
  const login::password_settings settings{directory / "passwords", 8192};
  std::optional<password_store> store{std::in_place, settings};
  std::int64_t now_ms = 1'800'000'000'000;
  std::string key;
};

} // namespace

BOOST_AUTO_TEST_SUITE(logins)

BOOST_AUTO_TEST_CASE(a_code_is_that_of_rfc_6238_and_lasts_three_steps) {
  const auto is_valid_at = [](std::int64_t seconds) {
    return login::totp_step_of("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "081804",
                               1000 * (1111111109 + seconds))
        .has_value();
  };
  BOOST_TEST((is_valid_at(-30) && is_valid_at(0) && is_valid_at(30)));
  BOOST_TEST((!is_valid_at(-60) && !is_valid_at(60)));
  BOOST_TEST(!login::totp_step_of("!", "", 0));
}

BOOST_FIXTURE_TEST_CASE(a_code_works_once_also_after_a_restart, enrolled_clerk) {
  BOOST_TEST(log_in(code(-1)) == "wrong_login");
  BOOST_TEST(log_in(code()) == "ok");
  store.emplace(settings).load().value();
  BOOST_TEST(log_in(code()) == "wrong_login");
  BOOST_TEST(log_in(code(1)) == "ok");
}

BOOST_FIXTURE_TEST_CASE(a_stranger_with_a_used_code_cannot_lock_an_account, enrolled_clerk) {
  for (int i = 0; i < 4 * password_store::max_failures; ++i)
    BOOST_TEST(log_in(code(-1), "guess") == "wrong_login");
  BOOST_TEST(log_in(code()) == "ok");
}

BOOST_FIXTURE_TEST_CASE(guessing_the_second_factor_locks_for_longer_each_time, enrolled_clerk) {
  for (int i = 0; i < 2 * password_store::max_failures; ++i)
    BOOST_TEST(log_in("guess") == "wrong_login");
  BOOST_TEST(log_in(code(1)) == "wrong_login");
  now_ms += password_store::first_lock_ms;
  BOOST_TEST(log_in(code(), "guess") == "wrong_login");
  now_ms += password_store::first_lock_ms;
  BOOST_TEST(log_in(code()) == "wrong_login");
  now_ms += password_store::first_lock_ms;
  BOOST_TEST(log_in(code()) == "ok");
}

BOOST_FIXTURE_TEST_CASE(only_the_newest_invitation_works_and_only_for_a_day, enrolled_clerk) {
  BOOST_TEST(enrol("first") == "invalid_invitation");
  const auto former_code = code();
  invite("second");
  BOOST_TEST(log_in(former_code) == "wrong_login");
  invite("third");
  BOOST_TEST(enrol("second") == "invalid_invitation");
  for (const auto* weak :
       {"too short", "abababababababab", "I am Li-Na from hq", "六个汉字不够"})
    BOOST_TEST(enrol("third", weak) == "weak_password");
  store->renew_totp_key("third", now_ms).value();
  BOOST_TEST(enrol("third") == "wrong_code");
  now_ms += password_store::invitation_lifetime_ms;
  BOOST_TEST(enrol("third") == "invalid_invitation");
}

BOOST_FIXTURE_TEST_CASE(a_full_store_still_replaces_entries_and_drops_expired_ones,
                        enrolled_clerk) {
  for (std::size_t i = 0; i < password_store::max_accounts / 2; ++i)
    store->invite({std::to_string(i) + "@hq", "admin@hq"}, std::to_string(i), now_ms).value();
  const auto invite_hosted = [&](const std::string& account) {
    return outcome_of(store->invite(
        {.account = account, .inviter = "admin@hq", .is_hosted = true}, account, now_ms));
  };
  BOOST_TEST(invite_hosted("new@hq") == "too_large");
  BOOST_TEST(invite_hosted(clerk) == "ok");
  now_ms += password_store::invitation_lifetime_ms;
  BOOST_TEST(invite_hosted("new@hq") == "ok");
}

BOOST_FIXTURE_TEST_CASE(an_invitation_ends_when_its_inviter_is_reset, enrolled_clerk) {
  invite("second");
  store->remove("admin@hq").value();
  BOOST_TEST(enrol("second") == "invalid_invitation");
}

BOOST_FIXTURE_TEST_CASE(an_invitation_by_a_session_ends_when_its_inviter_is_invited,
                        enrolled_clerk) {
  invite("by token");
  store
      ->invite({.account = "thief@hq", .inviter = "admin@hq", .is_by_session = true},
               "by session", now_ms)
      .value();
  store->invite({"admin@hq", "admin@hq"}, "anew", now_ms).value();
  BOOST_TEST(!store->terms_of("by session", now_ms).has_value());
  BOOST_TEST(store->terms_of("by token", now_ms).has_value());
}

BOOST_FIXTURE_TEST_CASE(the_file_has_a_hash_and_must_be_private, enrolled_clerk) {
  const auto content = configs::read_private(settings.file).value();
  BOOST_TEST(content.find("$argon2id$") != content.npos);
  BOOST_TEST(content.find(good_password) == content.npos);
  std::filesystem::permissions(settings.file, std::filesystem::perms(0640));
  BOOST_TEST(outcome_of(store->load()) == "forbidden");
}

BOOST_FIXTURE_TEST_CASE(only_a_recent_session_invites_and_never_an_administrator,
                        test_gateway) {
  const auto invite = [&](const std::string& name, std::chrono::minutes age) {
    const auto cookie =
        sessions->cookies.add("operator@hq", {}, {}, console::secrets::clock::now() - age);
    return ask("POST", "/v1/accounts/" + name + "/invitation", {}, {},
               sessions->prefix + *cookie);
  };
  BOOST_TEST(invite("reader", 1min).get().status == 200u);
  BOOST_TEST(invite("reader", 11min).json().at("code") == "login_too_old");
  BOOST_TEST(invite("operator", 1min).get().status == 403u);
  BOOST_TEST(invite("node", 1min).get().status == 404u);
  BOOST_TEST(ask("POST", "/v1/accounts/reader/invitation", {}, {}, reader_token).get().status
             == 403u);
}

BOOST_FIXTURE_TEST_CASE(another_site_cannot_send_a_login, test_gateway) {
  request attempt{"POST", "/v1/login/password"};
  attempt.host = "localhost";
  attempt.origin = "https://evil.example";
  BOOST_TEST(dispatcher.screen(attempt).refused.value().status == 403u);
}

static configs::oidc_config with_rules(std::vector<configs::claim_rule> rules) {
  configs::oidc_config config;
  config.rules = std::move(rules);
  return config;
}

BOOST_AUTO_TEST_CASE(an_address_without_email_verified_takes_the_setting_that_the_error_names) {
  auto config = with_rules({{"email", "*@hq.example", "*"}});
  const boost::json::value claims{{"sub", "u"}, {"email", "li@hq.example"}};
  BOOST_TEST(login::map_claims(config, claims).error().context.find("login.oidc.trust_email")
             != std::string::npos);
  config.trusts_email = true;
  BOOST_TEST(login::map_claims(config, claims).value().name == "li");
  BOOST_TEST(
      !login::map_claims(config, {{"email", "li@hq.example"}, {"email_verified", false}}));
}

BOOST_AUTO_TEST_CASE(user_info_is_needed_only_for_a_rule_before_the_first_that_matches) {
  const configs::claim_rule by_upn{"upn", "*@hq.example", "*"},
      by_email{"email", "boss@hq.example", "admin"};
  const boost::json::value claims{{"sub", "u"}, {"upn", "li@hq.example"}};
  BOOST_TEST(!login::lacks_claims(with_rules({by_upn, by_email}), claims));
  BOOST_TEST(login::lacks_claims(with_rules({by_email, by_upn}), claims));
}

BOOST_AUTO_TEST_CASE(claims_map_exactly_and_an_address_must_be_verified) {
  const auto account_of = [](const char* email, bool is_verified = true) {
    const auto mapped = login::map_claims(with_rules({{"email", "*@hq.example", "staff-*"}}),
                                          {{"email", email}, {"email_verified", is_verified}});
    return mapped ? mapped->name : "";
  };
  BOOST_TEST(account_of("li@hq.example") == "staff-li");
  BOOST_TEST(account_of("li@hq.example", false) == "");
  for (const auto* other :
       {"@hq.example", "Li@hq.example", "li@coop@hq.example", "li@hq.example.org"})
    BOOST_TEST(account_of(other) == "");
}

BOOST_AUTO_TEST_CASE(a_missing_tokens_file_is_reported_at_each_start) {
  const storage::testing::temporary_directory directory;
  live_tokens tokens(directory / "tokens", directory / "history", [] {});
  BOOST_TEST(!tokens.load().has_value());
  BOOST_TEST(tokens.refresh().has_value()); // not again at each request
  BOOST_TEST(!tokens.load().has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_login_tests
