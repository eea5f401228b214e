// The commands of `tally sync` for a file with the section [files]. Main thread.
#pragma once

#include "tools/sync/commands/common.hpp"
#include "tools/sync/commands/status/screens.hpp"

namespace tallymesh::tally::sync {

/// `tally sync files`, which writes such a file.
void add_files(command& parent);

outcome check_files(const settings& file, const invocation& args);
outcome show_files_status(const settings& file, chain_view chain, health_evidence evidence,
                          const invocation& args);
outcome discard_lost_files(const settings& file, bool is_confirmed, const invocation& args);
outcome remove_files(const settings& file, bool is_confirmed, const invocation& args);

} // namespace tallymesh::tally::sync
