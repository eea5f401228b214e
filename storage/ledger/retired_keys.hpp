// A retired key has no record in `rows`. The database `retired` leads to the change that has
// retired it, with one record for a range of keys (README.md, "Retired rows"). Internal to
// storage/; any thread.
//
// Retention removes old rows to free their space, which a record for each key would take again.
// But without any record, the history of such a row could not be found, and a read at an old
// height would lack it. The retirements of a range are neighbours in their execution, in key
// order. So one record, under the last key of the range, and a binary search are enough.
#pragma once

#include "storage/ledger/ledger_records.hpp"

namespace tallymesh::storage::ledger_records {

/// Consecutive changes of a block, with ascending keys.
struct retired_range {
  change_place first;
  std::uint32_t count = 0;
  bool is_transient = false;
  bytes first_key;
};
retired_range to_retired_range(bytes_view key, bytes_view value);
/// `changes`: the range, which begins at `first`.
void put_retired_range(write_transaction& tx, const table_record& table, change_place first,
                       std::span<const change> changes);

/// The record of the key in `rows`; for a retired one, that of a row which its last change has
/// deleted. It can read the archive.
stored_row any_row(const transaction& tx, const table_record& table, bytes_view key);

using row_visitor = std::function<bool(bytes_view key, const stored_row&)>;
/// Visits the records of `rows`, and in the same order the keys that were retired after
/// `height`, until `visit` returns false. Fails with is_archived if these are not known.
void walk_rows_since(const transaction& tx, std::string_view table, block_height height,
                     const walk_range& range, const row_visitor& visit);

/// Fails with is_archived unless the ledger knows all keys that were retired after `height`.
void require_retired_keys(const table_record& table, block_height height);

} // namespace tallymesh::storage::ledger_records
