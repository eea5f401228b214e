#include "actors/gateway/console/logins.hpp"

#include "actors/gateway/login/id_token.hpp"
#include "actors/gateway/login/totp.hpp"

namespace tallymesh::gateway::console {

namespace {

/// An account of this node, or of a party that it hosts. None for guests, and for the node's
/// own software.
std::optional<principal> local_account(const backend& node, const std::string& full_name) {
  const auto rules = node.rules();
  if (rules->mesh().find_account(full_name) == nullptr) return std::nullopt;
  auto account = principal_named(rules->mesh(), node.name, full_name);
  if ((account.party != node.name && !node.hosts(account.party))
      || account.name == contracts::node_account)
    return std::nullopt;
  return account;
}

/// The account that a successful proof of identity names.
result<principal> enabled_account(const call& handled, const std::string& name) {
  const auto account = local_account(handled.api.node, name);
  if (!account)
    return error{errc::forbidden,
                 "there is no account " + name + "; ask an administrator to add it",
                 "no_account"};
  handled.caller.trail->identify(account->full_name());
  if (!account->barred.empty())
    return error{errc::forbidden, account->barred, "account_disabled"};
  return *account;
}

/// A node with an OpenID provider has no passwords, which would bypass the provider's rules and
/// its list of staff. The exception is for hosted parties, because the provider knows only the
/// node's own party.
result<void> require_passwords(const sessions& store, const backend& node,
                               const std::string& account) {
  if (!store.config.uses_oidc() || node.hosts(party_of(account))) return {};
  return error{errc::conflict, "this node has no passwords; log in through its provider",
               "other_login_method"};
}

result<void> require_oidc(const sessions& store) {
  if (store.config.uses_oidc()) return {};
  return error{errc::conflict, "this node has no provider; add [login.oidc] to node.toml",
               "other_login_method"};
}

/// This URI comes from headers of the client. But screen_browser has checked host and origin,
/// and the provider accepts only the URIs that are registered with it.
std::string redirect_uri_of(const request& request) {
  const bool uses_tls = request.is_secure || request.origin.starts_with("https://");
  return (uses_tls ? "https://" : "http://") + request.host + "/";
}

/// The account of an invitation, if the invitation could still be made now. It is void if its
/// inviter has lost the right, if either account was disabled since, or if the party has moved.
/// A session cannot invite an administrator, so its invitation is also void if the account has
/// become one.
result<principal> invitee_of(sessions& store, const call& handled, const std::string& secret) {
  TALLYMESH_TRY(const auto terms, store.passwords.terms_of(secret, wall_clock_ms()));
  TALLYMESH_TRY(auto account, enabled_account(handled, terms.account));
  const auto inviter = local_account(handled.api.node, terms.inviter);
  if (!inviter || !inviter->manages(account.party) || account.moved_height != terms.moved_height
      || inviter->times_disabled != terms.inviter_times_disabled
      || account.times_disabled != terms.account_times_disabled
      || (terms.is_by_session && account.is_admin))
    return login::invalid_invitation();
  return account;
}

result<response> start_password_session(sessions& store, const call& handled,
                                        const principal& account) {
  const auto password = store.passwords.find(account.full_name());
  if (!password || password->moved_height != account.moved_height) return login::wrong_login();
  // A session that has invited this account may have been stolen, and the thief may have set
  // the password. So a password from the invitation of a session never logs in an
  // administrator.
  if (password->invited_by_session && account.is_admin)
    return error{errc::forbidden,
                 "this password is from before the account became an administrator; an "
                 "administrator sets another with `tally account invite "
                     + account.name + "`",
                 "admin_needs_invitation"};
  auto started = start_session(store, handled, account, {},
                               password->invited_by_session ? login_basis::rank::auditor
                                                            : login_basis::rank::administrator);
  // A reset removes the password, and then ends the account's sessions. If it ran between our
  // check of the password and start_session, it has missed this session. So we check again.
  if (!store.passwords.find(account.full_name())) return login::wrong_login();
  return started;
}

/// The account in the path, if the caller may manage its login. A session may have been stolen,
/// so it cannot manage administrators, and needs a recent login.
result<principal> managed_account(sessions& store, const call& handled) {
  const auto& caller = handled.caller;
  const auto account =
      local_account(handled.api.node, qualified(handled.path[0], caller.party));
  if (!account || !caller.manages(account->party))
    return make_error(errc::not_found,
                      caller.party + " has no account " + configs::in_quotes(handled.path[0]));
  handled.caller.trail->select(account->full_name());
  if (!handled.token.starts_with(store.prefix)) return *account;
  if (account->is_admin)
    return make_error(errc::forbidden,
                      "a session cannot change an administrator; send a bearer token");
  if (!store.is_recent(handled.token)) return login_too_old();
  return *account;
}

void end_sessions(sessions& store, const std::string& account) {
  store.links.end_all(account);
  store.cookies.end_all(account);
}

result<void> check_attempt(sessions& store, const call& handled) {
  // While the node bootstraps, its tables may not say yet that an account is disabled, or that
  // a password is void.
  if (handled.api.node.is_bootstrapping())
    return error{errc::unavailable, "this node is catching up; try again later", catching_up};
  const std::lock_guard lock(store.failures_mutex);
  if (!store.failures.is_exhausted(handled.request.address, secrets::clock::now())) return {};
  return error{errc::overloaded, "too many logins from this address have failed; wait a moment",
               "too_many_logins"};
}

void count_failure(sessions& store, const call& handled) {
  const std::lock_guard lock(store.failures_mutex);
  // This call only counts. `check_attempt` refuses the next attempt if there were too many.
  store.failures.allow(handled.request.address, secrets::clock::now());
}

} // namespace

route_handler for_strangers(const sessions_ptr& store,
                            result<response> (*step)(sessions&, const call&)) {
  return [store, step](const call_ptr& handled, const responder& respond) -> result<void> {
    const auto& address = handled->request.address;
    TALLYMESH_CHECK(check_attempt(*store, *handled));
    const auto slot = std::make_shared<fair_quota::share>();
    if (!store->waiting_logins.take(*slot, address, 1)) return too_busy();
    handled->api.run(workload::login, address, respond, [store, step, handled, respond, slot] {
      // Attempts that were ahead in the queue may have failed.
      if (const auto allowed = check_attempt(*store, *handled); !allowed)
        return respond(allowed.error());
      auto outcome = step(*store, *handled);
      if (!outcome) count_failure(*store, *handled);
      respond(std::move(outcome));
    });
    return {};
  };
}

result<response> begin_oidc(sessions& store, const call& handled) {
  TALLYMESH_CHECK(require_oidc(store));
  TALLYMESH_TRY(const auto redirect,
                store.provider.begin(redirect_uri_of(handled.request), wall_clock_ms()));
  return json_response(redirect);
}

result<response> finish_oidc(sessions& store, const call& handled) {
  TALLYMESH_CHECK(require_oidc(store));
  TALLYMESH_TRY(const auto returned, api::parse<api::oidc_return>(handled.request.body));
  TALLYMESH_TRY(
      const auto claims,
      store.provider.finish(returned, redirect_uri_of(handled.request), wall_clock_ms()));
  TALLYMESH_TRY(const auto mapped, login::map_claims(store.config.oidc, claims));
  // The provider never speaks for a hosted party.
  TALLYMESH_TRY(const auto account,
                enabled_account(handled, mapped.name + "@" + handled.api.node.name));
  // Most providers have a user "admin" of their own, whom a rule with * would map to our
  // administrator. So such a rule is good only for ordinary users.
  const auto highest =
      mapped.is_by_pattern ? login_basis::rank::user : login_basis::rank::administrator;
  if (!login_basis::is_within(account, highest))
    return error{errc::forbidden,
                 "an administrator or auditor needs a login.oidc.rule without * in node.toml",
                 "admin_needs_rule"};
  return start_session(store, handled, account, {}, highest);
}

result<response> open_invitation(sessions& store, const call& handled) {
  TALLYMESH_TRY(const auto link, api::parse<api::invitation_secret>(handled.request.body));
  TALLYMESH_TRY(const auto account, invitee_of(store, handled, link.secret));
  TALLYMESH_TRY(const auto key, store.passwords.renew_totp_key(link.secret, wall_clock_ms()));
  return json_response(api::authenticator_key{account.full_name(), key,
                                              login::totp_qr_code(key, account.full_name())});
}

result<response> accept_invitation(sessions& store, const call& handled) {
  TALLYMESH_TRY(const auto enrolment, api::parse<api::enrolment>(handled.request.body));
  TALLYMESH_TRY(const auto account, invitee_of(store, handled, enrolment.secret));
  TALLYMESH_CHECK(store.passwords.enrol(enrolment, wall_clock_ms()));
  return start_password_session(store, handled, account);
}

result<response> check_password(sessions& store, const call& handled) {
  const auto& node = handled.api.node;
  TALLYMESH_TRY(auto attempt, api::parse<api::password_login>(handled.request.body));
  const auto name = qualified(attempt.account, node.name);
  TALLYMESH_CHECK(require_passwords(store, node, name));
  const auto account = local_account(node, name);
  // An unknown account goes through `verify`, too, so that it gets the same error after the
  // same time. Whether an account is disabled is told only to whoever passes `verify`.
  attempt.account = account ? account->full_name() : "";
  if (account) handled.caller.trail->identify(attempt.account);
  TALLYMESH_CHECK(store.passwords.verify(attempt, wall_clock_ms()));
  TALLYMESH_TRY(const auto enabled, enabled_account(handled, attempt.account));
  return start_password_session(store, handled, enabled);
}

result<api::login_link> invite(const sessions_ptr& store, const call& handled) {
  TALLYMESH_CHECK(require_passwords(*store, handled.api.node, handled.caller.full_name()));
  TALLYMESH_TRY(const auto invitee, managed_account(*store, handled));
  const auto account = invitee.full_name(), secret = new_secret();
  const auto invited = store->passwords.invite(
      {account, handled.caller.full_name(), invitee.times_disabled,
       handled.caller.times_disabled, handled.token.starts_with(store->prefix),
       invitee.moved_height, handled.caller.is_hosted()},
      secret, wall_clock_ms());
  // The sessions end even after an error, because `invite` may have removed the password by
  // then.
  end_sessions(*store, account);
  TALLYMESH_CHECK(invited);
  return api::login_link{account, "/#/invitation/" + secret,
                         login::password_store::invitation_lifetime_ms / 1000};
}

result<api::nothing> reset_login(const sessions_ptr& store, const call& handled) {
  TALLYMESH_TRY(const auto account, managed_account(*store, handled));
  const auto removed = store->passwords.remove(account.full_name());
  end_sessions(*store, account.full_name());
  TALLYMESH_CHECK(removed);
  return api::nothing{};
}

result<api::credential_list> get_credentials(const sessions_ptr& store, const call& handled) {
  const auto& node = handled.api.node;
  auto listed = store->passwords.list(wall_clock_ms());
  std::erase_if(listed, [&](const auto& each) {
    return !handled.caller.manages(party_of(each.account));
  });
  for (const auto& token : node.token_uses())
    if (node.lets_issue_tokens(handled.caller, token.account))
      listed.push_back({.account = token.account,
                        .kind = token.is_certificate ? "certificate" : "token",
                        .created_ms = token.first_seen_ms,
                        .last_used_ms = token.last_used_ms,
                        .expires_ms = token.expires_ms,
                        .stale = token.is_stale()});
  std::ranges::stable_sort(listed, {}, &api::credential::account);
  return listed;
}

} // namespace tallymesh::gateway::console
