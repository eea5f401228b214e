#include "actors/gateway/console/administration.hpp"

#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>

namespace tallymesh::gateway::console {

namespace {

error refused(const std::string& action) {
  return {errc::forbidden, "a session cannot " + action + "; send a bearer token"};
}

std::string name_in(const value_map& arguments) {
  const auto* name = find(arguments, "name");
  return name ? name->to_text() : "";
}

/// Whether a session may grant this permission. If not, granting it needs a bearer token.
bool may_be_granted(contracts::permission kind) {
  using contracts::permission;
  return kind == permission::metrics || kind == permission::read || kind == permission::decrypt
         || kind == permission::write;
}

/// Administrators are left alone, so a session can neither lock one out nor give itself a role.
result<void> check_account(const query_context& context, const value_map& arguments) {
  static constexpr std::string_view allowed[] = {
      "active", "grant", "grant_scopes", "name", "revoke", "revoke_scopes", "roles", "scopes"};
  for (const auto& each : arguments)
    if (std::ranges::count(allowed, std::string_view(each.first)) == 0)
      return refused("set `" + each.first + "` of an account");
  for (const auto* name : {"scopes", "grant_scopes"})
    if (const auto* scopes = find(arguments, name); scopes && scopes->as<value_list>())
      for (const auto& each : *scopes->as<value_list>())
        if (const auto granted = contracts::account_scope::from_text(each.to_text());
            granted && !may_be_granted(granted->kind))
          return refused("grant the scope " + granted->to_text());
  const auto* account = context.mesh().find_account(context.reader.home, name_in(arguments));
  if (account != nullptr && account->is_admin) return refused("change an administrator");
  if (const auto* active = find(arguments, "active");
      account != nullptr && active && *active == value(true)
      && (account->granted.allows(contracts::permission::settle)
          || account->granted.allows(contracts::permission::erase)))
    return refused("enable an account that may settle or erase");
  return {};
}

/// A session can only join an open vote of another node, with the same arguments. So whoever
/// has stolen one cannot propose a change of its own.
result<void> check_node_vote(const query_context& context, const std::string& action,
                             const value_map& arguments) {
  using namespace contracts;
  const auto subject = name_in(arguments);
  if (action == "move_node" && subject == context.reader.party) // it would decide alone
    return refused("move its own node");
  if (action == "remove_node" && subject == context.reader.party)
    return refused("remove its own node");
  // Whoever runs that node would get the party's accounts and balance, as with a new key.
  if (action == "add_node" && context.mesh().index_of(subject))
    return refused("give a node to an existing party");
  TALLYMESH_TRY(const auto votes,
                list_rows(context, {.table = "mesh.node_votes",
                                    .conditions = {condition::from_text("action", action),
                                                   condition::from_text("subject", subject)},
                                    .page = {max_page_rows}}));
  const auto arguments_digest = membership::arguments_digest_of(arguments);
  for (const auto& vote : votes.rows)
    if (raw_in<digest>(vote.fields, "arguments_digest") == arguments_digest
        && text_in(vote.fields, "node") != context.reader.party
        && number_in(vote.fields, "time_ms") + membership::vote_lifetime_ms > wall_clock_ms())
      return {};
  return make_error(errc::conflict, "a session cannot vote for what no other node proposes");
}

} // namespace

result<void> check_administration(const query_context& context, const operation& sent) {
  const auto& action = sent.action;
  if (action == "approve" && map_view(sent.arguments).has("delete_invalid_rows"))
    return refused("vote to delete rows");
  if (action == "approve" || action == "reject" || action == "set_display_name") return {};
  if (action == "add_account" || action == "change_account")
    return check_account(context, sent.arguments.decoded());
  if (action == "add_node" || action == "remove_node" || action == "keep_node"
      || action == "move_node" || action == "set_budget")
    return check_node_vote(context, action, sent.arguments.decoded());
  return refused("call mesh." + action);
}

} // namespace tallymesh::gateway::console
