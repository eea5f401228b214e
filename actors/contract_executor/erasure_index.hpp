// The history of a row leads to the operations that changed it. This index finds the other
// operations that can contain its values (README.md, "Finding what to erase"). The executor
// writes it, and the maintenance actor reads it. Any thread.
//
// For example, a client stores a person's row, and the contract refuses it. The row does not
// change, so its history does not have this operation. But the person's data is in the batch.
// Without the index, an erasure would have to read all batches ever stored, or leave that copy.
//
// An entry (storage::erasure_index_entry) maps a subject, such as a row, to a batch. It may
// name a batch in vain, because the erasure checks each operation there.
#pragma once

#include "actors/machines/contract_executor/named_row.hpp"
#include "messages/results/erasure.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::contract_executor {

/// S33.8: the operation was refused and concerns an erased row, so its arguments are erased,
/// too. A refused operation has no events that an erasure could remove later.
inline bool is_erased_refusal(const receipt& executed) {
  return !executed.ok() && executed.events_erased;
}

/// Sets `erasures` and `erasure_index_entries` from the result of the block. `batches`: those
/// of the block, in order. `rules`: in force after it.
void add_erasure_records(storage::ledger_commit& commit, const std::vector<batch_ptr>& batches,
                         const contracts::contract_set& rules);

/// For batches from which arguments were erased after `commit` got its index entries. Removes
/// the entries with a `hashed_row_subject` for rows that only the erased operations named,
/// because the key of such a row can itself be an erased value.
void remove_erased_index_entries(storage::ledger_commit& commit,
                                 const std::vector<batch_ptr>& batches,
                                 const contracts::contract_set& rules);

// The subjects of storage::erasure_index_entry.

/// Operations that name this row, and have not changed it.
std::array<bytes, 2> subjects_of_row(std::string_view table, bytes_view key);
/// The second of these. It is used for sets, transactions, changes of a key and attachments.
bytes hashed_row_subject(std::string_view table, bytes_view key);
/// Operations that named a row which this table could not have then.
bytes subject_of_table(std::string_view table);
/// Copies of an operation that have not run in their place: they were skipped or deferred.
bytes subject_of_operation(const account_id& author, const operation_id& id);
/// Blocks with an erased refusal: any, or one from this batch. These entries have lane 0, and
/// the height as their `seq`.
bytes subject_of_refusals();
bytes subject_of_refusals(const storage::batch_place& place);

/// The changes that this order erases.
storage::history_cursor history_of(const erasure& order);

} // namespace tallymesh::contract_executor
