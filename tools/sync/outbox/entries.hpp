// Reads the rows of tally_outbox. An application or a trigger has written them, so they can
// contain anything. One thread.
#pragma once

#include "tools/sync/machines/applying/applier.hpp"
#include "tools/sync/operation_text.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// A row of tally_outbox. NULL is an empty text.
struct outbox_row {
  std::string number, local_table, target, action, arguments, expect, transaction, operation,
      request, key, old_key, decision, is_split, is_in_doubt, attempts, height, created_ms,
      chain_row, is_reversal, is_judged;

  /// `values`: of the section entry_columns.
  static outbox_row from(const dialect& sql, database::session::row values);
};

/// It never fails: what cannot be read is in entry::problem. `binding` is that of the row's
/// local table, and `contract` that of its target. Each can be null.
entry decode_entry(const outbox_row& stored, const table_binding* binding,
                   const contracts::contract* contract);

/// For the column row_key. NULL there means that the sender has not read the entry yet, so each
/// search for a key must decode it. An entry without a key therefore gets "-". Empty, and so
/// NULL, while its table is blocked and its key cannot be read.
inline std::string stored_key(const entry& change) {
  if (change.waits_for_table()) return "";
  return change.key.empty() ? "-" : change.key.to_text();
}
/// Calls `visit` with number, action and keys of the captured entries that satisfy `condition`.
result<void> each_captured(local_database& local, const plan& planned,
                           const sql_fragment& condition,
                           const std::function<void(const entry&)>& visit);

/// Whether an entry has this operation, which the chain has executed at this height.
result<bool> knows_operation(local_database& local, const std::string& id,
                             std::uint64_t height);

using unsent_rows = std::map<row_key, applying::local_row::outbox>;
/// E3: which of these rows, of tables that receive, have captured changes that the chain did
/// not have after the block `at`. The applier must not overwrite those. If the outbox is too
/// long to tell, all of them count as created.
result<unsent_rows> unsent_among(local_database& local, const plan& planned, std::uint64_t at,
                                 const std::set<row_key>& keys);
/// Calls `visit` with the inserts and loaded rows of the table that the chain did not have
/// after the block `at`.
result<void> each_unsent_insert(local_database& local, const table_binding& binding,
                                std::uint64_t at,
                                const std::function<void(const entry&)>& visit);

/// All rows with an entry that the chain did not have after the block `at`, be it a captured
/// change or a repair.
result<std::set<row_key>> all_unsent(local_database& local, const plan& planned,
                                     std::uint64_t at);

/// The height of the chain with which to compare a table that only sends, within the snapshot
/// that reads its rows. The entries above that height tell unsent changes from differences.
/// `run` can have sent and removed some since `head` was read, but it removes none above the
/// newest that is done.
result<std::uint64_t> height_to_compare(local_database& local, std::uint64_t head);

/// Reads a row of the application's table, and sets only `state` and `values` of the result.
/// `lock` is the end of a SELECT, or empty. Errors: also refused, if the key does not fit its
/// columns; overloaded, if the row is locked.
result<applying::local_row> read_local_row(local_database& local, const table_binding& binding,
                                           const row_key& key, const sql_fragment& lock);

} // namespace tallymesh::tally::sync
