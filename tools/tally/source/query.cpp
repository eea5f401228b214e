#include "tools/tally/source/query.hpp"

#include "configs/document.hpp"
#include "messages/base/bytes.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <soci/mysql/soci-mysql.h>
#include <soci/odbc/soci-odbc.h>
#include <soci/soci.h>

namespace tallymesh::tally {

namespace {

bool is_postgresql(const database_query& what) {
  return what.connection.starts_with("postgresql:");
}

bool is_mysql(const database_query& what) { return what.connection.starts_with("mysql:"); }

bool has_password(std::string text) {
  for (char& c : text)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return text.find("pass") != text.npos || text.find("pwd=") != text.npos;
}

result<std::string> password_of(const database_query& what) {
  if (what.password_file.empty()) {
    const char* const given = std::getenv("TALLY_DB_PASSWORD");
    return std::string(given == nullptr ? "" : given);
  }
  TALLYMESH_TRY(auto text, configs::read_bounded(what.password_file, 4096));
  while (text.ends_with('\n') || text.ends_with('\r'))
    text.pop_back();
  return text;
}

result<std::string> full_connection(const database_query& what) {
  if (has_password(what.connection))
    return make_error(
        errc::bad_config,
        "do not write the password into --db, where other users of this machine can "
        "read it; use TALLY_DB_PASSWORD or --db-password-file");
  auto out = what.connection;
  if (is_postgresql(what)) out += " client_encoding=UTF8";
  if (is_mysql(what) && out.find("charset=") == out.npos) out += " charset=utf8mb4";
  TALLYMESH_TRY(const auto password, password_of(what));
  if (password.empty()) return out;
  if (out.starts_with("odbc:")) {
    out += out.ends_with(';') ? "PWD={" : ";PWD={";
    for (const char c : password)
      out.append(c == '}' ? 2 : 1, c);
    return out + "}";
  }
  out += " password='";
  for (const char c : password) {
    if (c == '\'' || c == '\\') out += '\\';
    out += c;
  }
  return out + "'";
}

// SOCI loads its backends at run time, so the sanitizer cannot link to their types.
__attribute__((no_sanitize("vptr"))) SQLHSTMT odbc_handle(soci::details::statement_backend& x) {
  return static_cast<soci::odbc_statement_backend&>(x).hstmt_;
}
__attribute__((no_sanitize("vptr"))) MYSQL* mysql_handle(soci::details::session_backend& x) {
  return static_cast<soci::mysql_session_backend&>(x).conn_;
}

error failed(const std::exception& why) {
  std::string text = why.what();
  std::replace(text.begin(), text.end(), '\n', ' ');
  return make_error(errc::unavailable, "the query failed: " + text.substr(0, 500));
}

} // namespace

struct query_reader::state {
  soci::session session;
  std::unique_ptr<soci::statement> statement; // uses the session
  std::vector<std::string> values;
  std::vector<soci::indicator> present;
  std::size_t row = 0;
  bool in_batches = false; ///< each execution returns more rows
  std::size_t batch = 0;   ///< rows of the last execution
  MYSQL* mysql = nullptr;  ///< of the session
  std::unique_ptr<MYSQL_RES, void (*)(MYSQL_RES*)> stream{nullptr, mysql_free_result};
  SQLHSTMT odbc = nullptr; ///< of the statement

  // Like SOCI, these functions throw. `start` returns the names of the columns.
  std::vector<std::string> start(const database_query& what);
  bool fetch(std::vector<std::string_view>& cells);
  // SOCI would load the whole result of MySQL, so these use its client library.
  std::vector<std::string> start_mysql(const std::string& sql);
  bool fetch_mysql(std::vector<std::string_view>& cells);
  // SOCI cuts texts of ODBC silently: it takes a column's size in characters for bytes.
  bool fetch_odbc(std::vector<std::string_view>& cells);
};

std::vector<std::string> query_reader::state::start(const database_query& what) {
  auto sql = what.sql;
  if (is_postgresql(what)) {
    // Without a cursor, the client library would load the whole result. SOCI's option
    // `singlerow` does not work (SOCI issue 1214).
    session << "begin read only";
    session << "declare tally no scroll cursor for " + sql;
    sql = "fetch forward 1000 from tally";
    in_batches = true;
  }
  statement = std::make_unique<soci::statement>(session);
  statement->alloc();
  statement->prepare(sql, soci::details::st_one_time_query);
  auto& backend = *statement->get_backend();
  if (what.connection.starts_with("odbc:")) odbc = odbc_handle(backend);
  std::vector<std::string> names(static_cast<std::size_t>(backend.prepare_for_describe()));
  values.resize(names.size());
  present.resize(names.size());
  for (std::size_t i = 0; i < names.size(); ++i) {
    soci::data_type type{};
    backend.describe_column(static_cast<int>(i + 1), type, names[i]);
    if (odbc == nullptr) statement->exchange(soci::into(values[i], present[i]));
  }
  statement->define_and_bind();
  statement->execute(false);
  return names;
}

bool query_reader::state::fetch(std::vector<std::string_view>& cells) {
  if (stream) return fetch_mysql(cells);
  if (odbc != nullptr) return fetch_odbc(cells);
  while (!statement->fetch()) {
    if (!in_batches || std::exchange(batch, 0) == 0) return false;
    statement->execute(false);
  }
  ++batch;
  for (std::size_t i = 0; i < values.size(); ++i)
    cells.push_back(present[i] == soci::i_null ? std::string_view() : values[i]);
  return true;
}

std::vector<std::string> query_reader::state::start_mysql(const std::string& sql) {
  session << "set net_write_timeout = 3600"; // the server waits while rows are stored
  session << "start transaction read only";
  mysql = mysql_handle(*session.get_backend());
  if (mysql_real_query(mysql, sql.data(), sql.size()) != 0)
    throw soci::soci_error(mysql_error(mysql));
  stream.reset(mysql_use_result(mysql));
  std::vector<std::string> names;
  while (const auto* column = stream ? mysql_fetch_field(stream.get()) : nullptr)
    names.emplace_back(column->name);
  return names;
}

bool query_reader::state::fetch_mysql(std::vector<std::string_view>& cells) {
  const auto* found = mysql_fetch_row(stream.get());
  if (mysql_errno(mysql) != 0) throw soci::soci_error(mysql_error(mysql));
  if (found == nullptr) return false;
  const auto* sizes = mysql_fetch_lengths(stream.get());
  for (unsigned i = 0; i < mysql_num_fields(stream.get()); ++i)
    cells.emplace_back(found[i], sizes[i]);
  return true;
}

bool query_reader::state::fetch_odbc(std::vector<std::string_view>& cells) {
  const auto has_data = [&](SQLRETURN code) {
    if (code != SQL_NO_DATA && !SQL_SUCCEEDED(code))
      throw soci::odbc_soci_error(SQL_HANDLE_STMT, odbc, "reading a row");
    return code != SQL_NO_DATA;
  };
  if (!has_data(SQLFetch(odbc))) return false;
  std::array<char, 4096> part;
  SQLUSMALLINT column = 0;
  for (auto& text : values) {
    text.clear();
    ++column;
    for (SQLRETURN code = SQL_SUCCESS_WITH_INFO; code == SQL_SUCCESS_WITH_INFO;) {
      SQLLEN left = 0;
      code = SQLGetData(odbc, column, SQL_C_CHAR, part.data(), part.size(), &left);
      if (!has_data(code) || left == SQL_NULL_DATA || left == 0) break;
      text += part.data();
    }
    cells.push_back(text);
  }
  return true;
}

query_reader::query_reader(std::unique_ptr<state> made) : state_(std::move(made)) {}
query_reader::query_reader(query_reader&&) noexcept = default;
query_reader& query_reader::operator=(query_reader&&) noexcept = default;
query_reader::~query_reader() = default;

result<query_reader> query_reader::open(const database_query& what) {
  TALLYMESH_TRY(const auto connection, full_connection(what));
  auto made = std::make_unique<state>();
  text::text_row names;
  std::vector<std::string> held;
  try {
    made->session.open(connection);
    held = is_mysql(what) ? made->start_mysql(what.sql) : made->start(what);
    names.cells.assign(held.begin(), held.end());
  } catch (const std::exception& why) {
    return failed(why);
  }
  if (names.cells.empty())
    return make_error(errc::bad_config, "--query returns no columns, expected a SELECT");
  if (const auto fault = text::column_fault(names); !fault.empty())
    return make_error(errc::bad_config, "--query: " + fault);
  query_reader out(std::move(made));
  out.columns_.assign(names.cells.begin(), names.cells.end());
  return out;
}

result<bool> query_reader::next(text::text_row& out) {
  auto& x = *state_;
  out.cells.clear();
  try {
    if (!x.fetch(out.cells)) return false;
  } catch (const std::exception& why) {
    return failed(why);
  }
  out.line = ++x.row;
  out.problem.clear();
  if (!std::all_of(out.cells.begin(), out.cells.end(), is_utf8)) out.problem = "invalid UTF-8";
  return true;
}

} // namespace tallymesh::tally
