// An account that has identified itself at a node, with what the mesh knows of it. Value type;
// any thread.
#pragma once

#include "contracts/model/mesh_facts.hpp"
#include "messages/protocol/operation.hpp"

namespace tallymesh::contracts {

/// How a node relates to an account.
enum class standing : std::uint8_t {
  own,    ///< of the party that runs the node
  hosted, ///< of a party that the node hosts; the node vouches for it, too
  guest,  ///< the node only forwards what the account has signed
  barred,
};

/// An account that uses this node.
struct principal {
  std::string name;
  std::string party;
  node_index home = 0;
  contracts::tier tier{}; ///< of its party
  std::optional<public_key> key = {};
  bool is_admin = false;   ///< of its party
  std::string barred = {}; ///< why it may not use this node; empty if it may
  std::array<std::uint8_t, 32> token_hash = {}; ///< of the token that it has shown
  role_set roles = {};
  scope_set scopes = {};
  std::uint32_t times_disabled = 0;
  contracts::standing standing = standing::own;
  /// Whether its operations need its own signature to call `mesh` or `settlement`, or to settle
  /// in another contract (mesh_facts::party::must_sign).
  bool party_must_sign = false;
  /// When its party last got another host. Its tokens, passwords, sessions and webhooks from
  /// before are void. 0 at the party's own node.
  block_height moved_height = 0;

  std::string full_name() const { return name + "@" + party; }
  contracts::actor actor() const { return {name, party, tier, {}, &roles, is_admin, &scopes}; }
  account_id id() const { return {name, home}; }
  bool may_decrypt(const table& declared) const {
    return scopes.allows(permission::decrypt, declared.contract_name());
  }
  /// Errors: forbidden, with the reason missing_scope. `contract`: empty for any.
  result<void> require(permission kind, std::string_view contract = {}) const;
  bool is_hosted() const { return standing == standing::hosted; }
  /// This node serves its party, and vouches for it.
  bool is_at_home() const { return standing == standing::own || is_hosted(); }
  /// Whether it administers what this node keeps for the party: tokens, logins, webhooks and
  /// reports. The host's administrators and guests do not.
  bool manages(std::string_view party_name) const {
    return is_admin && party == party_name && is_at_home();
  }
  /// Under this name it gets a share of the node's requests, memory and workers. A hosted party
  /// has one share, "@party", or else it could get more by adding accounts.
  std::string share_name() const { return is_hosted() ? "@" + party : full_name(); }
};

/// The party of "li-na@hq"; empty if there is no at sign.
inline std::string_view party_of(std::string_view account) {
  const auto at = account.find('@');
  return at == account.npos ? std::string_view() : account.substr(at + 1);
}
/// Adds "@party", unless the name has a party.
inline std::string qualified(const std::string& account, const std::string& party) {
  return account.find('@') == account.npos ? account + "@" + party : account;
}

/// What an account such as "li-na@hq" may do at the node `here`. `full_name` must contain an at
/// sign; otherwise this throws.
principal principal_named(const mesh_facts& mesh, const std::string& here,
                          const std::string& full_name);

/// The name of a party, which is also that of its node. "unknown" for a party that the tables
/// do not have yet.
std::string party_name(const mesh_facts& mesh, node_index number);
/// Returns account@party.
std::string account_name(const mesh_facts& mesh, const account_id& account);

} // namespace tallymesh::contracts
