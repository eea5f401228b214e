#include "contracts/builtin/mesh/accounts.hpp"

#include "contracts/execution/members.hpp"
#include "messages/base/unicode.hpp"

#include <algorithm>

namespace tallymesh::contracts::accounts {

namespace {

refusal refused(std::string_view code) { return refuse(outcome::refused_by_contract, code); }

/// The party whose accounts the author may change.
result<node_index, refusal> own_party(const transaction& tx) {
  const auto& mesh = tx.rules().mesh();
  const auto& actor = tx.facts().author;
  const auto home = mesh.index_of(actor.party);
  const auto* author = home ? mesh.find_account(*home, actor.account) : nullptr;
  if (author == nullptr || !author->is_admin) return refuse(outcome::forbidden, "accounts");
  return *home;
}

std::optional<bool> flag_in(const value_map& arguments, std::string_view name) {
  const auto* found = find(arguments, name);
  if (found == nullptr || found->is_null()) return std::nullopt;
  return *found->as<bool>();
}

std::optional<public_key> key_in(const value_map& arguments) {
  if (find(arguments, "key") == nullptr) return std::nullopt;
  return raw_in<public_key>(arguments, "key");
}

std::span<const value> list_in(const value_map& arguments, std::string_view name) {
  const auto* found = find(arguments, name);
  return found == nullptr ? std::span<const value>() : *found->as<value_list>();
}

result<void, refusal> grant(account& account, std::span<const value> roles) {
  for (const auto& each : roles) {
    const auto role = each.to_text();
    if (!is_name(role) || role == admin_role) return refused("bad_role");
    account.roles.insert(role);
  }
  if (account.roles.size() > max_roles) return refused("too_many_roles");
  return {};
}

result<void, refusal> grant_scopes(account& account, std::span<const value> scopes) {
  for (const auto& each : scopes) {
    const auto granted = account_scope::from_text(each.to_text());
    if (!granted) return refused("bad_scope");
    account.granted.add(*granted);
  }
  if (account.granted.texts().size() > scope_set::max_scopes) return refused("too_many_scopes");
  return {};
}

/// Grants last, so that one operation can replace "write" by "write:crm".
result<void, refusal> change_scopes(account& account, const value_map& arguments) {
  std::vector<account_scope> revoked;
  for (const auto& each : list_in(arguments, "revoke_scopes")) {
    const auto parsed = account_scope::from_text(each.to_text());
    if (!parsed) return refused("bad_scope");
    // The account can have the scope only as part of a wider one. That is refused below, and
    // not here, because this operation may also revoke the wider one.
    if (!account.granted.remove(*parsed) && !account.scopes().includes(*parsed))
      return refused("no_such_scope");
    revoked.push_back(*parsed);
  }
  TALLYMESH_CHECK(grant_scopes(account, list_in(arguments, "grant_scopes")));
  for (const auto& each : revoked)
    if (account.scopes().includes(each)) return refused("scope_is_included");
  return {};
}

/// Null if there are none, which removes the former value.
value names_value(const auto& names) {
  std::string text;
  for (const auto& each : names)
    text += (text.empty() ? "" : ", ") + each;
  return text.empty() ? value() : value(std::move(text));
}

bool has_administrator(const mesh_facts::party& party) {
  return std::ranges::any_of(*party.accounts, [&](const auto& each) {
    return each.second.is_admin && each.second.is_active
           && (each.second.key || !party.must_sign());
  });
}

/// A display name with an at sign could be mistaken for the name of an account.
bool is_display_name(std::string_view text) {
  constexpr std::uint32_t small_at_sign = 0xFE6B, fullwidth_at_sign = 0xFF20;
  if (text.starts_with(' ') || text.ends_with(' ')) return false;
  while (!text.empty()) {
    const auto [code, size] = first_code_point(text);
    if (size == 0 || is_unsafe(code) || code == '@' || code == small_at_sign
        || code == fullwidth_at_sign)
      return false;
    text.remove_prefix(size);
  }
  return true;
}

result<void, refusal> store_row(transaction& tx, const std::string& party,
                                const std::string& name, const account& account) {
  auto row = make_row({{"active", account.is_active},
                       {"admin", account.is_admin},
                       {"name", name},
                       {"party", party}});
  put(row, "admitted", names_value(account.admitted));
  put(row, "roles", names_value(account.roles));
  put(row, "scopes", names_value(account.granted.texts()));
  if (account.times_disabled > 0)
    put(row, "times_disabled", std::int64_t{account.times_disabled});
  put(row, "key", account.key ? raw_value(*account.key) : value());
  put_limits(row, account.limits);
  return tx.put("mesh.accounts", row);
}

/// Applies `change` to a copy of the party's accounts, and stores those that it has changed.
result<void, refusal> change_all(transaction& tx, mesh_facts::party& party,
                                 const auto& change) {
  const auto& before = *party.accounts;
  auto copied = before.size();
  for (const auto& [name, each] : before)
    copied += each.admitted.size() + each.roles.size() + each.granted.named_contracts();
  TALLYMESH_CHECK(tx.charge(2 * prices.visited * copied));
  auto after = std::make_shared<account_map>(before);
  change(*after);
  for (const auto& [name, each] : *after)
    if (const auto old = before.find(name); old == before.end() || old->second != each)
      TALLYMESH_CHECK(store_row(tx, party.name, name, each));
  party.accounts = std::move(after);
  return {};
}

/// In force from the next operation on.
result<void, refusal> store(transaction& tx, node_index home, const std::string& name,
                            account account) {
  auto mesh = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(copying_gas(mesh)));
  auto& party = mesh.parties[home];
  TALLYMESH_CHECK(change_all(
      tx, party, [&](account_map& all) { all.insert_or_assign(name, std::move(account)); }));
  if (!has_administrator(party)) return refused("last_administrator");
  // The party's key is that of its account `admin`, so it follows a change of that key.
  if (const auto& key = party.accounts->at(name).key; party.must_sign() && name == "admin")
    party.key = key;
  return set_mesh(tx, std::move(mesh));
}

} // namespace

result<void, refusal> appoint_admin(transaction& tx, mesh_facts::party& party) {
  return change_all(tx, party, [&](account_map& all) {
    for (auto& [name, each] : all) {
      each.key.reset();
      each.admitted.clear();
    }
    auto& admin = all["admin"];
    admin.is_admin = admin.is_active = true;
    admin.key = party.key;
  });
}

result<void, refusal> dismiss_all(transaction& tx, mesh_facts::party& party) {
  return change_all(tx, party, [](account_map& all) {
    for (auto& [name, each] : all)
      each.admitted.clear();
  });
}

result<void, refusal> add(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(const auto home, own_party(tx));
  const auto& mesh = tx.rules().mesh();
  const auto& name = text_in(arguments, "name");
  if (!is_name(name)) return refused("bad_name");
  if (mesh.find_account(home, name) != nullptr) return refused("name_taken");
  const auto& party = mesh.parties[home];
  if (party.accounts->size() >= (party.host ? max_of_hosted_party : max_per_node))
    return refused("too_many_accounts");
  account account;
  account.key = key_in(arguments);
  account.is_admin = flag_in(arguments, "admin").value_or(false);
  TALLYMESH_CHECK(grant(account, list_in(arguments, "roles")));
  // A new account has the scope `read`, unless the arguments list its scopes.
  if (find(arguments, "scopes") != nullptr) account.granted = {};
  TALLYMESH_CHECK(grant_scopes(account, list_in(arguments, "scopes")));
  return store(tx, home, name, std::move(account));
}

result<void, refusal> change(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(const auto home, own_party(tx));
  const auto& mesh = tx.rules().mesh();
  const auto& name = text_in(arguments, "name");
  const auto& party = mesh.parties[home];
  const auto at = party.accounts->find(name);
  if (at == party.accounts->end()) return refuse(outcome::not_found, name);
  auto next = at->second;
  next.is_admin = flag_in(arguments, "admin").value_or(next.is_admin);
  next.is_active = flag_in(arguments, "active").value_or(next.is_active);
  if (at->second.is_active && !next.is_active) ++next.times_disabled;
  if (const auto key = key_in(arguments)) next.key = key;
  if (const auto& node = text_in(arguments, "admit"); !node.empty()) {
    const auto other = mesh.index_of(node);
    if (!runs_node(mesh, node) || other == mesh.host_of(home)) return refused("unknown_node");
    if (party.host && party.has_valid_keys()) return refused("moving"); // see `dismiss_all`
    if (!next.key) return refused("no_key");
    next.admitted.insert(node);
  }
  next.admitted.erase(text_in(arguments, "dismiss"));
  for (const auto& each : list_in(arguments, "revoke"))
    if (next.roles.erase(each.to_text()) == 0) return refused("no_such_role");
  TALLYMESH_CHECK(grant(next, list_in(arguments, "grant")));
  TALLYMESH_CHECK(tx.charge(prices.visited * scope_set::max_scopes
                            * list_in(arguments, "revoke_scopes").size()));
  TALLYMESH_CHECK(change_scopes(next, arguments));
  next.limits = limits_in(arguments, next.limits);
  if (party.host && next.limits != at->second.limits) return refused("hosted");
  return store(tx, home, name, std::move(next));
}

result<void, refusal> void_token(transaction& tx, const value_map& arguments) {
  const auto& author = tx.facts().author;
  if (author.account != node_account) return refuse(outcome::forbidden, "void_token");
  auto row = arguments;
  put(row, "node", std::string(author.party));
  return tx.put(void_tokens_table, row);
}

result<void, refusal> set_display_name(transaction& tx, const value_map& arguments) {
  constexpr std::string_view names_table = "mesh.display_names";
  TALLYMESH_TRY(const auto home, own_party(tx));
  const auto& mesh = tx.rules().mesh();
  const auto& party = mesh.parties[home].name;
  auto name = text_in(arguments, "name");
  if (name.empty()) name = node_account;
  if (name != node_account && mesh.find_account(home, name) == nullptr)
    return refuse(outcome::not_found, name);
  const auto& text = text_in(arguments, "display_name");
  if (!is_display_name(text)) return refused("bad_display_name");
  if (!text.empty())
    return tx.put(names_table,
                  make_row({{"account", name}, {"display_name", text}, {"party", party}}));
  const value_list key{party, name};
  TALLYMESH_TRY(const auto present, tx.get(names_table, key));
  if (!present) return refuse(outcome::no_change, "");
  return tx.remove(names_table, key);
}

} // namespace tallymesh::contracts::accounts
