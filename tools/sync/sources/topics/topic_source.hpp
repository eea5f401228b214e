// The source that reads Debezium's change events from Kafka (K1 to K7, K11 in RULES.md). The
// merger makes transactions of them. Its streams are the partitions, and its main position
// names the cluster. Errors are those of the brokers, the state file and the gateway. One
// thread.
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
std::unique_ptr<change_source> make_topic_source(const settings& file, const plan& planned,
                                                 local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
