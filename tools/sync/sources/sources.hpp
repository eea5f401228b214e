// Chooses the source that the file names. Errors are those of that source. One thread.
#pragma once

#include "tools/sync/logged_table.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The references must outlive it.
result<std::unique_ptr<source>> open_source(const settings& file, const plan& planned,
                                            local_database& local, chain_view& chain);

/// Null if the table is not sent from a log. The references must outlive it.
result<std::unique_ptr<logged_table>> open_logged_table(const table_binding& binding,
                                                        const plan& planned,
                                                        local_database& local,
                                                        chain_view& chain);

/// Whether it reads a log that can also show all rows of a table at one of its positions (L5).
bool has_snapshots(const plan& planned);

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
