// The built-in contract `erasure`: orders every node to erase a row's content from rows,
// history, batches and indexes. Digests remain. Nodes erase
// (actors/maintenance/stores/erasing.cpp) and then confirm by the action `attest`. erasure.lua
// declares the tables, OPERATIONS.md explains them. Pure; one thread.
//
// Deleting a row is not enough, because its values stay in old blocks and in the operations
// that stored them. This contract removes nothing from there. It deletes the row and writes an
// order, and each node then erases its own disk in the background.
//
// An order is `ordered` until all voters and observers have attested it, and then `done`, which
// is final. The order does not have the row's values, but its key stays on the chain.
#pragma once

#include "contracts/execution/builtins.hpp"
#include "contracts/execution/transaction.hpp"
#include "messages/results/erasure.hpp"

namespace tallymesh::contracts::erasure {

constexpr std::string_view orders_table = "erasure.erasures";
constexpr std::string_view attestations_table = "erasure.attestations";
/// The indexes of `orders_table`.
constexpr std::uint8_t by_state = 0, by_height = 1, by_id = 2;

/// The native action, with arguments {key: list, reason: text, table: text}. With {fields: list
/// of text}, it anonymises: the row stays without these personal fields, or without all of them
/// if the list is empty. With {expect: "absent"} instead, it erases only the deleted rows of
/// the key, even if its last row has moved to another key.
///
/// Refusals: malformed_arguments, unknown_table, unknown_field, forbidden, conflict (the row is
/// not absent), and those of `erase`.
result<void, refusal> perform(transaction& tx, const contracts::contract& contract,
                              const value_map& arguments);

/// Deletes the row, if it still exists, and orders the erasure of its history, also under its
/// earlier keys with the same owner. The caller checks rights. Refusals: not_found (there never
/// was such a row), wrong_state (it has a new key), out_of_range (no reason, or one that is too
/// long), and those of a delete.
result<void, refusal> erase(transaction& tx, const table& table, const value_list& key,
                            std::string_view reason);

/// Whether the next version keeps the guards of anonymised rows in force. Errors: bad_config.
result<void> check_upgrade(const contracts::contract& now,
                           const contracts::contract& candidate);

/// Decodes a row of `orders_table`.
tallymesh::erasure order_of(const value_map& row);
/// The orders that a block has given.
std::vector<tallymesh::erasure> orders_in(const execution& block);

/// All nodes wait for the copies of this party, for the orders up to the result.
///
/// A host answers for its parties. But a party can move from a host that has not confirmed an
/// order to one that has, and a suspended party has no host that could confirm. Then nobody
/// would wait for it, and the order would be done while its database has the row.
block_height last_order_awaited_by_all(const mesh_facts& mesh, node_index party);
/// A node attests an open order again when this number has changed.
std::int64_t removed_nodes(const mesh_facts& mesh);

builtin contract();

} // namespace tallymesh::contracts::erasure
