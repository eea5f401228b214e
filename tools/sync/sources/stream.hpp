// Sends the transactions of a log, whichever source yields them, and repairs what was held (L1
// to L7 in RULES.md). After each error it begins again at the position of the chain. One
// thread.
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
