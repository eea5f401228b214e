// The table `erasure.row_keys` has all keys of the rows whose key has changed, so that an
// erasure finds their whole history. A row is named by the change that has created it. Pure;
// one thread.
#pragma once

#include "contracts/execution/transaction.hpp"

namespace tallymesh::contracts::row_keys {

constexpr std::string_view table_name = "erasure.row_keys";
/// Of all rows that one erasure concerns.
constexpr std::int64_t max_keys = 1000;

/// The key in `table_name`. `table`: "contract.table"; `key`: encoded.
bytes entry_key(const contract_set& rules, std::string_view table, bytes_view key,
                change_place created);

/// Returns how many keys the row has had.
result<std::int64_t, refusal> note_departure(transaction& tx, const table& table,
                                             const bytes& key, change_place created,
                                             change_place departure);
/// `keys`: from `note_departure`. Refusals: out_of_range, beyond `max_keys`.
result<void, refusal> note_arrival(transaction& tx, const table& table, const bytes& key,
                                   change_place created, std::int64_t keys);

struct earlier_key {
  bytes key;
  change_place created, departure;
};
/// The rows that have left this key for another one, and are not erased. The last `max_keys`.
result<std::vector<earlier_key>, refusal> moved_on(transaction& tx, const table& table,
                                                   const bytes& key);

/// Notes that the rows whose last key is `key` are erased, and returns their other keys.
result<std::vector<earlier_key>, refusal> erase(transaction& tx, const table& table,
                                                const bytes& key);

/// Whether the change is of such a row. Nothing if the row has had only one key. It charges no
/// gas.
std::optional<bool> is_erased(const contract_set& rules, const table_source& tables,
                              const change& changed);

} // namespace tallymesh::contracts::row_keys
