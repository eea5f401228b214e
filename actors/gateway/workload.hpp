// Classifies requests by how long they can take. Each class has its own threads, so a request
// never waits for one of a slower class. Pure functions; any thread.
#pragma once

#include "actors/gateway/api/router.hpp"

namespace tallymesh::gateway {

enum class workload : std::uint8_t {
  quick, ///< one row, one receipt, the node's state, or a short submission
  bulk,  ///< a long submission
  page,  ///< a list or a part of a stream, of limited length
  scan,  ///< a whole table, or code of a contract: seconds
};

workload workload_of(const call& routed, std::size_t body_bytes);

} // namespace tallymesh::gateway
