#include "tools/sync/targets/tables/mirror_writer.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

std::string json_or_empty(const json::value& content) {
  return content.is_null() ? "" : json::serialize(content);
}

result<void> delete_mirrored(local_database& local, const table_binding& binding,
                             std::span<const mirrored_row* const> rows) {
  constexpr std::size_t rows_at_once = 200; // SQLite limits the depth of an expression
  const auto condition = [&](const mirrored_row* row) {
    return binding.key_condition(local.sql(), row->values);
  };
  return in_parts(
      rows,
      [&](const auto& part) {
        return local.write_rows("delete_rows", {{"table", binding.table.sql_name},
                                                {"condition", join(part, condition, " or ")}});
      },
      rows_at_once);
}

result<void> note_rejected(rejected_rows& rejected, const table_binding& binding,
                           const mirrored_row& row, const applying::violation& failure) {
  TALLYMESH_TRY(const auto key, row_key_of(*binding.declared, row.values));
  rejected[key] = failure;
  return {};
}

/// Halves the rows until it has found those that the database rejects.
result<void> store_mirrored(replica& transaction, const table_binding& binding,
                            std::span<const mirrored_row* const> rows,
                            std::span<const cell_row> cells, bool are_new,
                            rejected_rows& rejected) {
  if (rows.empty()) return {};
  auto& local = transaction.local;
  std::vector<std::string> names;
  for (const auto* shared : binding.columns())
    names.push_back(shared->column.name);
  const auto store = [&]() -> result<void> {
    TALLYMESH_CHECK(local.execute("enter_application"));
    TALLYMESH_CHECK(
        are_new ? local.sql().load(
            local.session(), binding.table.sql_name + " (" + join(names, identifier) + ")",
            cells)
                : local.run_all(local.sql().upsert(binding.table.sql_name, names,
                                                   binding.declared->key.size(), cells)));
    return local.execute("leave_application");
  };
  TALLYMESH_TRY(const auto failure, transaction.attempt(store));
  if (!failure) return {};
  TALLYMESH_TRY(const bool is_locked,
                failure->is_locked() ? transaction.is_locked(binding) : false);
  // If the whole table is locked, each half would fail too. The halves are written as upserts,
  // because the cause can be that the table has one of the new rows after all.
  if (const auto half = rows.size() / 2; half > 0 && !is_locked) {
    TALLYMESH_CHECK(store_mirrored(transaction, binding, rows.first(half), cells.first(half),
                                   /*are_new=*/false, rejected));
    return store_mirrored(transaction, binding, rows.subspan(half), cells.subspan(half),
                          /*are_new=*/false, rejected);
  }
  for (const auto* row : rows) {
    TALLYMESH_CHECK(note_rejected(rejected, binding, *row, *failure));
  }
  return {};
}

/// In some databases, a key that does not fit its columns fails the whole statement. No row can
/// have such a key. So the keys are halved until it is alone, and the rows of all other keys
/// are deleted.
result<void> remove_mirrored(replica& transaction, const table_binding& binding,
                             std::span<const mirrored_row* const> rows,
                             rejected_rows& rejected) {
  if (rows.empty()) return {};
  auto& local = transaction.local;
  TALLYMESH_TRY(const auto failure,
                transaction.attempt([&] { return delete_mirrored(local, binding, rows); }));
  if (!failure) return {};
  if (failure->is_locked()) {
    for (const auto* row : rows) {
      TALLYMESH_CHECK(note_rejected(rejected, binding, *row, *failure));
    }
    return {};
  }
  if (const auto half = rows.size() / 2; half > 0) {
    TALLYMESH_CHECK(remove_mirrored(transaction, binding, rows.first(half), rejected));
    return remove_mirrored(transaction, binding, rows.subspan(half), rejected);
  }
  // One key is left. If it does not fit its columns, there is no row to delete.
  TALLYMESH_TRY(const bool fits,
                local.can_evaluate(binding.table.sql_name,
                                   binding.key_condition(local.sql(), rows.front()->values)));
  return fits ? make_error(errc::refused, failure->problem) : result<void>();
}

/// A mirror that has a problem is in neither of the plan's lists of tables.
bool has_blocked_mirror(const plan& planned) {
  const auto is_unlisted = [&](const problem& found) {
    return !found.table.empty() && planned.of_local(found.table) == nullptr
           && planned.blocked_table(found.table) == nullptr;
  };
  const auto is_unfollowed = [&](const std::string& chain) {
    return planned.follower_of(chain) == nullptr;
  };
  return std::ranges::any_of(planned.problems, is_unlisted)
         && std::ranges::any_of(planned.receivers, is_unfollowed);
}

/// The rows have different keys.
result<rejected_rows> write_mirror(replica& transaction, const table_binding& binding,
                                   std::span<const mirrored_row> rows) {
  rejected_rows rejected;
  const auto columns = binding.columns();
  std::vector<const mirrored_row*> stored, deleted;
  std::vector<cell_row> cells;
  for (const auto& row : rows) {
    if (!row.exists) {
      deleted.push_back(&row);
      continue;
    }
    if (const auto cause = binding.decryption_problem(row.values); !cause.empty()) {
      TALLYMESH_CHECK(
          note_rejected(rejected, binding, row, {applying::violation::kind::rejected, cause}));
      continue;
    }
    stored.push_back(&row);
    auto& line = cells.emplace_back();
    line.reserve(columns.size());
    for (const auto* shared : columns)
      line.push_back(cell_for(*shared, row.values));
  }
  TALLYMESH_CHECK(remove_mirrored(transaction, binding, deleted, rejected));
  // Many new rows are bulk loaded, which is faster than upserts. If the table has one of them
  // after all, that fails, and `store_mirrored` falls back on upserts.
  constexpr std::size_t min_copied_rows = 20;
  const bool are_new =
      stored.size() >= min_copied_rows && std::ranges::all_of(stored, &mirrored_row::is_new);
  TALLYMESH_CHECK(store_mirrored(transaction, binding, stored, cells, are_new, rejected));
  return rejected;
}

} // namespace

result<rejected_rows> write_mirrors(replica& transaction, const plan& planned,
                                    std::map<row_key, mirrored_row> rows) {
  rejected_rows rejected;
  for (auto row = rows.begin(); row != rows.end();) {
    const auto& table = row->first.table;
    const auto& binding = *planned.receiver_of(table);
    std::vector<mirrored_row> of_table;
    for (; row != rows.end() && row->first.table == table; ++row) {
      if (row->second.exists)
        of_table.push_back(std::move(row->second));
      else if (auto key = key_values(*binding.declared, row->first))
        of_table.push_back({.values = std::move(*key), .exists = false});
    }
    TALLYMESH_CHECK(transaction.with_limited_waits([&]() -> result<void> {
      TALLYMESH_TRY(auto more, write_mirror(transaction, binding, of_table));
      rejected.merge(more);
      return {};
    }));
  }
  return rejected;
}

result<void> load_mirror_rows(replica& transaction, const table_binding& binding,
                              std::span<const mirrored_row> rows) {
  TALLYMESH_TRY(const auto rejected, write_mirror(transaction, binding, rows));
  std::vector<row_change> held;
  for (const auto& [key, cause] : rejected)
    held.push_back({.key = key, .status = inbox_status::rejected, .problem = cause.problem});
  return transaction.local.append_to_inbox(held);
}

result<void> claim_mirror_height(local_database& local, const plan& planned,
                                 std::uint64_t height) {
  // A blocked mirror misses changes, and nothing in the inbox shows that (R2.9).
  if (has_blocked_mirror(planned)) return local.set_state({{state_key::claimed_height, ""}});
  std::vector<std::string> mirrors;
  for (const auto& binding : planned.tables)
    if (binding.settings.is_mirror()) mirrors.push_back(binding.settings.chain);
  if (mirrors.empty()) return {};
  TALLYMESH_TRY(
      const bool is_waiting,
      local.exists("has_incomplete_tables", {{"targets", local.sql().text_list(mirrors)}}));
  return local.set_state(
      {{state_key::claimed_height, is_waiting ? "" : std::to_string(height)}});
}

result<void> write_history(local_database& local, const plan& planned,
                           std::span<const chain_event> events) {
  const auto& sql = local.sql();
  std::vector<cell_row> rows;
  const auto flush = [&] {
    return sql.insert(local.session(), sql.table("tally_history"), std::exchange(rows, {}));
  };
  for (const auto& event : events) {
    const auto* binding = planned.receiver_of(event.table);
    if (binding == nullptr || !binding->settings.keeps_history) continue;
    const auto key = json_or_empty(event.key.json);
    const auto row_id =
        hash(digest_kind::record, as_bytes(binding->settings.chain + key)).hex().substr(0, 32);
    if (event.kind == "erase") {
      // The earlier changes of the row can be among `rows`, and the erasure must reach them
      // too.
      TALLYMESH_CHECK(flush());
      const auto& scope = event.scope;
      auto spared = scope.spared;
      // SQL allows no empty list, and no row has the empty identity.
      spared.insert("");
      TALLYMESH_CHECK(
          local.execute("erase_from_history",
                        {{"row_id", sql.text(row_id)},
                         {"rows", scope.is_earlier_key ? "= " + sql.text(scope.identity)
                                                       : "not in " + sql.text_list(spared)}}));
      if (!event.removes_row()) continue;
    }
    // R4.5: the history can still have changes of lost blocks. The chain uses their heights and
    // numbers again, and these are the primary key, so nothing is added for now.
    if (planned.keeps_lost_rows) continue;
    auto action = event.migration ? std::string("migration") : std::string(event.action);
    if (event.kind == "erase") action = event.kind;
    rows.push_back(
        {number_cell(event.height()), number_cell(event.place().number),
         text_or_null(binding->settings.chain), text_or_null(sql.portable(key)),
         text_or_null(row_id), number_cell(static_cast<std::uint64_t>(event.time_ms)),
         text_or_null(event.author), text_or_null(event.operation), text_or_null(action),
         text_or_null(sql.portable(json_or_empty(event.before.json))),
         text_or_null(sql.portable(json_or_empty(event.after.json))),
         text_or_null(event.identity)});
  }
  return flush();
}

result<bool> empty_mirrors(local_database& local) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto state, local.state());
  // An empty `loaded_for` does not show that the rows are gone: a load can be pending.
  if (!state.is_set_up() || state.keeps_lost_rows) return false;
  TALLYMESH_TRY(const auto keys, sql.foreign_keys(local.session()));
  TALLYMESH_TRY(const auto rights, sql.rights(local.session()));
  auto removals = sql.script("clear_history");
  auto all = store_state(sql, {{state_key::loaded_for, ""},
                               {state_key::history_for, ""},
                               {state_key::claimed_height, ""}});
  for (const auto& [name, table] : state.tables)
    append(all,
           store_table_state(sql, name, table, transition(table, table_events::invalidated{})));
  for (const auto& name : state.tables_with(table_role::mirror)) {
    TALLYMESH_TRY(const auto table, local.describe_ours(name));
    const auto fires = [](const application_trigger& trigger) {
      return trigger.fires_on_replica;
    };
    const bool would_fire_triggers =
        rights.may_act_as_replica ? std::ranges::any_of(table.application_triggers, fires)
                                  : !table.application_triggers.empty();
    // Emptying the mirror must not reach into tables of the application.
    if (!table.has_mark || table.is_foreign
        || std::ranges::count(keys, table.sql_name, &foreign_key::parent_table) > 0
        || would_fire_triggers)
      continue;
    if (rights.may_act_as_replica) append(all, sql.script("act_as_replica"));
    removals.push_back(sql.fill("delete_all_rows", {{"table", table.sql_name}}));
  }
  bool has_emptied = !state.loaded_for.empty();
  const auto remove_rows = [&]() -> result<void> {
    TALLYMESH_CHECK(local.run_all(all));
    for (const auto& removal : removals) {
      TALLYMESH_TRY(const auto removed, local.run(removal));
      has_emptied = has_emptied || removed > 0;
    }
    return {};
  };
  TALLYMESH_CHECK(local.transaction(remove_rows));
  return has_emptied;
}

} // namespace tallymesh::tally::sync
