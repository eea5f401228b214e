// What happens to the tables tally_* outside of the rounds. Errors are those of the database
// and the gateway. The sender's thread, between two rounds.
//
// Either side can go back in time. After a recovery, the mesh can lack blocks that our entries
// count as done. After a restore, the outbox can have entries as pending that the chain has
// executed. This file notices both, and removes old entries.
#pragma once

#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// E6: by so much, the clock of the database may be ahead of the chain's.
inline constexpr std::int64_t max_clock_skew_ms = 60'000;

/// After a recovery of the mesh, sends the entries again whose blocks may be lost. They keep
/// their ids, so none is executed twice. Returns the recovery, if there is one that this
/// database had not dealt with.
result<std::optional<api::recovery>> notice_recovery(local_database& local, chain_view& chain);
using lost_operations = std::map<const table_binding*, std::string>;
/// E6: the signs that the database was restored. For each table, an operation of this outbox
/// that the chain has and the outbox lacks, unless that has been noticed before. No process may
/// be sending. Errors: also unavailable, while such an operation can be in an archive that the
/// node cannot read.
result<lost_operations> find_restore(local_database& local, chain_view& chain,
                                     const plan& planned, std::uint64_t keep_days);
/// If `find_restore` finds one, the unfinished entries are in doubt, and the tables that only
/// send are compared.
result<void> notice_restore(local_database& local, chain_view& chain, const plan& planned,
                            std::uint64_t keep_days);
/// R6.1: the captured tables whose catalog has changed since `note_fingerprints`.
std::vector<std::string> bypassed_tables(const sync_state& state, const plan& planned);
/// Asks for a comparison of these, and stores the present fingerprints.
result<void> note_fingerprints(local_database& local, const plan& planned);
/// Removes the captured changes that the chain got below `settled_height`, and other finished
/// entries and copies for undo that are older than `days`. One call does a bounded part.
result<void> remove_old_entries(local_database& local, const plan& planned, std::uint64_t days,
                                std::uint64_t settled_height);

/// Other suspicions are stored as texts for people. This one is a code, because the comparison
/// must recognise it (L5).
inline const std::string bypass_suspicion = "capture_bypassed";

/// Only the copies for undo.
result<void> remove_old_copies(local_database& local, std::uint64_t days);

} // namespace tallymesh::tally::sync
