// The task that begins checkpoints, computes and reports their digests (S39), and removes what
// the served ones no longer need.
//
// A new node joins from a checkpoint instead of executing all blocks, so it must be able to
// trust that state. A checkpoint is begun by an operation, then hashed by each node in short
// turns, and certified when a quorum has reported the same digest. A node serves only a
// certified one that matches its own digest. If its own differs, its tables are wrong, and
// `why` says so.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task checkpointing(node::context& context);
/// Sets context::served_checkpoints, which peers can ask for before the task has run.
result<void> publish_checkpoints(node::context& context);

} // namespace tallymesh::maintenance
