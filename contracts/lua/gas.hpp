// Gas prices of table operations. One gas is about a nanosecond. vm_gas.hpp has the prices of
// running Lua code. Prices are part of the VM's digest, which genesis contains: all nodes must
// use the same.
#pragma once

#include <cstdint>

namespace tallymesh::contracts {

struct gas_prices {
  std::uint64_t operation = 2000; ///< each operation, with its receipt
  std::uint64_t look_up = 800;    ///< reading a row by its key
  std::uint64_t walk = 1500;      ///< starting a range query
  std::uint64_t visited = 150; ///< each row or index entry of a range, including deleted ones
  std::uint64_t write = 1500;  ///< storing or deleting a row
  std::uint64_t index = 400;   ///< each index of a written row
  std::uint64_t byte = 1;      ///< each byte of rows read or written, and of events
  std::uint64_t event = 200;
  std::uint64_t call = 500;         ///< calling an action
  std::uint64_t value = 50;         ///< each value of the arguments, and of a decoded row
  std::uint64_t comparison = 5;     ///< each step of a search in a list, such as the nodes
  std::uint64_t signature = 60'000; ///< checking one
};
inline constexpr gas_prices prices;

/// The separate budget for long work that the mesh has decided, such as closing a period.
constexpr std::uint64_t activation_gas = 5'000'000'000;
/// For loading a new version of a contract, its `migrate`, and the rows that it changes.
constexpr std::uint64_t migration_gas = 400'000'000;
/// A version without `migrate` is activated in steps if its rows need more than this.
constexpr std::uint64_t at_once_gas = 50'000'000;
/// A step ends after the row with which its gas exceeds this.
constexpr std::uint64_t step_gas = 20'000'000;
/// An index entry that a step adds or removes. Most of them change a page of their own.
constexpr std::uint64_t step_entry_gas = 4'000;
/// An index entry that a step adds to a sorted run.
constexpr std::uint64_t run_entry_gas = 800;
/// Finding the author of a row that a migration rewrites, in the block that stored it.
constexpr std::uint64_t authorship_gas = 10'000;
/// The limit for one run of a table's `migrate`. A row that has kept to it gets more when it is
/// converted again, since another VM can have come into force.
constexpr std::uint64_t max_migrated_row_gas = 5'000'000,
                        max_converted_row_gas = 4 * max_migrated_row_gas;

/// An operation with a lower limit gets no separate budget.
constexpr std::uint64_t min_gas_for_long_work = 100'000;

/// The gas limit of an operation.
constexpr std::uint64_t default_operation_gas = 50'000'000;

} // namespace tallymesh::contracts
