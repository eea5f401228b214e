// The accounts of a party, and new tokens for this gateway. Accounts are changed by operations
// of the contract `mesh`.
#include "actors/gateway/backend/display_names.hpp"
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

result<api::session> get_session(const call& handled) {
  const auto& caller = handled.caller;
  const auto& node = handled.api.node;
  const char* const standing_unless_hosted = caller.is_at_home() ? "own" : "guest";
  api::session session{.account = caller.full_name(),
                       .name = caller.name,
                       .home = caller.party,
                       .home_index = caller.home,
                       .tier = std::string(to_string(caller.tier)),
                       .admin = caller.is_admin,
                       .roles = texts_of(caller.roles),
                       .scopes = caller.scopes.texts(),
                       .node = node.name,
                       .chain = node.chain.hex(),
                       .standing = caller.is_hosted() ? "hosted" : standing_unless_hosted,
                       .must_sign = caller.party_must_sign};
  const auto rules = node.rules();
  const auto& mesh = rules->mesh();
  session.host = caller.is_at_home() ? node.name : party_name(mesh, mesh.host_of(caller.home));
  if (node.lane < mesh.parties.size())
    session.node_tier = to_string(mesh.parties[node.lane].at);
  for (const auto& recovery : node.recoveries)
    session.recoveries.push_back(
        {recovery.base_height(), recovery.fingerprint(), recovery.terms.is_lossless});
  session.mesh_version = node.status().mesh_version;
  return session;
}

result<api::account_list> get_accounts(const call& handled) {
  const auto rules = handled.api.node.rules();
  const auto party = handled.find("party").value_or(handled.caller.party);
  const auto home = rules->mesh().index_of(party);
  if (!home)
    return make_error(errc::not_found,
                      "there is no party '" + party.substr(0, limits::max_name_bytes) + "'");
  api::account_list accounts;
  for (const auto& [name, account] : *rules->mesh().parties[*home].accounts)
    accounts.push_back({.account = name + "@" + party,
                        .admin = account.is_admin,
                        .active = account.is_active,
                        .key = if_set(account.key ? account.key->hex() : ""),
                        .roles = texts_of(account.roles),
                        .scopes = account.scopes().texts(),
                        .admitted = texts_of(account.admitted),
                        .bytes_per_day = account.limits.bytes_per_day,
                        .gas_per_second = account.limits.gas_per_second,
                        .display_name = display_name_of(handled.api.node, party, name)});
  return accounts;
}

/// A restored backup of this node would accept the former token again, unless the chain has
/// recorded that it is void. So we wait for that record, block by block, until the deadline.
/// The new token is in force already, so the client gets it in any case, even if the mesh has
/// no quorum. `renewed` is the answer for that case, and has `unrecorded` set.
static void answer_when_recorded(const call_ptr& handled, const api::new_token& renewed,
                                 std::chrono::steady_clock::time_point deadline,
                                 const callback<api::new_token>& respond) {
  // We read the height first, so that a block which arrives after the check still wakes us.
  const auto next_height = handled->api.node.height() + 1;
  if (handled->api.node.has_recorded_void_tokens(renewed.account))
    return respond(api::new_token{renewed.account, renewed.token});
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  if (left.count() <= 0) return respond(renewed);
  handled->api.await_tables({consistency::local, next_height, left}, [=](result<void> woken) {
    if (!woken) return respond(renewed);
    handled->api.offload(handled->caller.share_name(),
                         [=] { answer_when_recorded(handled, renewed, deadline, respond); });
  });
}

result<void> renew_token(const call_ptr& started, const callback<api::new_token>& respond) {
  constexpr std::chrono::seconds recording_time{5};
  const auto& handled = *started;
  const auto& node = handled.api.node;
  const auto& account_name = handled.path[0];
  const auto& caller = handled.caller;
  const auto account = qualified(account_name, caller.party);
  const std::string party(party_of(account).substr(0, limits::max_name_bytes));
  const bool is_admin = node.lets_issue_tokens(caller, account);
  const bool is_served = party == node.name || node.hosts(party);
  if (!is_admin && account != caller.full_name())
    return make_error(
        errc::forbidden,
        caller.full_name() + " is no administrator of " + (is_served ? party : node.name)
            + (caller.manages(node.name) ? "; its host issues only the token of admin@" + party
                                         : ""));
  const auto rules = node.rules();
  const auto* declared = rules->mesh().find_account(account);
  // The account with which a node submits its own operations never has a token. An account of a
  // party that this node does not serve gets one only if it is admitted here as a guest.
  if (declared == nullptr || account.starts_with(std::string(contracts::node_account) + "@")
      || !(is_served || declared->admitted.contains(node.name)))
    return make_error(errc::not_found,
                      node.name + " has no account '" + account_name.substr(0, 130)
                          + "', and no other node's account of this name is admitted");
  handled.caller.trail->select(account);
  const auto day_text = handled.find("last_day");
  const auto last_day = day_text ? configs::day_from_text(*day_text) : std::nullopt;
  if (day_text && !last_day)
    return make_error(errc::malformed, "last_day must be a date such as 2027-01-31");
  TALLYMESH_TRY(const auto token, node.renew_token(account, last_day,
                                                   is_admin ? configs::renewed_by::administrator
                                                            : configs::renewed_by::owner));
  answer_when_recorded(started, {.account = account, .token = token, .unrecorded = true},
                       std::chrono::steady_clock::now() + recording_time, respond);
  return {};
}

} // namespace tallymesh::gateway::rest
