// The log of PostgreSQL as a source (L2, L3, L8 and L9 in RULES.md). One thread.
//
// It reads the stream of a logical replication slot. The slot is confirmed only up to the
// position on the chain, so the server keeps all that the chain lacks. After a start, the
// stream can repeat changes that the chain has, and a `log_cursor` tells them apart.
//
// A repair needs the rows exactly as they are at a position of the log. With an ordinary query,
// we could not tell which of the transactions in the stream it has seen. But a new slot exports
// a snapshot together with its position. So we create a temporary one, let the stream run up to
// that position, and read the rows there. If our own slot is missing or unusable, the new one
// replaces it, and all tables are repaired (L2).
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
std::unique_ptr<change_source> make_log_source(const settings& file, const plan& planned,
                                               local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
