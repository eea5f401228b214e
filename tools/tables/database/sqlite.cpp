// SQLite. Each value has a type of its own, whatever its column declares.
#include "tools/tables/database/drivers.hpp"

#include <sqlite3.h>

namespace tallymesh::tally::database {

namespace {

class sqlite final : public connection {
public:
  explicit sqlite(handle<sqlite3, sqlite3_close> file) : file_(std::move(file)) {}

  result<std::vector<std::string>> query(const std::string& sql) override {
    const char* rest = sql.c_str();
    // `prepare` advances `rest`, so the second call finds a further statement, if there is one.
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

class sqlite_session final : public session {
public:
  explicit sqlite_session(handle<sqlite3, sqlite3_close> file) : file_(std::move(file)) {}

  product kind() const override { return product::sqlite; }

  result<std::uint64_t> execute(const sql_fragment& sql, const row_visitor& visit) override {
    // If the file is replaced, as by a restore, our handle still has the old one, and we would
    // go on working in a file that nobody else sees. This is checked outside of transactions.
    int has_moved = 0;
    if (sqlite3_get_autocommit(file_.get()) != 0)
      sqlite3_file_control(file_.get(), "main", SQLITE_FCNTL_HAS_MOVED, &has_moved);
    if (has_moved != 0) return connection_failed("the file was replaced or removed");
    std::vector<parameter> parameters;
    const auto sent = sql.with_placeholders([&](parameter value) -> sql_fragment {
      parameters.push_back(value);
      return "?";
    });
    sqlite3_stmt* prepared = nullptr;
    int code = sqlite3_prepare_v2(file_.get(), sent.text().c_str(), -1, &prepared, nullptr);
    const handle<sqlite3_stmt, sqlite3_finalize> statement(prepared);
    for (int i = 0; code == SQLITE_OK && i < std::ssize(parameters); ++i) {
      const auto [content, is_bytes] = parameters[i];
      code = is_bytes ? sqlite3_bind_blob64(prepared, i + 1, content.data(), content.size(),
                                            SQLITE_STATIC)
                      : sqlite3_bind_text64(prepared, i + 1, content.data(), content.size(),
                                            SQLITE_STATIC, SQLITE_UTF8);
    }
    if (code != SQLITE_OK) return failure(code);
    std::vector<std::optional<std::string_view>> values(sqlite3_column_count(prepared));
    std::vector<std::string> names;
    for (int i = 0; i < std::ssize(values); ++i)
      names.emplace_back(sqlite3_column_name(prepared, i));
    while ((code = sqlite3_step(prepared)) == SQLITE_ROW) {
      for (int i = 0; i < std::ssize(values); ++i) {
        const auto* content = reinterpret_cast<const char*>(sqlite3_column_text(prepared, i));
        values[i].reset();
        if (content != nullptr) values[i].emplace(content, sqlite3_column_bytes(prepared, i));
      }
      if (visit) visit({names, values});
    }
    if (code != SQLITE_DONE) return failure(code);
    return static_cast<std::uint64_t>(sqlite3_changes64(file_.get()));
  }

private:
  error failure(int code) const {
    const bool is_of_value =
        code == SQLITE_CONSTRAINT || code == SQLITE_MISMATCH || code == SQLITE_TOOBIG;
    std::string_view sql_state; // SQLite has none, so we choose the one that fits
    if (is_of_value)
      sql_state = "23000";
    else if (code == SQLITE_BUSY)
      sql_state = "40001";
    return statement_failed(sql_state, sqlite3_errmsg(file_.get()));
  }

  handle<sqlite3, sqlite3_close> file_;
};

result<handle<sqlite3, sqlite3_close>> sqlite_file(std::string_view settings, int flags,
                                                   int lock_timeout_ms) {
  const std::string path(settings);
  sqlite3* opened = nullptr;
  const int code = sqlite3_open_v2(path.c_str(), &opened, flags, nullptr);
  handle<sqlite3, sqlite3_close> file(opened);
  if (code != SQLITE_OK) return connection_failed(path + ": " + sqlite3_errstr(code));
  sqlite3_busy_timeout(opened, lock_timeout_ms);
  // Otherwise a misspelt "column" is taken for a text, and every row has it as its value.
  sqlite3_db_config(opened, SQLITE_DBCONFIG_DQS_DML, 0, nullptr);
  return file;
}

} // namespace

result<std::unique_ptr<connection>> connect_sqlite(std::string_view settings) {
  TALLYMESH_TRY(auto file,
                sqlite_file(settings, SQLITE_OPEN_READONLY, /*lock_timeout_ms=*/30'000));
  return std::unique_ptr<connection>(std::make_unique<sqlite>(std::move(file)));
}

result<std::unique_ptr<session>> open_sqlite(std::string_view settings) {
  TALLYMESH_TRY(auto file, sqlite_file(settings, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                                       /*lock_timeout_ms=*/2000));
  // A session of SQLite fires no triggers and checks no foreign keys (session.hpp). So the
  // application's triggers do not act on the changes that `tally sync` applies (R2.1). These
  // settings concern only this connection, so the application's own writes are still captured.
  sqlite3_db_config(file.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr);
  sqlite3_db_config(file.get(), SQLITE_DBCONFIG_ENABLE_FKEY, 0, nullptr);
  std::unique_ptr<session> opened = std::make_unique<sqlite_session>(std::move(file));
  TALLYMESH_CHECK(opened->execute("pragma synchronous = full"));
  // SQLite then overwrites deleted content, so that an erased value does not stay in free
  // pages.
  TALLYMESH_CHECK(opened->execute("pragma secure_delete = on"));
  return opened;
}

} // namespace tallymesh::tally::database
