// Follows an erased row through tally_outbox, and takes its values out of the entries (R4.2,
// R4.7). Errors are those of the database. The sender's thread, between two rounds.
//
// An order names the row by its key on the chain, but the application can be ahead of the
// chain. Suppose that it has changed the key from 1 to 2, and has inserted another customer as
// 1, and that neither change is sent yet. To erase key 1 would destroy the wrong row, and the
// erased values would live on under key 2. So we go through the unsent entries in their order,
// to learn where the row is now and which entries are its own.
#pragma once

#include "tools/sync/erasure/erased_rows.hpp"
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

struct outbox_trail : row_trail {
  bool has_changed_entries = false; ///< that are not finished
};
/// The changes of a row that is erased as a whole are discarded, and those of an anonymised one
/// lose its fields. The rest of their transactions goes on. It saves `row`.
result<outbox_trail> purge_outbox(local_database& local, chain_view& chain, const plan& planned,
                                  erased_row& row, whereabouts where);

} // namespace tallymesh::tally::sync
