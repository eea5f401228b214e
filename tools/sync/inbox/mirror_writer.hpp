// Writes mirrors and tally_history, within a transaction. A row that the database rejects, or
// that cannot be decrypted, is noted in tally_inbox, and the others go on. One thread.
#pragma once

#include "tools/sync/survey.hpp"
#include "tools/sync/target.hpp"

namespace tallymesh::tally::sync {

struct mirrored_row {
  value_map values; ///< at least the key
  bool exists = true;
  bool is_new = false; ///< the table probably lacks it
};

/// The rows have different keys. `is_load`: none of them is in the table yet.
result<void> write_mirror(local_database& local, const table_binding& binding,
                          std::span<const mirrored_row> rows, bool is_load);

/// Adds the changes of tables that keep a history, and removes the values of erased rows.
result<void> write_history(local_database& local, const plan& planned,
                           std::span<const chain_event> events);

/// R1.3: for an account that the node has disabled. Returns whether they had to be emptied.
result<bool> empty_mirrors(local_database& local);

} // namespace tallymesh::tally::sync
