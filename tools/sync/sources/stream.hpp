// Sends the transactions of a log, whichever source yields them, and repairs what was held (L1
// to L7 in RULES.md). One thread.
//
// It is the loop around a `change_source` and a `stream_sender`. A round reads from the source,
// submits operations, and reads on while it waits for their receipts. If a repair is due, the
// source stops at the point whose rows it can show. When all before that is on the chain, the
// repair runs, and then the stream goes on.
//
// After an error, nobody knows which of the queued transactions the chain has. So source and
// sender are dropped, and the next call opens new ones at the position of the chain.
#pragma once

#include "tools/sync/sources/stream_sender.hpp"

namespace tallymesh::tally::sync {

using source_factory = std::function<std::unique_ptr<change_source>()>;

/// The references must outlive it. `maintain`: further work for source::maintain.
std::unique_ptr<source> open_stream(const plan& planned, local_database& local,
                                    chain_view& chain, source_factory make_source,
                                    stream_options options,
                                    std::function<result<void>()> maintain = {});

} // namespace tallymesh::tally::sync
