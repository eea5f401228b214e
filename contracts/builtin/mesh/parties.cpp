#include "contracts/builtin/mesh/parties.hpp"

#include "contracts/builtin/mesh/accounts.hpp"

namespace tallymesh::contracts::parties {

namespace {

/// An element of the list, with the names resolved.
struct entry {
  std::string name;
  std::optional<tier> at = {};
  std::optional<node_index> host = {};
  std::optional<public_key> key = {};
  bool leaves = false, is_forced = false;

  refusal refused(std::string_view code) const {
    return refuse(outcome::refused_by_contract, std::string(code) + ' ' + name);
  }
};

const value_list& list_in(const value_map& arguments) {
  return *find(arguments, "parties")->as<value_list>();
}

result<entry, refusal> read_entry(const mesh_facts& mesh, const value_map& fields) {
  const auto is_set = [&](std::string_view flag) {
    const auto* found = find(fields, flag);
    return found != nullptr && *found == value(true);
  };
  entry parsed{.name = text_in(fields, "name"),
               .at = tier_named(text_in(fields, "tier")),
               .leaves = is_set("leave"),
               .is_forced = is_set("force")};
  if (find(fields, "key")) parsed.key = raw_in<public_key>(fields, "key");
  if (find(fields, "host")) {
    parsed.host = mesh.index_of(text_in(fields, "host"));
    if (!parsed.host || !mesh.parties[*parsed.host].keeps_node())
      return parsed.refused("unknown_host");
  }
  const bool has_other_changes = parsed.at || parsed.host || parsed.key;
  if ((parsed.leaves && has_other_changes) || (parsed.is_forced && !parsed.leaves))
    return parsed.refused("bad_entry");
  return parsed;
}

result<void, refusal> admit(transaction& tx, mesh_facts& mesh, const entry& added) {
  if (!is_party_name(added.name)) return added.refused("bad_name");
  if (!added.at || !added.host) return added.refused("unknown_party");
  if (mesh.parties.size() == limits::max_members) return added.refused("too_many_parties");
  mesh.parties.push_back({.name = added.name,
                          .at = *added.at,
                          .role = node_role::none,
                          .host = added.host,
                          .key = added.key});
  return accounts::appoint_admin(tx, mesh.parties.back());
}

/// False if the party already is as the entry says.
result<bool, refusal> change(transaction& tx, mesh_facts::party& party,
                             const entry& requested) {
  if (party.has_left()) return requested.refused("name_taken");
  const bool changes_tier = requested.at && requested.at != party.at;
  const bool moves = requested.host && requested.host != party.host;
  const bool changes_key = requested.key && requested.key != party.key;
  if (party.has_valid_keys() && (moves || changes_key || requested.leaves))
    return requested.refused("has_node");
  if (changes_tier) party.at = *requested.at;
  // An entry that leaves names no host, so this also removes the host. The limits were set by
  // the old host, and end with it.
  if (moves || requested.leaves) {
    party.host = requested.host;
    party.limits = {};
    TALLYMESH_CHECK(accounts::dismiss_all(tx, party));
  }
  if (changes_key) {
    party.key = requested.key;
    TALLYMESH_CHECK(accounts::appoint_admin(tx, party));
  }
  return changes_tier || moves || changes_key || requested.leaves;
}

} // namespace

result<std::vector<std::string>, refusal> apply(transaction& tx, mesh_facts& mesh,
                                                const value_map& arguments) {
  // We search the mesh as it was before the list, because its names are indexed. It lacks the
  // parties that the list admits, but no name occurs twice, and a new party cannot be a host.
  const auto& before = tx.rules().mesh();
  std::vector<std::string> settling;
  std::string previous;
  bool has_changed = false;
  for (const auto& each : list_in(arguments)) {
    // One search is for the party, and one for its host.
    TALLYMESH_CHECK(tx.charge_party_searches(2));
    TALLYMESH_TRY(const auto requested, read_entry(before, *each.as<value_map>()));
    if (requested.name <= previous) return requested.refused("not_sorted");
    previous = requested.name;
    if (const auto number = before.index_of(requested.name)) {
      TALLYMESH_TRY(const bool is_changed, change(tx, mesh.parties[*number], requested));
      has_changed = has_changed || is_changed;
    } else {
      TALLYMESH_CHECK(admit(tx, mesh, requested));
      has_changed = true;
    }
    if (requested.leaves && !requested.is_forced) settling.push_back(requested.name);
  }
  if (!has_changed) return refuse(outcome::refused_by_contract, "same_parties");
  return settling;
}

result<void, refusal> publish(transaction& tx, const std::string& subject,
                              const value_map& arguments) {
  for (const auto& each : list_in(arguments)) {
    auto row = *each.as<value_map>();
    put(row, "list", subject);
    TALLYMESH_CHECK(tx.put(changes_table, row));
  }
  return {};
}

result<void, refusal> unpublish(transaction& tx, const std::string& subject) {
  TALLYMESH_TRY(const auto rows, tx.range(changes_table, {subject}, max_at_once));
  for (const auto& each : rows)
    TALLYMESH_CHECK(tx.remove(changes_table, {subject, text_in(each, "name")}));
  return {};
}

result<void, refusal> limit(transaction& tx, const value_map& arguments) {
  const auto& author = tx.facts().author;
  auto mesh = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(copying_gas(mesh)));
  const auto number = mesh.index_of(text_in(arguments, "name"));
  const auto host = number ? mesh.parties[*number].host : std::nullopt;
  if (!author.is_admin || !host || mesh.parties[*host].name != author.party)
    return refuse(outcome::forbidden, "limit_party");
  auto& limits = mesh.parties[*number].limits;
  limits = limits_in(arguments, limits);
  return set_mesh(tx, std::move(mesh));
}

} // namespace tallymesh::contracts::parties
