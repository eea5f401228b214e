// An account that has identified itself at a node, with what the mesh knows of it. Value type;
// any thread.
#pragma once

#include "contracts/model/mesh_facts.hpp"
#include "messages/protocol/operation.hpp"

namespace tallymesh::contracts {

/// An account of this node, or a guest of another one.
struct principal {
  std::string name;
  std::string node; ///< its own
  node_index home = 0;
  contracts::tier tier{}; ///< of its own node
  std::optional<public_key> key = {};
  bool is_admin = false;   ///< of its own node
  std::string barred = {}; ///< why it may not use this node; empty if it may
  std::array<std::uint8_t, 32> token_hash = {}; ///< of the token that it has shown
  role_set roles = {};
  scope_set scopes = {};
  std::uint32_t times_disabled = 0;

  std::string full_name() const { return name + "@" + node; }
  contracts::actor actor() const { return {name, node, tier, {}, &roles, is_admin, &scopes}; }
  account_id id() const { return {name, home}; }
  bool may_decrypt(const table& declared) const {
    return scopes.allows(permission::decrypt, declared.contract_name());
  }
  /// Errors: forbidden, with the reason missing_scope. `contract`: empty for any.
  result<void> require(permission kind, std::string_view contract = {}) const;
  bool administers(std::string_view node_name) const { return is_admin && node == node_name; }
};

/// What an account such as "li-na@hq" may do at the node `here`.
principal principal_named(const mesh_facts& mesh, const std::string& here,
                          const std::string& full_name);

/// "unknown" for a node that the tables do not have yet.
std::string node_name(const mesh_facts& mesh, node_index node);
/// Returns account@node.
std::string account_name(const mesh_facts& mesh, const account_id& account);

} // namespace tallymesh::contracts
