// Chooses the source that the file names. Errors are those of that source. One thread.
#pragma once

#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
result<std::unique_ptr<source>> open_source(const settings& file, const plan& planned,
                                            local_database& local, chain_view& chain);

/// What the log has that the chain lacks. A long backlog is counted only in part. Errors: also
/// conflict, if the log has a gap, or the held rows are not those of its position.
result<source::backlog> read_log_backlog(const plan& planned, local_database& local,
                                         chain_view& chain);

/// How much log the server keeps for us. Nothing if it keeps none.
result<std::optional<std::uint64_t>> retained_log_bytes(const plan& planned,
                                                        local_database& local);

/// Errors: bad_config, if a person must promote this database (L3).
result<void> check_log_is_original(const settings& file, const plan& planned,
                                   local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
