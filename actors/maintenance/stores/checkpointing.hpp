// The duty that begins checkpoints, computes and reports their digests (S39), and removes what
// the served ones no longer need.
#pragma once

#include "actors/maintenance/duty.hpp"

namespace tallymesh::maintenance {

duty checkpointing(node::context& context);
/// Sets context::served_checkpoints, which peers can ask for before the duty has run.
result<void> publish_checkpoints(node::context& context);

} // namespace tallymesh::maintenance
