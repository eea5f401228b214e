// SQLite. Each value has a type of its own, whatever its column declares.
#include "tools/tally/database/drivers.hpp"

#include <sqlite3.h>

namespace tallymesh::tally::database {

namespace {

class sqlite final : public connection {
public:
  explicit sqlite(handle<sqlite3, sqlite3_close> file) : file_(std::move(file)) {}

  result<std::vector<std::string>> query(const std::string& sql) override {
    const char* rest = sql.c_str();
    TALLYMESH_TRY(statement_, prepare(rest));
    TALLYMESH_TRY(const auto second, prepare(rest));
    std::vector<std::string> names;
    for (int i = 0; i < sqlite3_column_count(statement_.get()); ++i)
      names.emplace_back(sqlite3_column_name(statement_.get(), i));
    if (second || names.empty() || sqlite3_stmt_readonly(statement_.get()) == 0)
      return not_a_select();
    return names;
  }

  result<bool> next(std::vector<cell>& row) override {
    const int code = statement_ ? sqlite3_step(statement_.get()) : SQLITE_DONE;
    if (code == SQLITE_DONE) {
      statement_.reset(); // another step would start it again
      return false;
    }
    if (code != SQLITE_ROW) return query_failed(sqlite3_errmsg(file_.get()));
    for (std::size_t i = 0; i < row.size(); ++i)
      row[i] = cell_at(static_cast<int>(i));
    return true;
  }

private:
  using statement = handle<sqlite3_stmt, sqlite3_finalize>;

  /// Takes the first statement from `sql`; null if there is none.
  result<statement> prepare(const char*& sql) const {
    sqlite3_stmt* prepared = nullptr;
    if (sqlite3_prepare_v2(file_.get(), sql, -1, &prepared, &sql) != SQLITE_OK)
      return query_failed(sqlite3_errmsg(file_.get()));
    return statement(prepared);
  }

  cell cell_at(int column) const {
    auto* const row = statement_.get();
    const auto content = [&](const void* data) {
      return std::string_view(static_cast<const char*>(data),
                              sqlite3_column_bytes(row, column));
    };
    switch (sqlite3_column_type(row, column)) {
    case SQLITE_INTEGER:
      return {cell_type::number, std::to_string(sqlite3_column_int64(row, column))};
    case SQLITE_FLOAT:
      return float_cell(sqlite3_column_double(row, column));
    case SQLITE_TEXT:
      return text_cell(content(sqlite3_column_text(row, column)));
    case SQLITE_BLOB:
      return bytes_cell(content(sqlite3_column_blob(row, column)));
    default:
      return {};
    }
  }

  handle<sqlite3, sqlite3_close> file_;
  statement statement_;
};

} // namespace

result<std::unique_ptr<connection>> connect_sqlite(std::string_view settings) {
  constexpr int lock_timeout_ms = 30'000;
  const std::string path(settings);
  sqlite3* opened = nullptr;
  const int code = sqlite3_open_v2(path.c_str(), &opened, SQLITE_OPEN_READONLY, nullptr);
  handle<sqlite3, sqlite3_close> file(opened);
  if (code != SQLITE_OK) return connection_failed(path + ": " + sqlite3_errstr(code));
  sqlite3_busy_timeout(opened, lock_timeout_ms);
  // Otherwise a misspelt "column" is taken for a text, and every row has it as its value.
  sqlite3_db_config(opened, SQLITE_DBCONFIG_DQS_DML, 0, nullptr);
  return std::unique_ptr<connection>(std::make_unique<sqlite>(std::move(file)));
}

} // namespace tallymesh::tally::database
