#include "tools/sync/sources/log/snapshot.hpp"

#include "tools/sync/sources/changes.hpp"

namespace tallymesh::tally::sync {

result<log_snapshot> log_snapshot::import(const settings& file, const plan& planned,
                                          const std::string& name) {
  TALLYMESH_TRY(auto reader, local_database::open(file));
  TALLYMESH_CHECK(reader.execute("import_snapshot", {{"snapshot", reader.sql().quoted(name)}}));
  return log_snapshot(planned, std::move(reader));
}

/// Keeps the table from being altered while we read it. Between the export of the snapshot and
/// this lock, it can have been rewritten, and the snapshot may then see none of its rows.
result<void> log_snapshot::lock(const table_binding& binding) {
  if (!locked_.insert(&binding).second) return {};
  TALLYMESH_CHECK(reader_.execute("lock_for_load", {{"table", binding.table.sql_name}}));
  TALLYMESH_CHECK(reader_.check_shape(binding.table));
  const auto& tables = plan_->log.tables;
  const auto oid = std::ranges::find(tables, binding.settings.local,
                                     &decltype(log_plan::tables)::value_type::second)
                       ->first;
  TALLYMESH_TRY(const bool was_rewritten, reader_.exists("was_rewritten", {{"oid", oid}}));
  if (!was_rewritten) return {};
  return make_error(errc::overloaded,
                    binding.settings.local + " was rewritten; it is read again");
}

result<void> log_snapshot::yield_to_locks() {
  TALLYMESH_TRY(const bool is_in_the_way, reader_.exists("blocks_a_lock"));
  if (!is_in_the_way) return {};
  return make_error(errc::overloaded,
                    "a statement needs a lock; the repair continues after it");
}

result<sql_fragment> log_snapshot::query_of(const table_binding& binding,
                                            const sql_fragment& condition,
                                            const sql_fragment& order) {
  TALLYMESH_CHECK(lock(binding));
  const auto columns = join(binding.fields, [](const field_binding& shared) {
    return shared.column.name.empty() ? "null" : identifier(shared.column.name);
  });
  return reader_.sql().fill("read_columns", {{"columns", columns},
                                             {"table", binding.table.sql_name},
                                             {"condition", condition},
                                             {"order", order}});
}

static row_image image_in(const table_binding& binding, database::session::row row) {
  return binding.read_columns(
      [&](std::size_t field) { return table_binding::column_text(row.values[field]); });
}

result<void> log_snapshot::read_table(const table_binding& binding,
                                      const change_source::page_visitor& visit) {
  TALLYMESH_TRY(const auto query,
                query_of(binding, "true", load_order(reader_.sql(), binding)));
  TALLYMESH_CHECK(reader_.execute("open_cursor", {{"query", query}}));
  for (;;) {
    std::vector<row_image> page;
    TALLYMESH_CHECK(reader_.each_row("fetch_from_cursor", {}, [&](database::session::row row) {
      page.push_back(image_in(binding, row));
    }));
    if (page.empty()) return reader_.execute("close_cursor");
    TALLYMESH_CHECK(visit(std::move(page)));
  }
}

/// It asks for few keys at once, without a cursor and without an order. Otherwise the server
/// would rather read the whole table each time than use the index.
result<std::map<row_key, streaming::logged_change>>
log_snapshot::read_held(const table_binding& binding, const streaming::held_rows& rows) {
  constexpr std::size_t keys_at_once = 50;
  const auto& sql = reader_.sql();
  std::vector<sql_fragment> conditions;
  for (const auto& [key, row] : rows)
    if (const auto values = key_values(*binding.declared, key))
      conditions.push_back(sql.with_literals(binding.key_condition(sql, *values)));
  // R3.1: not within `attempt`, which would hide a changed definition and release the lock.
  if (!conditions.empty()) TALLYMESH_CHECK(lock(binding));
  std::map<row_key, streaming::logged_change> stores;
  const auto note_row = [&](database::session::row row) {
    auto image = image_in(binding, row);
    if (auto key = image.key; rows.contains(key)) // the database can take two keys for equal
      stores[std::move(key)] = store_of(binding, std::move(image), /*is_insert=*/false);
  };
  const auto read_part = [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto query, query_of(binding, join(part, std::identity(), " or "), {}));
    TALLYMESH_CHECK(reader_.session().execute(query, note_row));
    return {};
  };
  // The chain can have a key that does not fit the columns.
  const auto read_fitting = [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto failure, reader_.attempt([&] { return read_part(part); }));
    if (!failure) return {};
    for (const auto& condition : part) {
      TALLYMESH_TRY(const bool fits, reader_.can_evaluate(binding.table.sql_name, condition));
      if (fits) TALLYMESH_CHECK(read_part(std::array{condition}));
    }
    return {};
  };
  TALLYMESH_CHECK(in_parts(conditions, read_fitting, keys_at_once));
  return stores;
}

} // namespace tallymesh::tally::sync
