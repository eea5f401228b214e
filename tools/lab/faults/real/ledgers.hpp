// Reads the ledgers of all nodes over REST: the blocks, and the operations that changed rows in
// each block; also the balances. Uses one thread for each node.
#pragma once

#include "messages/base/result.hpp"
#include "tools/client/connection.hpp"
#include "tools/lab/faults/history.hpp"

#include <set>

namespace tallymesh::faults {

struct node_gateway {
  struct author {
    client::http_target at;
    std::vector<operation_name> calls;
  };
  std::uint16_t node = 0;
  client::http_target at;
  std::vector<author> authors{}; ///< the parties at this node that have made calls
};
/// A call is in a copy if the node has its receipt, or shows a row of `called_contracts` that
/// it has changed.
result<std::vector<ledger_copy>>
read_ledgers(const std::vector<node_gateway>& gateways,
             const std::set<std::string>& called_contracts = {});

/// The node must be of level 1, which reads the balances of all parties.
result<settlement_copy> read_settlement(const node_gateway& gateway);

/// The number of operations in the blocks of a node from this height on.
result<std::uint64_t> count_operations(const client::http_target& at,
                                       std::uint64_t from_height);

} // namespace tallymesh::faults
