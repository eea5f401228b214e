#include "contracts/access/principal.hpp"

namespace tallymesh::contracts {

result<void> principal::require(permission kind, std::string_view contract) const {
  if (scopes.allows(kind, contract)) return {};
  return error{
      errc::forbidden,
      missing_scope_text(full_name(), account_scope{kind, std::string(contract)}.to_text()),
      "missing_scope"};
}

principal principal_named(const mesh_facts& mesh, const std::string& here,
                          const std::string& full_name) {
  principal named;
  named.name = full_name.substr(0, full_name.find('@'));
  named.node = full_name.substr(named.name.size() + 1);
  const auto home = mesh.index_of(named.node);
  const auto* known = home ? mesh.find_account(*home, named.name) : nullptr;
  if (known == nullptr) {
    named.barred = "this token is of " + full_name + ", but the mesh has no such account";
    return named;
  }
  named.home = *home;
  named.tier = mesh.nodes[*home].at;
  named.key = known->key;
  named.is_admin = known->is_admin;
  named.roles = known->roles;
  named.scopes = known->scopes();
  named.times_disabled = known->times_disabled;
  if (!known->is_active)
    named.barred = full_name + " is disabled";
  else if (named.node != here && !mesh.nodes[*home].is_present())
    named.barred = named.node + " has left the mesh";
  else if (named.node != here && !known->admitted.contains(here))
    named.barred = full_name + " is not admitted at " + here;
  return named;
}

std::string node_name(const mesh_facts& mesh, node_index node) {
  return node < mesh.nodes.size() ? mesh.nodes[node].name : "unknown";
}

std::string account_name(const mesh_facts& mesh, const account_id& account) {
  return (account.name + '@').append(node_name(mesh, account.home));
}

} // namespace tallymesh::contracts
