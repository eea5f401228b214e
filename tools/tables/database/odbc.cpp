// Other databases, through unixODBC. What a driver cannot be trusted to deliver exactly is
// unreadable.
#include "tools/tables/database/drivers.hpp"

#include <algorithm>
#include <array>
#include <regex>
#include <sql.h>
#include <sqlext.h>

namespace tallymesh::tally::database {

namespace {

template <SQLSMALLINT type>
void odbc_release(SQLHANDLE handle) {
  if constexpr (type == SQL_HANDLE_DBC) {
    SQLEndTran(type, handle, SQL_ROLLBACK);
    SQLDisconnect(handle);
  }
  SQLFreeHandle(type, handle);
}

template <SQLSMALLINT type>
using odbc_handle = handle<void, odbc_release<type>>;

template <SQLSMALLINT type>
odbc_handle<type> odbc_allocate(SQLHANDLE parent) {
  SQLHANDLE allocated = nullptr;
  SQLAllocHandle(type, parent, &allocated);
  return odbc_handle<type>(allocated);
}

SQLCHAR* odbc_text(const char* text) {
  return reinterpret_cast<SQLCHAR*>(const_cast<char*>(text));
}

std::string odbc_message(SQLSMALLINT type, SQLHANDLE subject) {
  std::array<char, 1024> text{};
  SQLGetDiagRec(type, subject, 1, nullptr, nullptr, odbc_text(text.data()), text.size(),
                nullptr);
  return text.data();
}

bool odbc_matches(const std::string& text, const char* pattern) {
  return std::regex_search(text, std::regex(pattern, std::regex::icase));
}

/// ODBC has no code for a missing password, so we look for the words of PostgreSQL and MariaDB.
error odbc_connection_failed(const std::string& message) {
  return connection_failed(message,
                           odbc_matches(message, "no password supplied|using password: NO"));
}

class odbc final : public connection {
public:
  result<void> open(const std::string& settings) {
    environment_ = odbc_allocate<SQL_HANDLE_ENV>(nullptr);
    SQLSetEnvAttr(environment_.get(), SQL_ATTR_ODBC_VERSION,
                  reinterpret_cast<SQLPOINTER>(SQL_OV_ODBC3), 0);
    session_ = odbc_allocate<SQL_HANDLE_DBC>(environment_.get());
    auto* const session = session_.get();
    // The access mode is only a hint, so the transaction is also rolled back.
    SQLSetConnectAttr(session, SQL_ATTR_ACCESS_MODE,
                      reinterpret_cast<SQLPOINTER>(SQL_MODE_READ_ONLY), 0);
    std::array<char, 256> product{};
    if (!SQL_SUCCEEDED(SQLDriverConnect(session, nullptr, odbc_text(settings.c_str()), SQL_NTS,
                                        nullptr, 0, nullptr, SQL_DRIVER_NOPROMPT))
        || !SQL_SUCCEEDED(SQLSetConnectAttr(
            session, SQL_ATTR_AUTOCOMMIT, reinterpret_cast<SQLPOINTER>(SQL_AUTOCOMMIT_OFF), 0))
        || !SQL_SUCCEEDED(
            SQLGetInfo(session, SQL_DBMS_NAME, product.data(), product.size(), nullptr)))
      return odbc_connection_failed(odbc_message(SQL_HANDLE_DBC, session));
    product_ = product.data();
    return {};
  }

  result<std::vector<std::string>> query(const std::string& sql) override {
    // Some drivers run a statement in order to describe it, and some run several.
    const bool has_inner_semicolon = sql.find(';') < sql.find_last_not_of("; \t\r\n");
    if (!begins_like_select(sql) || has_inner_semicolon) return not_a_select();
    statement_ = odbc_allocate<SQL_HANDLE_STMT>(session_.get());
    // The result is ignored, because not every database knows this statement.
    SQLExecDirect(statement_.get(), odbc_text("set transaction read only"), SQL_NTS);
    SQLSMALLINT count = 0;
    if (!SQL_SUCCEEDED(SQLExecDirect(statement_.get(), odbc_text(sql.c_str()), SQL_NTS))
        || !SQL_SUCCEEDED(SQLNumResultCols(statement_.get(), &count)))
      return failure();
    if (count == 0) return not_a_select();
    std::vector<std::string> names;
    for (SQLUSMALLINT number = 1; number <= count; ++number) {
      std::array<char, 1024> name{}, type_name{};
      SQLSMALLINT type = 0;
      if (!SQL_SUCCEEDED(SQLDescribeCol(statement_.get(), number, odbc_text(name.data()),
                                        name.size(), nullptr, &type, nullptr, nullptr, nullptr))
          || !SQL_SUCCEEDED(SQLColAttribute(statement_.get(), number, SQL_DESC_TYPE_NAME,
                                            type_name.data(), type_name.size(), nullptr,
                                            nullptr)))
        return failure();
      names.emplace_back(name.data());
      columns_.push_back({number, trusted_type(type, type_name.data()), type_name.data()});
    }
    return names;
  }

  result<bool> next(std::vector<cell>& row) override {
    const auto code = SQLFetch(statement_.get());
    if (code == SQL_NO_DATA) return false;
    if (!SQL_SUCCEEDED(code)) return failure();
    for (std::size_t i = 0; i < columns_.size(); ++i) {
      TALLYMESH_TRY(row[i], cell_at(columns_[i]));
    }
    return true;
  }

private:
  struct column {
    SQLUSMALLINT number; ///< from 1
    SQLSMALLINT type;
    std::string type_name;
  };

  error failure() const {
    return query_failed(odbc_message(SQL_HANDLE_STMT, statement_.get()));
  }

  /// SQL_UNKNOWN_TYPE for what drivers change: they move times into the zone of the client or
  /// the session and drop the zone, and some pass floats and money through rounded text.
  SQLSMALLINT trusted_type(SQLSMALLINT type, const std::string& name) const {
    const bool is_float = type == SQL_REAL || type == SQL_FLOAT || type == SQL_DOUBLE;
    const bool is_mysql = odbc_matches(product_, "mysql|mariadb");
    if (odbc_matches(name, "tz$|with.* zone|offset")
        || (is_mysql && (type == SQL_REAL || odbc_matches(name, "^(timestamp|bit)")))
        || (is_float && (odbc_matches(name, "money") || odbc_matches(product_, "sqlite"))))
      return SQL_UNKNOWN_TYPE;
    return type;
  }

  template <class Float>
  result<cell> float_at(const column& described, SQLSMALLINT c_type) const {
    Float number = 0;
    SQLLEN length = 0;
    if (!SQL_SUCCEEDED(SQLGetData(statement_.get(), described.number, c_type, &number,
                                  sizeof number, &length)))
      return failure();
    return length == SQL_NULL_DATA ? cell() : float_cell(number);
  }

  /// The whole value, however long it is; nothing for NULL.
  result<std::optional<std::string>> content_at(const column& described,
                                                SQLSMALLINT c_type) const {
    std::array<char, 4096> part;
    // The driver ends each part of a text with a NUL, which takes one byte of the buffer.
    const SQLLEN room = part.size() - (c_type == SQL_C_CHAR ? 1 : 0);
    for (std::string content;;) {
      SQLLEN left = 0;
      const auto code = SQLGetData(statement_.get(), described.number, c_type, part.data(),
                                   part.size(), &left);
      if (code == SQL_NO_DATA) return std::optional(std::move(content));
      if (!SQL_SUCCEEDED(code)) return failure();
      if (left == SQL_NULL_DATA) return std::optional<std::string>();
      const bool is_last = left != SQL_NO_TOTAL && left <= room;
      content.append(part.data(), is_last ? left : room);
      if (is_last) return std::optional(std::move(content));
    }
  }

  result<cell> cell_at(const column& described) const {
    const auto type = described.type;
    if (type == SQL_REAL) return float_at<float>(described, SQL_C_FLOAT);
    if (type == SQL_FLOAT || type == SQL_DOUBLE)
      return float_at<double>(described, SQL_C_DOUBLE);
    const bool is_binary =
        type == SQL_BINARY || type == SQL_VARBINARY || type == SQL_LONGVARBINARY;
    TALLYMESH_TRY(const auto content,
                  content_at(described, is_binary ? SQL_C_BINARY : SQL_C_CHAR));
    if (!content) return cell();
    const std::string_view text = *content;
    if (is_binary) return bytes_cell(text);
    switch (type) {
    case SQL_CHAR:
    case SQL_WCHAR: // the padding is not part of the value
      return text_cell(text.substr(0, text.find_last_not_of(' ') + 1));
    case SQL_VARCHAR:
    case SQL_WVARCHAR:
    case SQL_LONGVARCHAR:
    case SQL_WLONGVARCHAR:
    case SQL_GUID:
    case SQL_TYPE_TIME:
      return text_cell(text);
    case SQL_BIT:
    case SQL_TINYINT:
    case SQL_SMALLINT:
    case SQL_INTEGER:
    case SQL_BIGINT:
    case SQL_NUMERIC:
    case SQL_DECIMAL:
      return decimal_cell(text);
    case SQL_TYPE_DATE:
      return time_cell(cell_type::date, text);
    case SQL_TYPE_TIMESTAMP:
      return time_cell(cell_type::local_datetime, text);
    default:
      return unsupported_cell(described.type_name + " of this ODBC driver");
    }
  }

  odbc_handle<SQL_HANDLE_ENV> environment_;
  odbc_handle<SQL_HANDLE_DBC> session_;
  odbc_handle<SQL_HANDLE_STMT> statement_;
  std::string product_;
  std::vector<column> columns_;
};

} // namespace

result<std::unique_ptr<connection>> connect_odbc(std::string_view settings,
                                                 const std::string& password) {
  std::string target(settings);
  if (odbc_matches(target, R"((^|;)\s*(pwd|password)\s*=)")) return password_in_target();
  if (!password.empty()) {
    target += target.ends_with(';') ? "PWD={" : ";PWD={";
    // Within braces, a closing brace is escaped by doubling it.
    for (const char c : password)
      target.append(c == '}' ? 2 : 1, c);
    target += '}';
  }
  auto database = std::make_unique<odbc>();
  TALLYMESH_CHECK(database->open(target));
  return std::unique_ptr<connection>(std::move(database));
}

} // namespace tallymesh::tally::database
