#include "contracts/execution/row_keys.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"

namespace tallymesh::contracts::row_keys {

namespace {

/// The index on row, closed, left_height and left_index. So `false` in a prefix means not
/// closed.
constexpr std::uint8_t by_departure = 0;
/// Stands for the departure from the last key of a row.
constexpr change_place never;

value number(std::uint64_t content) { return static_cast<std::int64_t>(content); }

value_list entry_id(std::string_view table, bytes_view key, change_place created) {
  return {number(created.height), number(created.index), erased_row_id(table, key)};
}

value_map row_of(const table& table, const bytes& key, change_place created) {
  auto row = make_row({{"row", erased_row_id(table.full_name, key)}, {"row_key", key}});
  put_place(row, "created", created);
  return row;
}

result<void, refusal> store(transaction& tx, value_map row, change_place departure,
                            std::int64_t keys) {
  put_place(row, "left", departure);
  put(row, "keys", keys);
  put(row, "closed", false);
  return tx.put(table_name, row);
}

entry entry_of(const value_map& row) {
  return {*find(row, "row_key")->as<bytes>(), place_in(row, "created"), place_in(row, "left"),
          *find(row, "closed") == value(true)};
}

result<std::vector<value_map>, refusal> rows_ending_at(transaction& tx, const table& table,
                                                       const bytes& key) {
  return tx.find(
      table_name, by_departure,
      {erased_row_id(table.full_name, key), false, number(never.height), number(never.index)},
      max_keys);
}

} // namespace

bytes entry_key(const contract_set& rules, std::string_view table, bytes_view key,
                change_place created) {
  return key_of(*rules.find_table(table_name), entry_id(table, key, created)).value();
}

result<std::int64_t, refusal> note_departure(transaction& tx, const table& table,
                                             const bytes& key, change_place created,
                                             change_place departure) {
  TALLYMESH_TRY(const auto recorded,
                tx.get(table_name, entry_id(table.full_name, key, created)));
  // A row without an entry moves for the first time, so it has had only this key.
  const auto keys = recorded ? number_in(*recorded, "keys") : 1;
  auto row = row_of(table, key, created);
  // Once the row has an entry, `is_erased` asks only that. So a new entry takes over the last
  // order for this key. An order spares only rows that have an entry, so the last one has
  // covered this row if the row existed then.
  if (const auto before = recorded ? change_place() : tx.erased_before(table, key);
      created < before)
    put_place(row, "before", before);
  TALLYMESH_CHECK(store(tx, std::move(row), departure, keys));
  return keys;
}

result<void, refusal> note_arrival(transaction& tx, const table& table, const bytes& key,
                                   change_place created, std::int64_t keys) {
  TALLYMESH_TRY(const auto recorded,
                tx.get(table_name, entry_id(table.full_name, key, created)));
  // A row that returns to one of its earlier keys has an entry for it, and counts it already.
  if (!recorded) ++keys;
  // An erasure of this key also reaches the deleted rows that have ended here, so their keys
  // count.
  TALLYMESH_TRY(const auto deleted_here, rows_ending_at(tx, table, key));
  auto total = keys;
  for (const auto& row : deleted_here)
    total += number_in(row, "keys");
  if (total > max_keys) return refuse(outcome::out_of_range, "earlier keys");
  return store(tx, row_of(table, key, created), never, keys);
}

result<std::vector<entry>, refusal> moved_on(transaction& tx, const table& table,
                                             const bytes& key) {
  // A last key has the departure `never`, which sorts first in the index. Reading backwards
  // thus gives the latest departures first, and the last keys, which are skipped, at the end.
  TALLYMESH_TRY(const auto rows,
                tx.find(table_name, by_departure, {erased_row_id(table.full_name, key), false},
                        max_keys, /*descending=*/true));
  std::vector<entry> found;
  for (const auto& row : rows)
    if (auto other = entry_of(row); !other.is_last()) found.push_back(std::move(other));
  return found;
}

result<std::vector<entry>, refusal> keys_of(transaction& tx, change_place created) {
  TALLYMESH_TRY(
      const auto rows,
      tx.range(table_name, {number(created.height), number(created.index)}, max_keys));
  std::vector<entry> found;
  std::ranges::transform(rows, std::back_inserter(found), entry_of);
  return found;
}

result<std::vector<entry>, refusal> keys_of_rows_ending_at(transaction& tx, const table& table,
                                                           const bytes& key) {
  std::vector<entry> found;
  TALLYMESH_TRY(const auto rows, rows_ending_at(tx, table, key));
  for (const auto& row : rows) {
    TALLYMESH_TRY(auto keys, keys_of(tx, place_in(row, "created")));
    std::ranges::move(keys, std::back_inserter(found));
  }
  return found;
}

result<void, refusal> note_order(transaction& tx, const table& table, const entry& reached,
                                 const erasure_reach& order) {
  auto row = row_of(table, reached.key, reached.created);
  put_place(row, "before", order.before);
  // After an anonymising, a later erasure must find the key again, for the other fields.
  if (order.fields.empty()) put(row, "closed", true);
  return tx.put(table_name, row);
}

bool is_erased(const contract_set& rules, const table_source& tables, const change& changed,
               change_place place) {
  const auto recorded =
      tables.row(table_name, entry_key(rules, changed.table, changed.key, changed.created));
  if (recorded.row) return place < place_in(stored_row(*recorded.row), "before");
  static const overlay nothing;
  return place < erased_before(rules, nothing, tables, changed.table, changed.key);
}

} // namespace tallymesh::contracts::row_keys
