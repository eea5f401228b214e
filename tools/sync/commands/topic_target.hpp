// The commands of `tally sync` for a file whose mirrors are topics of Kafka. Main thread.
#pragma once

#include "tools/sync/commands/common.hpp"
#include "tools/sync/commands/status/screens.hpp"

namespace tallymesh::tally::sync {

/// Writes such a file. `options` has its tables.
outcome init_topics(file_options& options, const invocation& args);
outcome check_topics(const settings& file, const invocation& args);
outcome show_topics_status(const settings& file, chain_view chain, health_evidence evidence,
                           const invocation& args);
outcome discard_lost_events(const settings& file, bool is_confirmed, const invocation& args);
outcome remove_topics(const settings& file, const invocation& args);

} // namespace tallymesh::tally::sync
