// L5: makes the chain equal to a snapshot of the database. This is the initial load, the remedy
// for a gap, and the retry of held rows. Errors are those of the database and the gateway. One
// thread.
#pragma once

#include "tools/sync/log/streamer_driver.hpp"
#include "tools/sync/source.hpp"

namespace tallymesh::tally::sync {

/// Repairs the tables and the rows that the state asks for. `reader` must be in a transaction
/// with the snapshot. The chain must have the log up to the snapshot, unless all tables are
/// repaired. Errors: also overloaded, if it is to be repeated with another snapshot.
result<void> repair_from_snapshot(const plan& planned, local_database& local,
                                  local_database& reader, chain_view& chain,
                                  streamer_driver& sender, std::uint64_t snapshot_lsn,
                                  const load_progress& progress);

} // namespace tallymesh::tally::sync
