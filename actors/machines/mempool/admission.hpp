// How the mempool answers a submitted operation.
#pragma once

#include <cstdint>

namespace tallymesh::mempool {

enum class admission : std::uint8_t {
  accepted,   ///< in a batch of this node, which is stored; or carried and final (S31)
  known,      ///< the same, but it was submitted before
  conflict,   ///< another operation with this author and id is not final yet
  overloaded, ///< the queue is full; the client can try again later
  too_large,
  erased,  ///< its arguments are missing, so nobody could execute it
  forked,  ///< this node's lane has forked; batches after a fork may never be executed (S1)
  retired, ///< this node has left the mesh
};

} // namespace tallymesh::mempool
