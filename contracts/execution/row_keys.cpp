#include "contracts/execution/row_keys.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"

namespace tallymesh::contracts::row_keys {

namespace {

constexpr std::uint8_t by_departure = 0;
/// Stands for the departure from the last key of a row.
constexpr change_place never;

value number(std::uint64_t content) { return static_cast<std::int64_t>(content); }

value_list entry_id(std::string_view table, bytes_view key, change_place created) {
  return {number(created.height), number(created.index), erased_row_id(table, key)};
}

change_place place_in(const value_map& entry, const std::string& name) {
  return {static_cast<block_height>(number_in(entry, name + "_height")),
          static_cast<std::uint32_t>(number_in(entry, name + "_index"))};
}

result<void, refusal> store(transaction& tx, const table& table, const bytes& key,
                            change_place created, change_place departure, std::int64_t keys) {
  return tx.put(table_name, make_row({{"created_height", number(created.height)},
                                      {"created_index", number(created.index)},
                                      {"row", erased_row_id(table.full_name, key)},
                                      {"row_key", key},
                                      {"left_height", number(departure.height)},
                                      {"left_index", number(departure.index)},
                                      {"keys", keys},
                                      {"erased", false}}));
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
  TALLYMESH_TRY(const auto known, tx.get(table_name, entry_id(table.full_name, key, created)));
  const auto keys = known ? number_in(*known, "keys") : 1;
  TALLYMESH_CHECK(store(tx, table, key, created, departure, keys));
  return keys;
}

result<void, refusal> note_arrival(transaction& tx, const table& table, const bytes& key,
                                   change_place created, std::int64_t keys) {
  TALLYMESH_TRY(const auto known, tx.get(table_name, entry_id(table.full_name, key, created)));
  if (!known) ++keys;
  TALLYMESH_TRY(const auto deleted_here, rows_ending_at(tx, table, key));
  auto total = keys;
  for (const auto& entry : deleted_here)
    total += number_in(entry, "keys");
  if (total > max_keys) return refuse(outcome::out_of_range, "earlier keys");
  return store(tx, table, key, created, never, keys);
}

result<std::vector<earlier_key>, refusal> moved_on(transaction& tx, const table& table,
                                                   const bytes& key) {
  TALLYMESH_TRY(const auto entries,
                tx.find(table_name, by_departure, {erased_row_id(table.full_name, key), false},
                        max_keys, true));
  std::vector<earlier_key> found;
  for (const auto& entry : entries)
    if (const auto departure = place_in(entry, "left"); departure != never)
      found.push_back({key, place_in(entry, "created"), departure});
  return found;
}

result<std::vector<earlier_key>, refusal> erase(transaction& tx, const table& table,
                                                const bytes& key) {
  std::vector<earlier_key> found;
  TALLYMESH_TRY(const auto rows, rows_ending_at(tx, table, key));
  for (const auto& row : rows) {
    const auto created = place_in(row, "created");
    TALLYMESH_TRY(
        auto entries,
        tx.range(table_name, {number(created.height), number(created.index)}, max_keys));
    for (auto& entry : entries) {
      if (const auto departure = place_in(entry, "left"); departure != never)
        found.push_back({*find(entry, "row_key")->as<bytes>(), created, departure});
      put(entry, "erased", true);
      TALLYMESH_CHECK(tx.put(table_name, entry));
    }
  }
  return found;
}

std::optional<bool> is_erased(const contract_set& rules, const table_source& tables,
                              const change& changed) {
  const auto entry =
      tables.row(table_name, entry_key(rules, changed.table, changed.key, changed.created));
  if (!entry.row) return std::nullopt;
  return row_view(*entry.row).value_of("erased") == value(true);
}

} // namespace tallymesh::contracts::row_keys
