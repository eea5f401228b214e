// What the chain no longer keeps (S42): rows below the floor of their table, and ids up to the
// horizon. Pure functions; any thread.
//
// A table can retire rows by a date in their key. A retired key leaves no trace, so an old file
// could be loaded and settled a second time. The floor prevents that: it is a date that only
// rises, and no new row can be stored below it.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "contracts/rows/overlay.hpp"

namespace tallymesh::contracts {

constexpr std::string_view floors_table = "mesh.floors", horizon_table = "mesh.horizon";

/// A date such as 2026-11-05; empty if the table has no floor yet. Costs no gas.
std::string floor_of(const contract_set& rules, const overlay& over, const table_source& below,
                     const std::string& table);
/// False if the table does not retire its rows, or `key` is none of its keys.
bool is_below_floor(const table& table, bytes_view key, std::string_view floor);

/// Ids that were executed up to this height count as unused.
block_height id_horizon(const contract_set& rules, const overlay& over,
                        const table_source& below);

} // namespace tallymesh::contracts
