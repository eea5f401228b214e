// The row whose values an operation carries in its arguments. An erasure of this row must reach
// the operation, even if it has changed nothing. Pure; any thread.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "messages/protocol/operation.hpp"

namespace tallymesh::contract_executor {

struct named_row {
  std::string table;        ///< "contract.table"
  std::optional<bytes> key; ///< none if there is no such table, or the key is invalid in it
  std::size_t step = 0;     ///< in a set, from 1
};
/// The rows whose values `operation` carries, in order to store, expect or attach them.
std::vector<named_row> rows_named_by(const operation& operation,
                                     const contracts::contract_set& rules);

bool is_attachment(std::string_view contract, std::string_view action);

} // namespace tallymesh::contract_executor
