// The accounts of a node, changed by its administrators without anyone else's consent: part of
// the built-in contract `mesh`, whose file is lifecycle.lua. Pure; one thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::accounts {

/// Of one node, including disabled ones.
constexpr std::size_t max_per_node = 4096;
constexpr std::size_t max_roles = 32; ///< of one account

/// The actions refuse with forbidden (the author is no administrator), not_found (no such
/// account), and refused_by_contract with one of these codes:
///
/// | code               | cause                                                            |
/// |--------------------|------------------------------------------------------------------|
/// | bad_name           | a name is a lower-case letter, then letters, digits and -        |
/// | name_taken         | the node has this account, perhaps disabled; names are not reused |
/// | too_many_accounts  | the node has max_per_node accounts                               |
/// | bad_role           | a role has the form of a name, and is not `admin`                |
/// | too_many_roles     | the account would have more than max_roles                       |
/// | no_such_role       | the account does not have a role that is revoked                 |
/// | last_administrator | the node would have no active administrator                      |
/// | unknown_node       | there is no such node, or it is the account's own                |
/// | no_key             | another node accepts only operations that the account has signed |
/// | bad_display_name   | it has an at sign, an invisible character, or a space at an end  |
result<void, refusal> add(transaction& tx, const value_map& arguments);
result<void, refusal> change(transaction& tx, const value_map& arguments);
result<void, refusal> set_display_name(transaction& tx, const value_map& arguments);

/// Gives a new node its administrator, `admin`.
result<void, refusal> add_first(transaction& tx, node_index home);

/// The access tokens that nodes have replaced. A restored node gets them back with the chain.
constexpr std::string_view void_tokens_table = "mesh.void_tokens";
/// Only for the account `node`, and for its own gateway.
result<void, refusal> void_token(transaction& tx, const value_map& arguments);

} // namespace tallymesh::contracts::accounts
