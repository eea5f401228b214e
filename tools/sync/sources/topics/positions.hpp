// How far the chain has the topics of a producer (K1), and which events it lacks. Errors are
// those of the brokers and the gateway. One thread.
#pragma once

#include "tools/sync/debezium/merger.hpp"
#include "tools/sync/logged_table.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The name of its row in distribution.positions.
std::string stream_of(const plan& planned, const kafka::partition_name& partition);

/// K12: the name of a second row. It says from where the partition must be read again, because
/// its table was blocked. Otherwise it is missing, or has `not_blocked`.
std::string blocked_stream_of(const plan& planned, const kafka::partition_name& partition);
inline const std::string not_blocked = "-";
std::optional<debezium::partition_progress>
blocked_since(const streaming::positions& texts, const plan& planned,
              const kafka::partition_name& partition);

/// For each partition; none if it has never been read.
result<std::vector<std::optional<debezium::partition_progress>>>
progress_in(streaming::positions texts, const plan& planned,
            const kafka::partition_list& partitions);

/// The records that the chain lacks. It counts offsets, so also repeats and tombstones.
result<source::backlog> read_topic_backlog(const plan& planned, local_database& local,
                                           chain_view& chain);

/// Its rows are read through the connection that the file names. The references must outlive
/// it.
std::unique_ptr<logged_table> open_table_in_topic(const table_binding& binding,
                                                  const plan& planned, local_database& local,
                                                  chain_view& chain);

} // namespace tallymesh::tally::sync
