// R4.7: takes the fields of an anonymised row out of tally_outbox and tally_undo, and keeps its
// other fields. Errors are those of the database. One thread.
#pragma once

#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

struct stored_entry {
  outbox_row stored;
  entry change;
  entry_status status = entry_status::pending;
  std::string reason, detail;
};

/// The entries of these rows of one table that the chain did not have after the block `at`,
/// ascending. `contract`: that of the table, or null.
result<std::map<row_key, std::vector<stored_entry>>>
read_entries_of_rows(local_database& local, const plan& planned,
                     const contracts::contract* contract, const std::set<row_key>& keys,
                     std::uint64_t at);

/// What has become of the row that had a key after a block.
struct followed_row {
  applying::local_row::identity local = applying::local_row::identity::same;
  std::vector<const stored_entry*> unfinished{}; ///< those that are known to be of this row
};
/// Looks either at the captured entries, or at those that an application has written.
followed_row follow_row(std::span<const stored_entry> entries, std::uint64_t at,
                        bool are_captured);

struct removed_fields {
  bool were_changed = false; ///< the entry had changed one of them in the local row
  bool is_retried = false;
};
/// Within a transaction, on the sender's thread between two rounds. An entry that may have
/// failed because of these fields is sent again without them.
result<removed_fields> remove_fields(local_database& local, const plan& planned,
                                     const stored_entry& row, const field_names& fields);

/// Of the copies up to a height.
result<void> anonymise_copies(local_database& local, const table_binding& binding,
                              const row_key& key, const field_names& fields,
                              std::uint64_t through = INT64_MAX);

} // namespace tallymesh::tally::sync
