// The accounts of a party, changed by its administrators without anyone else's consent: part of
// the built-in contract `mesh`, whose file is lifecycle.lua. Pure; one thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::accounts {

/// Of one party, including disabled ones. Every node keeps them all in memory.
constexpr std::size_t max_per_node = 4096, max_of_hosted_party = 256;
constexpr std::size_t max_roles = 32; ///< of one account

/// The actions refuse with forbidden (the author is no administrator), not_found (no such
/// account), and refused_by_contract with one of these codes:
///
/// | code               | cause                                                            |
/// |--------------------|------------------------------------------------------------------|
/// | bad_name           | a name is a lower-case letter, then letters, digits and -        |
/// | name_taken         | the party has this account, perhaps disabled; none is reused     |
/// | too_many_accounts  | the party has as many as it may                                  |
/// | bad_role           | a role has the form of a name, and is not `admin`                |
/// | too_many_roles     | the account would have more than max_roles                       |
/// | no_such_role       | the account does not have a role that is revoked                 |
/// | bad_scope          | a text is no scope                                               |
/// | too_many_scopes    | the account would have more than scope_set::max_scopes           |
/// | no_such_scope      | the account does not have a scope that is revoked                |
/// | scope_is_included  | another scope of the account includes one that is revoked        |
/// | last_administrator | the party would have no active one, with a key if it must sign   |
/// | unknown_node       | there is no such node, or it serves the account anyway           |
/// | moving             | the party's own node is starting, so no other can admit it       |
/// | hosted             | only the host can set limits, and only for the whole party       |
/// | no_key             | another node accepts only operations that the account has signed |
/// | bad_display_name   | it has an at sign, an invisible character, or a space at an end  |
result<void, refusal> add(transaction& tx, const value_map& arguments);
result<void, refusal> change(transaction& tx, const value_map& arguments);
result<void, refusal> set_display_name(transaction& tx, const value_map& arguments);

// For decisions of the voters. They change `party`, and store rows; the caller calls set_mesh.

/// Makes `admin` an administrator with the party's key. All other keys become void, because the
/// host can have chosen them.
result<void, refusal> appoint_admin(transaction& tx, mesh_facts::party& party);
/// Ends the admission of all accounts as guests of other nodes. Call it before a party leaves
/// its host. The host could have admitted an account at another node, with a key that
/// it knows, and would go on acting for the party.
result<void, refusal> dismiss_all(transaction& tx, mesh_facts::party& party);

/// The access tokens that nodes have replaced. A restored node gets them back with the chain.
constexpr std::string_view void_tokens_table = "mesh.void_tokens";
/// Records a token that the author's node has replaced. Refusal: forbidden, unless the author
/// is the account `node`.
result<void, refusal> void_token(transaction& tx, const value_map& arguments);

} // namespace tallymesh::contracts::accounts
