// The log of PostgreSQL as a source (L1 to L8 in RULES.md). One thread.
#pragma once

#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it. Its errors: also bad_config, if a person must promote this
/// database.
std::unique_ptr<source> open_log(const settings& file, const plan& planned,
                                 local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
