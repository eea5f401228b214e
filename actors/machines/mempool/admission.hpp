// How the mempool answers a submitted operation.
#pragma once

#include <cstdint>

namespace tallymesh::mempool {

enum class admission : std::uint8_t {
  accepted,    ///< in a batch of this node, which is stored; or carried and final (S31)
  known,       ///< the same, but it was submitted before
  conflict,    ///< another operation with this author and id is not final yet
  overloaded,  ///< the queue is full; the client can try again later
  deferred,    ///< many operations of the account wait for their turn (S33)
  over_budget, ///< the account's node has no bytes left (S34)
  over_share,  ///< the account has used its part of them
  over_limit,  ///< the account has reached a limit that its administrators have set
  too_large,
  erased,  ///< its arguments are missing, so nobody could execute it
  forked,  ///< this node's lane has forked; batches after a fork may never be executed (S1)
  retired, ///< this node has left the mesh
};

/// The operation can be accepted later.
constexpr bool is_temporary(admission verdict) {
  return verdict == admission::overloaded || verdict == admission::deferred
         || verdict == admission::over_budget || verdict == admission::over_share
         || verdict == admission::over_limit;
}

} // namespace tallymesh::mempool
