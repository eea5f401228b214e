// Reads the active contracts, accounts and parties from the tables of the built-in contract
// `mesh`. The tables at a height thus determine them at that height. Pure; any thread.
//
// A running node gets new contracts and accounts from the transaction that sets them. A node
// that restarts, or takes a block's result from others, has only the tables. It must get
// exactly the same set from them, or it would execute the next block differently. So whatever
// changes the set also writes it there: `store_layout`, `set_mesh`, and the actions of `mesh`.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts {

/// The tables that `rules_in_force` reads.
constexpr std::string_view rules_tables[] = {"mesh.accounts", "mesh.changes", "mesh.contracts",
                                             "mesh.epochs",   "mesh.layouts", "mesh.members",
                                             "mesh.next_vm",  "mesh.parties", "mesh.sources"};

/// `genesis`: the contracts and accounts with which the mesh started. Errors: damaged (an
/// active contract has no valid source in the tables).
result<contract_set_ptr> rules_in_force(const contract_set_ptr& genesis,
                                        const table_source& tables);

/// Stores what `rules_in_force` must know of this version besides its source: the slots of its
/// indexes, its conversions, and its change. `proposal` has caused them.
result<void, refusal> store_layout(transaction& tx, const contract_entry& version,
                                   const std::string& proposal);

} // namespace tallymesh::contracts
