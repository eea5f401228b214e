// Records digests and sums of the node's audit log on the chain. Any thread.
//
// The audit log is a set of files, which the node's owner could edit to hide a read. An anchor
// puts the digest of the next lines of a file on the chain, where other organisations hold it.
// From then on, an edit of these lines shows (actors/audit/README.md). Each anchor begins where
// the last one of its file has ended, which the task reads from the chain.
#pragma once

#include "actors/maintenance/task.hpp"

namespace tallymesh::maintenance {

task anchoring(const node::context& context);

} // namespace tallymesh::maintenance
