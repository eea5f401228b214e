// The task that signs certificates of consistency: for each order, this node computes the
// digest of the table as it was after the given block.
//
// An order is unsigned, begun (its digest is being computed), or signed and on its way to the
// chain. Any member can order the digest of a large table. If the node hashed it in one go, or
// the orders one after the other, that member could hold up all other tasks and orders. So each
// run hashes only a few megabytes, and the ordering nodes take turns. Progress is kept in
// memory only, so a restart begins a digest again.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task certifying();

} // namespace tallymesh::maintenance
