#include "tools/sync/outbox/declared_keys.hpp"

#include "tools/sync/planning/created_tables.hpp"

namespace tallymesh::tally::sync {

namespace {

/// How many local rows have had a key.
struct key_history {
  std::int64_t rows_now = 0;
  /// By number of an unfinished entry: 1 if it has given the key to a row, and -1 if it has
  /// taken it from one.
  std::map<std::uint64_t, int> changes;

  /// How many rows had the key before the entry `first`, or after the entry `last`, whichever
  /// is more. It starts from the present number, and takes the later changes back.
  std::int64_t rows_around(std::uint64_t first, std::uint64_t last) const {
    auto before = rows_now, after = rows_now;
    for (auto change = changes.lower_bound(first); change != changes.end(); ++change) {
      before -= change->second;
      after -= change->first > last ? change->second : 0;
    }
    return std::max(before, after);
  }
};
using key_histories = std::map<row_key, key_history>;

/// Sets `rows_now` of each key. Without an index, each query reads the whole table, so we then
/// ask only once, for all rows.
result<void> count_rows(local_database& local, const table_binding& binding,
                        key_histories& keys) {
  constexpr std::size_t keys_at_once = 200; // SQLite limits the depth of an expression
  const auto& sql = local.sql();
  const auto key_json = sql.row_json(binding.capture().key(), "tally_row");
  // The database can take different keys for equal, so the query for one part can also return
  // rows of another. Each row counts only in the part that has its exact key.
  const auto count = [&](const sql_fragment& condition, const auto& part) {
    return local.each_row(
        "read_matching_rows",
        binding.arguments(sql, {{"row", key_json}, {"condition", condition}, {"lock", ""}}),
        [&](database::session::row row) {
          const auto found =
              keys.find(binding.read(sql.restored(row["row_json"].value_or(""))).key);
          if (found != keys.end() && found->first >= part.begin()->first
              && found->first <= std::prev(part.end())->first)
            ++found->second.rows_now;
        });
  };
  if (keys.size() > keys_at_once && !has_index_on_key(binding)) return count("true", keys);
  const auto has_key = [&](const auto& item) {
    const auto values = key_values(*binding.declared, item.first);
    return values ? binding.key_condition(sql, *values) : "false";
  };
  return in_parts(
      keys, [&](const auto& part) { return count(join(part, has_key, " or "), part); },
      keys_at_once);
}

result<void> read_changes(local_database& local, const plan& planned,
                          const table_binding& binding, key_histories& keys) {
  const auto& sql = local.sql();
  const auto note = [&](const row_key& key, const entry& change, int rows) {
    if (const auto found = keys.find(key); found != keys.end())
      found->second.changes[change.number] = rows;
  };
  return each_captured(local, planned, sql.fill("is_unfinished_change", binding.arguments(sql)),
                       [&](const entry& change) {
                         if (change.is_delete()) note(change.key, change, -1);
                         if (change.adds_row()) note(change.key, change, 1);
                         note(change.old_key, change, -1);
                       });
}

void refuse(const unit& transaction, const table_binding& binding, const key_histories& keys) {
  // The rows of a load were there before all changes, whatever their numbers.
  const auto first = is_load(transaction) ? 0 : transaction.front()->number,
             last = is_load(transaction) ? 0 : transaction.back()->number;
  for (auto* change : transaction)
    each_key(*change, [&](const row_key& key) {
      if (change->table != &binding.rules || change->problem || !keys.contains(key)
          || keys.at(key).rows_around(first, last) < 2)
        return;
      change->problem = advised_error(
          errc::malformed, advice::duplicate_key,
          "several rows of " + binding.settings.local + " had the key "
              + key_text(*binding.declared, key)
              + "; leave one of them, discard this change, and run `tally sync verify`");
    });
}

} // namespace

result<void> refuse_duplicates(local_database& local, const plan& planned,
                               sending::window_read& window) {
  for (const auto& binding : planned.tables) {
    if (!binding.rules.has_declared_key) continue;
    key_histories keys;
    for (const auto& change : window.entries) // E1: what may have been sent stays as it is
      if (change.table == &binding.rules && change.operation.empty() && !change.is_reversal)
        each_key(change, [&](const row_key& key) { keys[key]; });
    if (keys.empty()) continue;
    const auto read = [&]() -> result<void> {
      TALLYMESH_CHECK(count_rows(local, binding, keys));
      return read_changes(local, planned, binding, keys);
    };
    TALLYMESH_CHECK(local.transaction(read, "begin_snapshot"));
    for (const auto& transaction : transactions_of(window.entries, window.barrier))
      if (transaction.front()->operation.empty() && !transaction.front()->is_reversal)
        refuse(transaction, binding, keys);
  }
  return {};
}

} // namespace tallymesh::tally::sync
