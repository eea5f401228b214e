// The two actors of the archive (storage/archive/README.md). Each has a thread of its own,
// because it waits for a directory or a bucket.
//
// Old blocks and batches move from the stores into segments, which can be on slow or remote
// storage. If the core actors read them there, a bucket that hangs, or a peer that asks for
// years of history, would stop the node from voting. So they pass such requests to the archive
// server. It reads the answer, and hands it back to them to send.
#pragma once

#include "actors/runtime/wiring.hpp"

namespace tallymesh::archiving {

/// Each read of a change needs the versions of its contract, so the ledger keeps the executions
/// that change this table.
constexpr const char* kept_table = "mesh.contracts";

/// Writes and checks segments, in at most half of its time.
caf::actor spawn_archiver(caf::actor_system& system, node::context_ptr context);
/// Answers the requests in context::archive_queue, with at most a fifth of a processor.
caf::actor spawn_archive_server(caf::actor_system& system, node::context_ptr context);

} // namespace tallymesh::archiving
