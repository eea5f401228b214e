// Computes which index entries a changed row adds and removes. Pure functions; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh::contracts {

/// For each index whose values change, the removed entry and then the added one.
std::vector<index_change> index_changes(const table& table, const change& change);
void append_index_changes(const table& table, const change& change,
                          std::vector<index_change>& to);

} // namespace tallymesh::contracts
