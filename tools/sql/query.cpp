#include "tools/sql/query.hpp"

#include "messages/base/clock.hpp"
#include "tools/sql/language/tokens.hpp"
#include "tools/sql/tables/virtual_table.hpp"

#include <sqlite3.h>

namespace tallymesh::tally::sql {

namespace {

using database_ptr = std::unique_ptr<sqlite3, decltype(&sqlite3_close)>;
using statement_ptr = std::unique_ptr<sqlite3_stmt, decltype(&sqlite3_finalize)>;

result<database_ptr> open_database() {
  sqlite3* opened = nullptr;
  const int code = sqlite3_open_v2(":memory:", &opened,
                                   SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, nullptr);
  database_ptr database(opened, sqlite3_close);
  if (code != SQLITE_OK
      || sqlite3_exec(opened, "PRAGMA temp_store = MEMORY", {}, {}, {}) != SQLITE_OK)
    return make_error(errc::internal, std::string("SQLite: ") + sqlite3_errmsg(opened));
  // The Bloom filters of SQLite 3.38 to 3.40 ignore collations, so joins would miss rows.
  constexpr unsigned bloom_filters = 0x00080000;
  sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, opened, bloom_filters);
  return database;
}

/// SQLite's authorizer. The translator writes only SELECTs, and this refuses all else even if
/// the translator has a bug.
int allow_only_select(void*, int action, const char*, const char* function, const char*,
                      const char*) {
  const bool is_allowed =
      action == SQLITE_SELECT || action == SQLITE_READ || action == SQLITE_RECURSIVE
      || (action == SQLITE_FUNCTION && sqlite3_stricmp(function, "load_extension") != 0);
  return is_allowed ? SQLITE_OK : SQLITE_DENY;
}

int check_interrupt(void* context) {
  return static_cast<read_context*>(context)->is_interrupted;
}

/// Returns the height of the query, and lets later reads wait for it, so that they need no
/// quorum. It gets the height from a public table, so that the audit log names no row that the
/// query does not need.
result<block_height> fix_height(client::connection& client,
                                std::optional<block_height> requested_height) {
  TALLYMESH_TRY(const auto page,
                client.row_page("mesh.contracts", {{"limit", 1}, {"at", requested_height}}));
  const block_height height = page.height.value_or(0);
  client.read_after(height);
  return height;
}

/// Whether the table's contract has changed after the height of the query. Changes of its rows
/// do not count.
result<bool> has_changed_since(read_context& context, const std::string& table) {
  TALLYMESH_TRY(const auto state,
                context.client.find_row("mesh.contracts", {table.substr(0, table.find('.'))}));
  return state
         && static_cast<block_height>(number_at(state->fields, "height")) > context.height;
}

void add_notes(const table_schema& schema, bool has_star, std::vector<result_note>& notes) {
  const auto name = schema.source.name();
  if (!schema.earlier_version.empty())
    notes.push_back({"changed", name,
                     "the contract has changed since this height; " + schema.earlier_version});
  if (!schema.has_all_rows)
    notes.push_back({"own_rows", name, name + " has only the rows that you may read"});
  std::vector<std::string> hidden;
  for (const auto& each : schema.columns)
    if (each.readable_in != visibility::all_rows) hidden.push_back(each.name);
  if (has_star && !hidden.empty())
    notes.push_back({"left_out", name,
                     "* leaves out the hidden fields of " + name + ": " + joined(hidden),
                     hidden});
}

/// Returns the name of the database that gets the table, and attaches it if necessary. SQLite
/// attaches only ten, so a contract gets its own only if the query needs that.
result<std::string> database_for(query_state& state, const translation& query,
                                 const std::string& table) {
  const auto contract = table.substr(0, table.find('.'));
  if (!query.qualifying_contracts.contains(contract)) return std::string("main");
  auto name = database_of_contract(contract);
  const bool is_attached = sqlite3_db_readonly(state.database, name.c_str()) != -1;
  const auto attach = "ATTACH ':memory:' AS " + quoted_name(name);
  if (!is_attached && sqlite3_exec(state.database, attach.c_str(), {}, {}, {}) != SQLITE_OK)
    return make_error(errc::malformed, std::string(sqlite3_errmsg(state.database))
                                           + "; give the tables names with AS");
  return name;
}

result<void> add_tables(query_state& state, read_context& context, const translation& query,
                        std::optional<block_height> height, query_result& answer) {
  if (query.tables.empty()) return {};
  // The height comes first, so that no schema is older than it.
  TALLYMESH_TRY(context.height, fix_height(context.client, height));
  answer.height = context.height;
  TALLYMESH_TRY(const auto tables, context.client.tables());
  for (const auto& source : query.tables) {
    TALLYMESH_TRY(auto schema, read_schema(context.client, tables, source));
    // An earlier version of the contract may have had other keys and indexes.
    TALLYMESH_TRY(const bool is_outdated, has_changed_since(context, source.table));
    if (is_outdated && !source.is_history) {
      TALLYMESH_TRY(schema, read_schema(context.client, tables, source, context.height));
    }
    add_notes(schema, query.has_star, answer.notes);
    TALLYMESH_TRY(const auto database_name, database_for(state, query, source.table));
    TALLYMESH_CHECK(
        add_virtual_table(state, database_name, {context, std::move(schema), !is_outdated}));
  }
  return {};
}

error failure_of(const query_state& state) {
  if (state.failure) return *state.failure;
  if (sqlite3_errcode(state.database) == SQLITE_INTERRUPT) return interrupted_error();
  if (sqlite3_errcode(state.database) == SQLITE_NOMEM)
    return {errc::too_large, "the query needs more memory than there is", out_of_memory};
  std::string message = sqlite3_errmsg(state.database);
  if (message.starts_with("no such column"))
    message += "; .schema TABLE lists the columns, and texts need single quotes";
  if (message == "parser stack overflow")
    message = "the query is nested too deeply; name its parts with WITH";
  return make_error(errc::malformed, std::move(message));
}

datum datum_at(sqlite3_stmt* statement, int column) {
  const auto* data = reinterpret_cast<const char*>(sqlite3_column_text(statement, column));
  if (data == nullptr) return make_datum(kind::null);
  return {data, static_cast<std::size_t>(sqlite3_column_bytes(statement, column))};
}

result<statement_ptr> prepare(query_state& state, const translation& query) {
  sqlite3_stmt* prepared = nullptr;
  if (sqlite3_prepare_v2(state.database, query.sql.c_str(), -1, &prepared, nullptr)
      != SQLITE_OK)
    return failure_of(state);
  return statement_ptr(prepared, sqlite3_finalize);
}

result<void> execute(query_state& state, const translation& query, sqlite3_stmt* prepared,
                     query_result& answer) {
  for (int number = 0; const auto& each : query.parameters)
    sqlite3_bind_text64(prepared, ++number, each.data(), each.size(), SQLITE_STATIC,
                        SQLITE_UTF8);
  const int width = sqlite3_column_count(prepared);
  for (int i = 0; i < width; ++i)
    answer.columns.emplace_back(sqlite3_column_name(prepared, i));
  int code = 0;
  while ((code = sqlite3_step(prepared)) == SQLITE_ROW) {
    auto& row = answer.rows.emplace_back();
    row.reserve(width);
    for (int i = 0; i < width; ++i)
      row.push_back(datum_at(prepared, i));
  }
  if (code != SQLITE_DONE || state.failure) return failure_of(state);
  return {};
}

} // namespace

result<query_result> run_query(client::connection& client, std::string_view query,
                               std::optional<std::uint64_t> height,
                               const std::atomic<bool>& is_interrupted,
                               std::string_view purpose) {
  constexpr int instructions_between_checks = 10'000;
  TALLYMESH_TRY(const auto translated, translate(query));
  read_context context{client, is_interrupted};
  query_state state{.now_ms = wall_clock_ms()};
  TALLYMESH_TRY(const auto database, open_database());
  state.database = database.get();
  add_functions(state);
  query_result answer;
  TALLYMESH_CHECK(add_tables(state, context, translated, height, answer));
  // The authorizer comes after the tables, because it would refuse CREATE VIRTUAL TABLE.
  sqlite3_set_authorizer(state.database, allow_only_select, nullptr);
  sqlite3_progress_handler(state.database, instructions_between_checks, check_interrupt,
                           &context);
  TALLYMESH_TRY(const auto statement, prepare(state, translated));
  // The audit log gets the query without its values. A value in double quotes looks like a
  // name, and would stay. So we send the text only now that SQLite has resolved all names.
  client.state_purpose(purpose, without_values(query));
  TALLYMESH_CHECK(execute(state, translated, statement.get(), answer));
  answer.rows_read = context.rows;
  answer.requests = context.requests;
  return answer;
}

} // namespace tallymesh::tally::sql
