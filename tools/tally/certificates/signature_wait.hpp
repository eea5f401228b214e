// Waits for the nodes to sign an order of `tally proof table` or `tally compare`. Shows
// progress on stderr. Main thread.
#pragma once

#include "tools/common/mesh.hpp"

namespace tallymesh::tally {

struct signature_state {
  bool is_complete = false;
  bool has_own = false; ///< the client's node has signed
};

/// Calls `check_status` with the status of the client's node until the signatures are complete,
/// or the time is over. The time limit is `within`, but it does not run while this node reads
/// tables. After that, the other nodes get as much time again as this node has needed, plus
/// `within`.
void await_signatures(
    client::connection& client, std::chrono::milliseconds within,
    const std::function<signature_state(const api::status& status)>& check_status);

} // namespace tallymesh::tally
