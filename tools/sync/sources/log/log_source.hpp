// The log of PostgreSQL as a source (L2, L3, L8 and L9 in RULES.md). One thread.
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
std::unique_ptr<change_source> make_log_source(const settings& file, const plan& planned,
                                               local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
