// Admitting, changing and moving parties: part of the built-in contract `mesh`, whose file is
// lifecycle.lua. parties.md explains them; membership.cpp counts the votes. Pure; one thread.
#pragma once

#include "contracts/execution/members.hpp"

namespace tallymesh::contracts::parties {

constexpr std::size_t max_at_once = 500; ///< entries of one list, as in lifecycle.lua
constexpr std::string_view changes_table = "mesh.party_changes";

/// Applies the list of `set_parties` to `mesh`, and stores the changed accounts. An entry
/// leaves unchanged what it does not name. Returns the parties that leave, and must have
/// settled.
///
/// It refuses with refused_by_contract. The detail is a code, a space and the entry's name:
///
/// | code             | cause                                                          |
/// |------------------|----------------------------------------------------------------|
/// | not_sorted       | the names are not strictly ascending                           |
/// | bad_name         | a party cannot have this name                                  |
/// | name_taken       | the party has left; names are not used again                   |
/// | unknown_party    | the name is new, but the entry lacks tier or host, or leaves   |
/// | unknown_host     | the host runs no node, or is leaving                           |
/// | has_node         | only the tier of a party with a node can change this way       |
/// | bad_entry        | `leave` with other changes, or `force` without it              |
/// | too_many_parties | the mesh would have more than limits::max_members              |
/// | same_parties     | the list changes nothing; no name follows                      |
result<std::vector<std::string>, refusal> apply(transaction& tx, mesh_facts& mesh,
                                                const value_map& arguments);

/// Stores the list under the subject of its votes, so that other voters can see and repeat it.
result<void, refusal> publish(transaction& tx, const std::string& subject,
                              const value_map& arguments);
/// Removes what `publish` has stored. Call it when the list is decided.
result<void, refusal> unpublish(transaction& tx, const std::string& subject);

/// The action `limit_party`. Refusal: forbidden, unless the author administers the host.
result<void, refusal> limit(transaction& tx, const value_map& arguments);

} // namespace tallymesh::contracts::parties
