// The two actors of the archive (storage/archive/README.md). Each has a thread of its own,
// because it waits for a directory or a bucket.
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
