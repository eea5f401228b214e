// The state of a synchronisation table by table, for the node, which tells the mesh whether the
// copy is in sync. Others may know of some of its tables only, so each problem must be
// attributed to its table. Errors are those of the database. One thread.
#pragma once

#include "tools/sync/commands/status/status.hpp"

namespace tallymesh::tally::sync {

/// `now`: what read_status has just found.
result<api::sync_report::copy_progress> read_copy_progress(const settings& file,
                                                           const std::string& copy_name,
                                                           local_database& local,
                                                           const status& now);

} // namespace tallymesh::tally::sync
