// The row whose values an operation carries in its arguments. An erasure of this row must reach
// the operation, even if it has changed nothing. Pure; any thread.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "messages/protocol/operation.hpp"

namespace tallymesh::contract_executor {

struct named_row {
  std::string table;        ///< "contract.table"
  std::optional<bytes> key; ///< none if there is no such table, or the key is invalid in it
};
/// The row whose values the step carries: to store them, to expect them, or to attach them.
std::optional<named_row> row_named_by(const operation_step& step,
                                      const contracts::contract_set& rules);

bool is_attachment(std::string_view contract, std::string_view action);

} // namespace tallymesh::contract_executor
