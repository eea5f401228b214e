// The accounts of a node, and new tokens for this gateway. Accounts are changed by operations
// of the contract `mesh`.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

result<response> get_session(const call& handled) {
  const auto& caller = handled.caller;
  json_response out;
  out.begin_object().field("account", caller.full_name()).field("name", caller.name);
  out.field("home", caller.node).field("home_index", caller.home);
  out.field("tier", to_string(caller.tier)).field("admin", caller.is_admin);
  write_texts(out, "roles", caller.roles);
  out.field("node", handled.api.node.name).field("chain", handled.api.node.chain.hex());
  const auto rules = handled.api.node.rules();
  if (const auto lane = handled.api.node.lane; lane < rules->mesh().nodes.size())
    out.field("node_tier", to_string(rules->mesh().nodes[lane].at));
  out.key("recoveries").begin_array();
  for (const auto& each : handled.api.node.recoveries)
    out.number(each.base_height());
  out.end_array().end_object();
  return out.finish();
}

result<response> get_accounts(const call& handled) {
  const auto rules = handled.api.node.rules();
  const auto node = handled.find("node").value_or(handled.api.node.name);
  const auto home = rules->mesh().index_of(node);
  if (!home)
    return make_error(errc::not_found,
                      "there is no node '" + node.substr(0, limits::max_name_bytes) + "'");
  json_response out;
  out.begin_array();
  for (const auto& [name, each] : *rules->mesh().nodes[*home].accounts) {
    out.begin_object().field("account", name + "@" + node);
    out.field("admin", each.is_admin).field("active", each.is_active);
    out.text_or_null("key", each.key ? each.key->hex() : "");
    write_texts(out, "roles", each.roles);
    write_texts(out, "admitted", each.admitted);
    if (each.limits.bytes_per_day) out.field("bytes_per_day", *each.limits.bytes_per_day);
    if (each.limits.gas_per_second) out.field("gas_per_second", *each.limits.gas_per_second);
    out.end_object();
  }
  out.end_array();
  return out.finish();
}

result<response> renew_token(const call& handled) {
  const auto& node = handled.api.node;
  const auto& given = handled.path[0];
  const auto account = given.find('@') == given.npos ? given + "@" + node.name : given;
  const bool is_admin = handled.caller.administers(node.name);
  if (!is_admin && account != handled.caller.full_name())
    return make_error(errc::forbidden,
                      handled.caller.full_name() + " is no administrator of " + node.name);
  const auto rules = node.rules();
  const auto* known = rules->mesh().find_account(account);
  const bool is_local = account.ends_with("@" + node.name);
  if (known == nullptr || account.starts_with(std::string(contracts::node_account) + "@")
      || !(is_local || known->admitted.contains(node.name)))
    return make_error(errc::not_found,
                      node.name + " has no account '" + given.substr(0, 130)
                          + "', and no other node's account of this name is admitted");
  const auto day_text = handled.find("last_day");
  const auto last_day = day_text ? configs::day_from_text(*day_text) : std::nullopt;
  if (day_text && !last_day)
    return make_error(errc::malformed, "last_day must be a date such as 2027-01-31");
  TALLYMESH_TRY(const auto token,
                node.renew_token(is_local ? account.substr(0, account.find('@')) : account,
                                 last_day,
                                 is_admin ? configs::renewed_by::administrator
                                          : configs::renewed_by::owner));
  json_response out;
  out.begin_object().field("account", account).field("token", token).end_object();
  return out.finish();
}

} // namespace tallymesh::gateway::rest
