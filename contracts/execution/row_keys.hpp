// The table `erasure.row_keys` has all keys of the rows whose key has changed, so that an
// erasure finds their whole history. A row is named by the change that has created it. Pure;
// one thread.
//
// Say a customer's row moves from key A to key B, and another customer then gets key A. Erasing
// B must also remove the first row's history under A, or its values would stay readable. It
// must not touch the second row. The key alone cannot tell the two apart.
//
// So a row gets one entry for each of its keys, from its first move on. The entry has the
// change by which the row has left that key, and how far orders have erased its history there.
// A row that has never moved has no entry; erased_rows.hpp covers it.
#pragma once

#include "contracts/execution/transaction.hpp"
#include "messages/results/erasure.hpp"

namespace tallymesh::contracts::row_keys {

constexpr std::string_view table_name = "erasure.row_keys";
/// An erasure writes an order for each key. So this limits the keys of all rows that one
/// erasure concerns: a row, and the deleted ones that have ended under the same key.
constexpr std::int64_t max_keys = 1000;

/// The key in `table_name`. `table`: "contract.table"; `key`: encoded.
bytes entry_key(const contract_set& rules, std::string_view table, bytes_view key,
                change_place created);

/// Records that the row has left `key` by the change `departure`. Returns how many keys the row
/// has had.
result<std::int64_t, refusal> note_departure(transaction& tx, const table& table,
                                             const bytes& key, change_place created,
                                             change_place departure);
/// Records that `key` is now the last key of the row. `keys`: from `note_departure`. Refusals:
/// out_of_range, beyond `max_keys`.
result<void, refusal> note_arrival(transaction& tx, const table& table, const bytes& key,
                                   change_place created, std::int64_t keys);

/// One key of one row.
struct entry {
  bytes key;
  change_place created;
  change_place departure; ///< height 0: this is its last key
  bool is_closed = false; ///< the row was erased under this key, and not only anonymised

  bool is_last() const { return departure.height == 0; }
};
/// The open entries of rows that have left this key for another one. The last `max_keys`.
result<std::vector<entry>, refusal> moved_on(transaction& tx, const table& table,
                                             const bytes& key);
/// All keys of one row.
result<std::vector<entry>, refusal> keys_of(transaction& tx, change_place created);
/// All keys of the rows whose last key is `key`, unless they are closed there.
result<std::vector<entry>, refusal> keys_of_rows_ending_at(transaction& tx, const table& table,
                                                           const bytes& key);
/// Notes that an order has reached this entry.
result<void, refusal> note_order(transaction& tx, const table& table, const entry& reached,
                                 const erasure_reach& order);

/// Whether one of the orders so far covers the change at `place`. This is erasure_reach::covers
/// for a node that has the tables, but not the orders' blocks. It charges no gas.
bool is_erased(const contract_set& rules, const table_source& tables, const change& changed,
               change_place place);

} // namespace tallymesh::contracts::row_keys
