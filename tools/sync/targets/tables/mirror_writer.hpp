// Writes mirrors and tally_history, within a transaction of the caller. Only `empty_mirrors`
// begins its own. One thread.
//
// A mirror belongs to us, so its rows are not locked first, not copied for undo, and not read
// back. They are stored whole, many in a statement. Such a statement fails for a single bad row
// without naming it. So the rows are halved until the bad ones are found, and only those are
// reported as rejected.
#pragma once

#include "tools/sync/machines/applying/applier.hpp"
#include "tools/sync/survey.hpp"
#include "tools/sync/target.hpp"
#include "tools/sync/targets/tables/replica.hpp"

namespace tallymesh::tally::sync {

struct mirrored_row {
  value_map values; ///< at least the key
  bool exists = true;
  bool is_new = false; ///< the table probably lacks it
};

/// Those that the database rejects, that are locked, or that cannot be decrypted.
using rejected_rows = std::map<row_key, applying::violation>;

/// Writes the rows of all mirrors, except those that are rejected.
result<rejected_rows> write_mirrors(replica& transaction, const plan& planned,
                                    std::map<row_key, mirrored_row> rows);
/// For rows that the mirror does not have yet. The rejected ones wait in the inbox.
result<void> load_mirror_rows(replica& transaction, const table_binding& binding,
                              std::span<const mirrored_row> rows);

/// Readers take the height in tally_state for that of all mirrors. So there is none while one
/// of their rows waits.
result<void> claim_mirror_height(local_database& local, const plan& planned,
                                 std::uint64_t height);

/// Adds the changes of tables that keep a history, and removes the values of erased rows.
result<void> write_history(local_database& local, const plan& planned,
                           std::span<const chain_event> events);

/// R1.3: for an account that the node has disabled. Returns whether they had to be emptied.
result<bool> empty_mirrors(local_database& local);

} // namespace tallymesh::tally::sync
