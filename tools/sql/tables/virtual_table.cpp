#include "tools/sql/tables/virtual_table.hpp"

#include "tools/sql/language/tokens.hpp"

#include <map>
#include <numeric>
#include <set>
#include <sqlite3.h>

namespace tallymesh::tally::sql {

namespace {

using row_numbers = std::vector<std::size_t>;

struct virtual_table : sqlite3_vtab {
  query_state& state;
  table_reader reader;
  /// The conditions of each plan that SQLite has considered, without their values.
  std::vector<std::vector<condition>> plans{};
  bool was_searched = false;
  std::optional<row_block> copy{};                ///< all rows
  std::map<column_numbers, row_numbers> orders{}; ///< of `copy`, by these columns
  std::set<std::size_t> unordered_slots{};        ///< in which `copy` has a hidden value

  const datum& value_in(const row_block& rows, std::size_t row, std::size_t column) const {
    return rows[row * reader.width() + reader.slot_of(column)];
  }

  /// NULL comes first. After an error, the order does not matter.
  int order_of(datum_view left, datum_view right) const {
    const bool has_left = kind_of(left) != kind::null, has_right = kind_of(right) != kind::null;
    if (!has_left) return has_right ? -1 : 0;
    if (!has_right) return 1;
    const auto order = compare(left, right);
    if (!order) state.fail(order.error());
    return order ? *order : 0;
  }

  int status_of(const result<void>& outcome) const {
    if (!outcome) state.fail(outcome.error());
    return state.failure ? SQLITE_ERROR : SQLITE_OK;
  }

  result<void> load_copy();
  const row_numbers& order_by(const column_numbers& columns);
  std::span<const std::size_t> search_copy(std::vector<condition> conditions);
};

result<void> virtual_table::load_copy() {
  row_block rows;
  for (table_reader::scan_position position; !position.has_ended;)
    TALLYMESH_CHECK(reader.scan(position, rows));
  for (std::size_t i = 0; i < rows.size(); ++i)
    if (kind_of(rows[i]) == kind::hidden) unordered_slots.insert(i % reader.width());
  copy = std::move(rows);
  return {};
}

const row_numbers& virtual_table::order_by(const column_numbers& columns) {
  const auto [entry, is_new] = orders.try_emplace(columns, 0);
  auto& rows = entry->second;
  if (!is_new) return rows;
  rows.resize(copy->size() / reader.width());
  std::iota(rows.begin(), rows.end(), 0);
  std::stable_sort(rows.begin(), rows.end(), [&](std::size_t left, std::size_t right) {
    for (const auto column : columns)
      if (const int order =
              order_of(value_in(*copy, left, column), value_in(*copy, right, column)))
        return order < 0;
    return false;
  });
  return rows;
}

/// Sorts the copy by the columns of all equalities and by one more column that has a bound. The
/// rows that satisfy these conditions are then adjacent, and each condition narrows the span by
/// two binary searches.
std::span<const std::size_t> virtual_table::search_copy(std::vector<condition> conditions) {
  std::erase_if(conditions, [&](const condition& each) {
    return unordered_slots.contains(reader.slot_of(each.column));
  });
  column_numbers columns;
  for (const auto& each : conditions)
    if (each.op == relation::eq) columns.push_back(each.column);
  const auto bound = std::ranges::find_if(
      conditions, [](const condition& each) { return each.op != relation::eq; });
  if (bound != conditions.end()) columns.push_back(bound->column);
  std::span<const std::size_t> rows = order_by(columns);
  for (const auto column : columns)
    for (const auto& predicate : conditions) {
      if (predicate.column != column) continue;
      const auto order = [&](std::size_t row) {
        return order_of(value_in(*copy, row, column), predicate.value);
      };
      // The rows with smaller values are cut off unless the condition accepts them, and then
      // likewise those with greater values. Equal values stay, even for < and >, and the cursor
      // skips them.
      const auto first = std::partition_point(rows.begin(), rows.end(), [&](std::size_t row) {
        return order(row) < 0 && !predicate.holds_for(-1);
      });
      rows = {first, std::partition_point(first, rows.end(), [&](std::size_t row) {
                return order(row) <= 0 || predicate.holds_for(1);
              })};
    }
  return rows;
}

struct table_cursor : sqlite3_vtab_cursor {
  virtual_table& table;
  std::vector<condition> conditions{};
  // The candidates are either `page` and what the scan reads later, or `copy_rows`.
  row_block page{};
  table_reader::scan_position scan{};
  std::optional<std::span<const std::size_t>> copy_rows{};
  std::size_t position = 0;

  bool is_at_end() const {
    return position >= (copy_rows ? copy_rows->size() : page.size() / table.reader.width());
  }
  const datum& value_of(std::size_t column) const {
    return copy_rows ? table.value_in(*table.copy, (*copy_rows)[position], column)
                     : table.value_in(page, position, column);
  }
  bool matches() const {
    return std::ranges::all_of(conditions, [&](const condition& each) {
      const auto& value = value_of(each.column);
      // A history hides values of an earlier version. SQLite checks each condition again, and
      // `read_column` then explains why the value cannot be used.
      if (kind_of(value) == kind::hidden) return true;
      return kind_of(value) != kind::null && each.holds_for(table.order_of(value, each.value));
    });
  }

  result<void> find_candidates();
  result<void> skip_to_match();
};

result<void> table_cursor::find_candidates() {
  page.clear();
  scan = {.has_ended = true};
  copy_rows.reset();
  position = 0;
  // A comparison with NULL is never true, so there are no candidates.
  if (std::ranges::any_of(conditions,
                          [](const auto& each) { return kind_of(each.value) == kind::null; }))
    return {};
  const bool is_first = !table.was_searched;
  table.was_searched = true;
  if (!table.copy) {
    TALLYMESH_TRY(auto selected, table.reader.select(conditions));
    if (selected) page = std::move(*selected);
    // Most tables are searched only once, and need no copy. So if the node cannot select the
    // rows of the first search, we leave the scan open, and `skip_to_match` reads its pages.
    scan.has_ended = selected || !is_first;
    if (selected || is_first) return {};
    TALLYMESH_CHECK(table.load_copy());
  }
  copy_rows = table.search_copy(conditions);
  return {};
}

result<void> table_cursor::skip_to_match() {
  for (;;) {
    while (!is_at_end() && !matches())
      ++position;
    if (!is_at_end() || scan.has_ended || table.state.failure) return {};
    page.clear();
    position = 0;
    TALLYMESH_CHECK(table.reader.scan(scan, page));
  }
}

// --- SQLite's callbacks

table_cursor& cursor_of(sqlite3_vtab_cursor* base) { return *static_cast<table_cursor*>(base); }

/// All columns are TEXT, so that SQLite converts no value. Without a rowid, it identifies rows
/// by their key, which is the same however they were read.
std::string declaration_of(const table_schema& schema) {
  std::string sql = "CREATE TABLE x(";
  for (const auto& each : schema.columns)
    sql += quoted_name(each.name) + (each.is_in_star ? " TEXT" : " TEXT HIDDEN")
           + " COLLATE exact, ";
  std::vector<std::string> key;
  for (const auto column : schema.identity)
    key.push_back(quoted_name(schema.columns[column].name));
  return sql + "PRIMARY KEY(" + joined(key) + ")) WITHOUT ROWID";
}

int connect(sqlite3* database, void* data, int, const char* const*, sqlite3_vtab** out,
            char**) {
  auto* table = static_cast<virtual_table*>(data);
  *out = table;
  return sqlite3_declare_vtab(database, declaration_of(table->reader.schema()).c_str());
}

std::optional<condition>
usable_condition(const table_schema& schema,
                 const sqlite3_index_info::sqlite3_index_constraint& constraint) {
  constexpr std::pair<int, relation> relations[] = {
      {SQLITE_INDEX_CONSTRAINT_EQ, relation::eq},
      {SQLITE_INDEX_CONSTRAINT_GT, relation::gt},
      {SQLITE_INDEX_CONSTRAINT_GE, relation::gte},
      {SQLITE_INDEX_CONSTRAINT_LT, relation::lt},
      {SQLITE_INDEX_CONSTRAINT_LE, relation::lte}};
  const auto* supported =
      std::ranges::find(relations, constraint.op, &std::pair<int, relation>::first);
  if (!constraint.usable || constraint.iColumn < 0 || supported == std::end(relations))
    return std::nullopt;
  // If we applied a condition to a hidden or encrypted value, its row would silently be
  // missing. So SQLite must ask for these values itself, and an unreadable one fails the query.
  const auto& column = schema.columns[constraint.iColumn];
  if (column.readable_in != visibility::all_rows || column.field.is_encrypted)
    return std::nullopt;
  return condition{static_cast<std::size_t>(constraint.iColumn), supported->second};
}

/// SQLite calls this for each way to use the table that it considers, and says which conditions
/// it would have values for. We keep these conditions under a number, which `start_search` gets
/// back with the values. Only here do we learn which columns the query uses.
int choose_plan(sqlite3_vtab* base, sqlite3_index_info* plan) {
  auto& table = *static_cast<virtual_table*>(base);
  const auto& schema = table.reader.schema();
  constexpr std::size_t last_bit = 63; // stands for all further columns
  for (std::size_t column = 0; column < schema.columns.size(); ++column)
    if ((plan->colUsed >> std::min(column, last_bit) & 1) != 0) table.reader.use_column(column);
  plan->idxNum = static_cast<int>(table.plans.size());
  auto& conditions = table.plans.emplace_back();
  for (int i = 0; i < plan->nConstraint; ++i)
    if (const auto usable = usable_condition(schema, plan->aConstraint[i])) {
      table.reader.use_column(usable->column);
      conditions.push_back(*usable);
      plan->aConstraintUsage[i].argvIndex = static_cast<int>(conditions.size());
    }
  plan->estimatedCost = estimated_rows(schema, conditions);
  plan->estimatedRows = static_cast<sqlite3_int64>(plan->estimatedCost);
  return SQLITE_OK;
}

int start_search(sqlite3_vtab_cursor* base, int plan, const char*, int count,
                 sqlite3_value** values) {
  auto& cursor = cursor_of(base);
  cursor.conditions = cursor.table.plans[plan];
  for (int i = 0; i < count; ++i)
    cursor.conditions[i].value = datum_in(values[i]);
  const auto started = cursor.find_candidates();
  return cursor.table.status_of(started ? cursor.skip_to_match() : started);
}

int next_row(sqlite3_vtab_cursor* base) {
  auto& cursor = cursor_of(base);
  ++cursor.position;
  return cursor.table.status_of(cursor.skip_to_match());
}

error hidden_error(const table_schema& schema, const table_column& column) {
  const bool is_partly = column.readable_in != visibility::no_rows;
  return make_error(errc::forbidden,
                    "you may not read " + column.name + " of " + schema.source.table
                        + (is_partly ? " in some of these rows; select only your own with WHERE"
                                     : "; leave it out"));
}

error undecryptable_error(const table_cursor& cursor, const table_column& column,
                          std::string_view why) {
  const auto& schema = cursor.table.reader.schema();
  if (why == contracts::encryption::masked)
    return {errc::forbidden, column.name + " is masked; send the header Tallymesh-Reveal",
            "masked"};
  if (why == earlier_version_cause)
    return make_error(
        errc::malformed,
        "some changes of " + schema.source.table + " are of an earlier version, in which "
            + column.name
            + " had another type or meaning; exclude them by _height at the start "
              "of WHERE, or read the table with --at");
  std::vector<std::string> key;
  for (const auto each : schema.key)
    key.push_back(schema.columns[each].name + " = " + to_text(cursor.value_of(each)));
  std::string reason = "its author has stored an invalid value";
  if (why == contracts::encryption::not_a_reader)
    reason = "your node is not among its readers";
  else if (why == contracts::encryption::no_scope)
    reason = "your account lacks the scope decrypt (see `tally account grant`)";
  else if (why == contracts::encryption::no_key)
    reason = "the node lacks its key (see `tally encryption share`)";
  return make_error(
      errc::forbidden,
      "cannot decrypt " + column.name + " of " + schema.source.table + " in the row with "
          + joined(key) + ", because " + reason
          + "; leave the column out, or exclude such rows by their key at the start of WHERE");
}

/// Empty unless the column has amounts of money. A row that names no currency gets "no
/// currency" as one, so that its amount cannot be added to those that have one.
std::string currency_at(const table_cursor& cursor, const table_column& column) {
  if (!column.currency_column) return column.field.currency;
  const auto& currency_value = cursor.value_of(*column.currency_column);
  return is_text(kind_of(currency_value)) && !currency_value.empty() ? to_text(currency_value)
                                                                     : "no currency";
}

int read_column(sqlite3_vtab_cursor* base, sqlite3_context* context, int column) {
  const auto& cursor = cursor_of(base);
  const auto& value = cursor.value_of(column);
  const auto& schema = cursor.table.reader.schema();
  if (kind_of(value) == kind::hidden && !content_of(value).empty())
    return cursor.table.status_of(
        undecryptable_error(cursor, schema.columns[column], content_of(value)));
  if (kind_of(value) == kind::hidden)
    return cursor.table.status_of(hidden_error(schema, schema.columns[column]));
  if (const auto currency = currency_at(cursor, schema.columns[column]);
      !currency.empty() && is_number(kind_of(value)))
    set_result(context, with_currency(value, currency));
  else
    set_result(context, value);
  return SQLITE_OK;
}

/// The module owns its one table, and deletes it when the database is closed.
int release(sqlite3_vtab*) { return SQLITE_OK; }

constexpr sqlite3_module callbacks{
    .xCreate = connect,
    .xConnect = connect,
    .xBestIndex = choose_plan,
    .xDisconnect = release,
    .xDestroy = release,
    .xOpen =
        [](sqlite3_vtab* table, sqlite3_vtab_cursor** out) {
          *out = new table_cursor{{}, *static_cast<virtual_table*>(table)};
          return SQLITE_OK;
        },
    .xClose =
        [](sqlite3_vtab_cursor* cursor) {
          delete &cursor_of(cursor);
          return SQLITE_OK;
        },
    .xFilter = start_search,
    .xNext = next_row,
    .xEof = [](sqlite3_vtab_cursor* cursor) { return cursor_of(cursor).is_at_end() ? 1 : 0; },
    .xColumn = read_column,
};

} // namespace

result<void> add_virtual_table(query_state& state, const std::string& database_name,
                               table_reader reader) {
  const auto name = reader.schema().source.name();
  // SQLite passes one pointer to all tables of a module. So each table gets a module of its
  // own, whose pointer is that table.
  const auto module_name = "module " + name;
  const auto sql = "CREATE VIRTUAL TABLE " + quoted_name(database_name) + "."
                   + quoted_name(name) + " USING " + quoted_name(module_name);
  const auto destroy = [](void* table) { delete static_cast<virtual_table*>(table); };
  if (sqlite3_create_module_v2(state.database, module_name.c_str(), &callbacks,
                               new virtual_table{{}, state, std::move(reader)}, destroy)
          == SQLITE_OK
      && sqlite3_exec(state.database, sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK)
    return {};
  return make_error(errc::internal, name + ": " + sqlite3_errmsg(state.database));
}

} // namespace tallymesh::tally::sql
