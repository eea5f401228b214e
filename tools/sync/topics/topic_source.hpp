// The source that reads Debezium's change events from Kafka (K1 to K7 in RULES.md). The merger
// makes transactions of them, and the streamer sends these, as it does those of a log. Errors
// are those of the brokers, the state file and the gateway. One thread.
#pragma once

#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
std::unique_ptr<source> open_topics(const settings& file, const plan& planned,
                                    local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
