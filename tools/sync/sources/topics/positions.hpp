// How far the chain has the topics of a producer (K1), and which events it lacks. Errors are
// those of the brokers and the gateway. One thread.
#pragma once

#include "tools/sync/debezium/merger.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The name of its row in distribution.positions.
std::string stream_of(const plan& planned, const kafka::partition_name& partition);

/// For each partition; none if it has never been read.
result<std::vector<std::optional<debezium::partition_progress>>>
progress_in(streaming::positions texts, const plan& planned,
            const kafka::partition_list& partitions);

/// The records that the chain lacks. It counts offsets, so also repeats and tombstones.
result<source::backlog> read_topic_backlog(const plan& planned, local_database& local,
                                           chain_view& chain);

/// Visits the rows that events change after the block at `height`, until `visit` returns false.
/// It waits a few seconds for the producer to catch up with its database. Errors: also
/// conflict, after a TRUNCATE.
result<void> each_unsent_row(const table_binding& binding, const plan& planned,
                             local_database& local, chain_view& chain, std::uint64_t height,
                             const std::function<bool(const row_image&)>& visit);

} // namespace tallymesh::tally::sync
