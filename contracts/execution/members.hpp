// The parties and nodes of the mesh in the tables of the contract `mesh`: writes mesh_facts
// there, and reads the same facts back. Pure; one thread.
#pragma once

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/lua/vm_version.hpp"

#include <algorithm>

namespace tallymesh::contracts {

constexpr std::string_view members_table = "mesh.members", parties_table = "mesh.parties",
                           epochs_table = "mesh.epochs", next_vm_table = "mesh.next_vm";

/// A key, digest or signature as the value of a field.
template <class T>
value raw_value(const T& content) {
  return bytes(content.raw.begin(), content.raw.end());
}
/// The reverse. The field must exist, and be declared with the size of T.
template <class T>
T raw_in(const value_map& row, std::string_view field) {
  T out;
  const auto* found = find(row, field);
  TALLYMESH_INVARIANT(found != nullptr && found->as<bytes>()->size() == out.raw.size());
  std::ranges::copy(*found->as<bytes>(), out.raw.begin());
  return out;
}

// As the functions of mesh_facts::party. False for an unknown name.
bool is_voter(const mesh_facts& mesh, std::string_view party);
bool runs_node(const mesh_facts& mesh, std::string_view party);
bool is_member(const mesh_facts& mesh, std::string_view party);
bool stays_member(const mesh_facts& mesh, std::string_view party);

/// The roles after the next sealing. `all_start`: also candidates without an offer join.
mesh_facts projected(mesh_facts mesh, bool all_start);

/// Whether `needed` parties that pass the test have an active account among `grantees`.
result<bool, refusal> have_accounts(transaction& tx, const mesh_facts& mesh,
                                    std::string_view grantees,
                                    bool (mesh_facts::party::*counts)() const,
                                    std::size_t needed = 1);

/// The price of copying `mesh`, and of freeing the copy.
inline std::uint64_t copying_gas(const mesh_facts& mesh) {
  return prices.visited * (mesh.parties.size() + mesh.newest.voters.size());
}

/// The mesh version of the epoch in which this operation is executed. Code that changes a
/// result keeps the old behavior for lower versions, because old blocks are executed again.
result<mesh_version, refusal> version_in_force(transaction& tx);

/// `before`, changed by the fields bytes_per_day and gas_per_second. 0 removes a limit.
account_limits limits_in(const value_map& row, account_limits before = {});
void put_limits(value_map& row, const account_limits& limits);

/// Stores all that has changed, except accounts. In force from the next operation on.
result<void, refusal> set_mesh(transaction& tx, mesh_facts next);
/// Applies the tables to the facts of genesis. False if they have no rows.
bool read_members(mesh_facts& mesh, const table_source& tables);

// --- certificates (contracts/membership.md)

constexpr std::string_view signers_table = "mesh.signers";

/// Stores the present nodes and their link keys, and returns the key of this row.
result<digest, refusal> record_signers(transaction& tx);
digest signers_digest(std::int64_t epoch, std::string_view nodes);
/// A signature in this domain also confirms the list of signers.
signing_domain certificate_domain(const digest& chain, const digest& signers);

} // namespace tallymesh::contracts
