// Checks that the balances of each currency add up to zero, independently of the settlement
// code: the executor checks the changes of every block, and all accounts when a node starts.
// Pure; any thread.
#pragma once

#include "contracts/rows/table_source.hpp"

#include <span>

namespace tallymesh::contracts {

/// A currency whose total these changes would alter, or nothing.
std::optional<std::string> unbalanced_currency(std::span<const change> changes);
/// A currency whose accounts do not add up to zero, or nothing.
std::optional<std::string> unbalanced_currency(const table_source& stored);

} // namespace tallymesh::contracts
