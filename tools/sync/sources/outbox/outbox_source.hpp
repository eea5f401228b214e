// The source that reads tally_outbox, which triggers and applications write. Only the holder of
// the database's lock may use it. One thread.
#pragma once

#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// Also finds out whether the database was restored. The references must outlive the source.
/// Errors: those of the database and the gateway.
result<std::unique_ptr<source>> open_outbox(const settings& file, const plan& planned,
                                            local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
