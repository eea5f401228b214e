// MariaDB and MySQL, through MariaDB Connector/C. It uses a prepared statement, because only
// the binary protocol has all digits of a FLOAT.
#include "tools/tables/database/drivers.hpp"

#include <boost/url/parse.hpp>
#include <charconv>
#include <cstring>
#include <iomanip>
#include <map>
#include <mysql.h>
#include <mysqld_error.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sstream>

namespace tallymesh::tally::database {

namespace {

constexpr unsigned binary_charset = 63;

constexpr const char* mariadb_session[] = {
    "set time_zone = '+00:00'",
    "set net_write_timeout = 3600",                // the server waits while rows are stored
    "set sql_select_limit = 18446744073709551615", // a default could cut the result
    "set session transaction read only", // also for statements that commit by themselves
    "start transaction"};

/// A column of a table has its bits in big-endian bytes. What an expression gives depends on
/// the function and the server: MAX has digits, for example.
cell mariadb_bits(const MYSQL_FIELD& field, std::string_view raw) {
  const bool is_expression =
      field.org_table_length == 0 || (field.flags & BINARY_FLAG) != 0; // also behind a view
  if (is_expression || raw.size() != (field.length + 7) / 8)
    return {cell_type::unreadable,
            "an expression of the type BIT has several readings; use CAST(... AS UNSIGNED)"};
  std::uint64_t number = 0;
  for (const char c : raw)
    number = number << 8 | static_cast<std::uint8_t>(c);
  return {cell_type::number, std::to_string(number)};
}

template <class Float>
cell mariadb_float(std::string_view raw) {
  Float number;
  std::memcpy(&number, raw.data(), sizeof number);
  return float_cell(number);
}

/// `raw`: a float in memory, otherwise what the client library writes for the value.
cell mariadb_cell(const MYSQL_FIELD& field, std::string_view raw) {
  switch (field.type) {
  case MYSQL_TYPE_TINY:
  case MYSQL_TYPE_SHORT:
  case MYSQL_TYPE_INT24:
  case MYSQL_TYPE_LONG:
  case MYSQL_TYPE_LONGLONG:
  case MYSQL_TYPE_YEAR:
  case MYSQL_TYPE_NEWDECIMAL:
    return decimal_cell(raw);
  case MYSQL_TYPE_FLOAT:
    return mariadb_float<float>(raw);
  case MYSQL_TYPE_DOUBLE:
    return mariadb_float<double>(raw);
  case MYSQL_TYPE_BIT:
    return mariadb_bits(field, raw);
  case MYSQL_TYPE_DATE:
    return time_cell(cell_type::date, raw);
  case MYSQL_TYPE_DATETIME:
    return time_cell(cell_type::local_datetime, raw);
  case MYSQL_TYPE_TIMESTAMP:
    return time_cell(cell_type::datetime, raw);
  case MYSQL_TYPE_TIME:
  case MYSQL_TYPE_JSON:
    return text_cell(raw);
  case MYSQL_TYPE_STRING: // also ENUM and SET
  case MYSQL_TYPE_VAR_STRING:
  case MYSQL_TYPE_TINY_BLOB:
  case MYSQL_TYPE_BLOB:
  case MYSQL_TYPE_MEDIUM_BLOB:
  case MYSQL_TYPE_LONG_BLOB:
    return field.charsetnr == binary_charset ? bytes_cell(raw) : text_cell(raw);
  case MYSQL_TYPE_GEOMETRY:
    return unsupported_cell("GEOMETRY");
  default:
    return unsupported_cell("number " + std::to_string(field.type));
  }
}

class mariadb final : public connection {
public:
  explicit mariadb(handle<MYSQL, mysql_close> session) : session_(std::move(session)) {}
  /// The connection is closed first, because closing the statement before it would read all
  /// remaining rows from the server.
  ~mariadb() override { session_.reset(); }

  result<std::vector<std::string>> query(const std::string& sql) override {
    // A read-only session and a result with columns are no proof of a query: SET STATEMENT can
    // lift the read-only mode, and OPTIMIZE returns columns.
    if (!begins_like_select(sql)) return not_a_select();
    for (const auto* setting : mariadb_session)
      if (mysql_query(session_.get(), setting) != 0)
        return query_failed(mysql_error(session_.get()));
    // A limit for applications would end each attempt at the same row. Other servers that speak
    // this protocol may lack the setting.
    std::ignore = mysql_query(session_.get(), mariadb_connection(session_.get()) != 0
                                                  ? "set max_statement_time = 0"
                                                  : "set max_execution_time = 0");
    statement_.reset(mysql_stmt_init(session_.get()));
    if (!statement_) return query_failed(mysql_error(session_.get()));
    if (mysql_stmt_prepare(statement_.get(), sql.data(), sql.size()) != 0) return failure();
    if (mysql_stmt_field_count(statement_.get()) == 0) return not_a_select();
    if (mysql_stmt_execute(statement_.get()) != 0) return failure();
    columns_.resize(mysql_stmt_field_count(statement_.get()));
    fields_ = mariadb_stmt_fetch_fields(statement_.get());
    std::vector<std::string> names;
    for (std::size_t i = 0; i < columns_.size(); ++i)
      names.emplace_back(fields_[i].name);
    TALLYMESH_CHECK(bind_columns());
    return names;
  }

  result<bool> next(std::vector<cell>& row) override {
    const int code = mysql_stmt_fetch(statement_.get());
    if (code == MYSQL_NO_DATA) return false;
    if (code != 0 && code != MYSQL_DATA_TRUNCATED) return failure();
    bool has_grown = false;
    for (std::size_t i = 0; i < columns_.size(); ++i) {
      auto& fetched = columns_[i];
      if (fetched.is_null == 0 && fetched.length >= fetched.buffer.size()) {
        fetched.buffer.resize(2 * fetched.length);
        auto target = binding(i);
        if (mysql_stmt_fetch_column(statement_.get(), &target, i, 0) != 0) return failure();
        has_grown = true;
      }
      row[i] = fetched.is_null != 0
                   ? cell()
                   : mariadb_cell(fields_[i], {fetched.buffer.data(), fetched.length});
    }
    // Binding makes the library forget where the values of this row are, so that it would give
    // NULL for a further long value. Therefore the new buffers are bound only now.
    if (has_grown) TALLYMESH_CHECK(bind_columns());
    return true;
  }

private:
  struct column {
    std::vector<char> buffer = std::vector<char>(512); ///< grows with the values
    unsigned long length = 0;
    my_bool is_null = 0, is_truncated = 0;
  };

  /// An error between two rows belongs to the session.
  error failure() const {
    const std::string_view message = mysql_stmt_error(statement_.get());
    return query_failed(message.empty() ? mysql_error(session_.get()) : message);
  }

  MYSQL_BIND binding(std::size_t i) {
    const auto type = fields_[i].type;
    MYSQL_BIND out{};
    out.buffer_type =
        type == MYSQL_TYPE_FLOAT || type == MYSQL_TYPE_DOUBLE ? type : MYSQL_TYPE_STRING;
    out.buffer = columns_[i].buffer.data();
    out.buffer_length = columns_[i].buffer.size();
    out.length = &columns_[i].length;
    out.is_null = &columns_[i].is_null;
    out.error = &columns_[i].is_truncated;
    return out;
  }

  result<void> bind_columns() {
    std::vector<MYSQL_BIND> all;
    for (std::size_t i = 0; i < columns_.size(); ++i)
      all.push_back(binding(i));
    if (mysql_stmt_bind_result(statement_.get(), all.data()) != 0) return failure();
    return {};
  }

  handle<MYSQL, mysql_close> session_;
  handle<MYSQL_STMT, mysql_stmt_close> statement_;
  const MYSQL_FIELD* fields_ = nullptr; ///< of the statement
  std::vector<column> columns_;
};

/// Reads "tally@db:3306/erp?sslca=ca.pem", or "host=db db='my erp'". Each known key is in the
/// result.
result<std::map<std::string, std::string>> mariadb_settings(std::string_view text) {
  std::map<std::string, std::string> all;
  for (const auto* key :
       {"host", "port", "unix_socket", "db", "user", "sslca", "sslcert", "sslkey"})
    all[key];
  const auto malformed = make_error(
      errc::bad_config, "--db: expected mysql://USER@HOST:PORT/DATABASE, or \"mysql://host=db "
                        "db=erp user=tally\"; "
                        "the other keys are port, unix_socket, sslca, sslcert and sslkey");
  const auto setting = [&](const std::string& key) -> result<std::string*> {
    if (key.starts_with("pass")) return password_in_target();
    const auto found = all.find(key == "dbname" || key == "database" ? "db" : key);
    if (found == all.end()) return malformed;
    return &found->second;
  };
  // A URL has one of these characters before any =. In the other form, a key and = come first.
  const bool is_url = text.find_first_of("/@?") < text.find('=');
  if (is_url) {
    const auto whole = "mysql://" + std::string(text);
    const auto url = boost::urls::parse_uri(whole);
    if (!url || url->has_fragment()) return malformed;
    if (url->has_password()) return password_in_target();
    all["user"] = url->user();
    all["host"] = url->host_address();
    all["port"] = url->port();
    all["db"] = url->path().erase(0, 1);
    for (const auto& parameter : url->params()) {
      TALLYMESH_TRY(auto* const content, setting(parameter.key));
      *content = parameter.value;
    }
    return all;
  }
  std::istringstream in{std::string(text)};
  for (std::string key; std::getline(in >> std::ws, key, '=');) {
    TALLYMESH_TRY(auto* const content, setting(key));
    if (!(in >> std::quoted(*content, '\''))) return malformed;
  }
  return all;
}

class mariadb_writer final : public session {
public:
  explicit mariadb_writer(handle<MYSQL, mysql_close> link) : link_(std::move(link)) {}

  /// The server ends a session that sends a longer statement.
  std::size_t max_statement_bytes = SIZE_MAX;

  product kind() const override {
    return mariadb_connection(link_.get()) != 0 ? product::mariadb : product::mysql;
  }

  result<std::uint64_t> execute(const sql_fragment& sql,
                                const row_visitor& visit = {}) override {
    if (sql.size() + 2 > max_statement_bytes)
      return statement_failed("54000", "the row is larger than max_allowed_packet allows");
    if (sql.has_values()) return execute_with_values(sql, visit);
    const auto sent = with_backticks(sql);
    if (mysql_real_query(link_.get(), sent.text().data(), sent.size()) != 0) return failure();
    if (mysql_field_count(link_.get()) == 0) return mysql_affected_rows(link_.get());
    const handle<MYSQL_RES, mysql_free_result> rows(mysql_use_result(link_.get()));
    if (!rows) return failure();
    std::vector<std::optional<std::string_view>> values(mysql_num_fields(rows.get()));
    std::vector<std::string> names;
    for (const auto& field : std::span(mysql_fetch_fields(rows.get()), values.size()))
      names.emplace_back(field.name);
    while (const auto* const texts = mysql_fetch_row(rows.get())) {
      const auto* const lengths = mysql_fetch_lengths(rows.get());
      for (std::size_t i = 0; i < values.size(); ++i)
        values[i] =
            texts[i] ? std::optional(std::string_view(texts[i], lengths[i])) : std::nullopt;
      if (visit) visit({names, values});
    }
    if (mysql_errno(link_.get()) != 0) return failure();
    return 0;
  }

private:
  result<std::uint64_t> execute_with_values(const sql_fragment& statement,
                                            const row_visitor& visit) {
    std::vector<MYSQL_BIND> parameters;
    const auto sent = statement.with_placeholders([&](parameter value) -> sql_fragment {
      auto& bound = parameters.emplace_back();
      bound.buffer_type = value.is_bytes ? MYSQL_TYPE_BLOB : MYSQL_TYPE_STRING;
      bound.buffer = const_cast<char*>(value.content.data());
      bound.buffer_length = value.content.size();
      return "?";
    });
    const auto& sql = sent.text();
    const handle<MYSQL_STMT, mysql_stmt_close> prepared(mysql_stmt_init(link_.get()));
    if (!prepared) return failure();
    const auto count = static_cast<unsigned>(parameters.size());
    // The direct way saves a round trip. But the server describes each parameter while we still
    // write, so with many of them both sides would block.
    constexpr unsigned max_direct_parameters = 100;
    const auto execute_directly = [&] {
      return mysql_stmt_attr_set(prepared.get(), STMT_ATTR_PREBIND_PARAMS, &count) == 0
             && mysql_stmt_bind_param(prepared.get(), parameters.data()) == 0
             && mariadb_stmt_execute_direct(prepared.get(), sql.data(), sql.size()) == 0;
    };
    const auto prepare_and_execute = [&] {
      return mysql_stmt_prepare(prepared.get(), sql.data(), sql.size()) == 0
             && mysql_stmt_bind_param(prepared.get(), parameters.data()) == 0
             && mysql_stmt_execute(prepared.get()) == 0;
    };
    const bool has_succeeded =
        count <= max_direct_parameters ? execute_directly() : prepare_and_execute();
    if (!has_succeeded) return failure(prepared.get());

    if (mysql_stmt_field_count(prepared.get()) == 0)
      return mysql_stmt_affected_rows(prepared.get());
    return read_rows(prepared.get(), visit);
  }

  /// The client library converts all values to texts.
  static result<std::uint64_t> read_rows(MYSQL_STMT* statement, const row_visitor& visit) {
    constexpr std::size_t first_buffer_bytes = 256;
    const handle<MYSQL_RES, mysql_free_result> described(mysql_stmt_result_metadata(statement));
    if (!described) return failure(statement);
    const std::size_t width = mysql_num_fields(described.get());
    std::vector<std::string> names, buffers(width, std::string(first_buffer_bytes, ' '));
    std::vector<MYSQL_BIND> columns(width);
    for (std::size_t i = 0; i < width; ++i) {
      names.emplace_back(mysql_fetch_fields(described.get())[i].name);
      columns[i].buffer_type = MYSQL_TYPE_STRING;
      columns[i].length = &columns[i].length_value;
      columns[i].is_null = &columns[i].is_null_value;
    }
    const auto bind_buffers = [&] {
      for (std::size_t i = 0; i < width; ++i) {
        columns[i].buffer = buffers[i].data();
        columns[i].buffer_length = buffers[i].size();
      }
      return mysql_stmt_bind_result(statement, columns.data()) == 0;
    };
    if (!bind_buffers()) return failure(statement);
    std::vector<std::optional<std::string_view>> values(width);
    for (int code = 0; (code = mysql_stmt_fetch(statement)) != MYSQL_NO_DATA;) {
      if (code != 0 && code != MYSQL_DATA_TRUNCATED) return failure(statement);
      for (unsigned i = 0; i < width; ++i) {
        values[i].reset();
        if (columns[i].is_null_value != 0) continue;
        const auto size = columns[i].length_value;
        if (size > buffers[i].size()) {
          buffers[i].resize(size);
          columns[i].buffer = buffers[i].data();
          columns[i].buffer_length = size;
          if (mysql_stmt_fetch_column(statement, &columns[i], i, 0) != 0)
            return failure(statement);
        }
        values[i].emplace(buffers[i].data(), size);
      }
      // Buffers may have grown. They are bound again only now, because that makes the library
      // forget where the values of this row are.
      if (!bind_buffers()) return failure(statement);
      if (visit) visit({names, values});
    }
    return 0;
  }

  error failure() const {
    return failure(mysql_errno(link_.get()), mysql_sqlstate(link_.get()),
                   mysql_error(link_.get()));
  }
  static error failure(MYSQL_STMT* statement) {
    return failure(mysql_stmt_errno(statement), mysql_stmt_sqlstate(statement),
                   mysql_stmt_error(statement));
  }

  /// Some errors have no SQLSTATE that fits.
  static error failure(unsigned number, std::string_view state, std::string_view message) {
    switch (number) {
    case ER_LOCK_WAIT_TIMEOUT:
    case ER_CHECKREAD:
    case 3572: // MySQL: NOWAIT
      state = "40001";
      break;
    case ER_SPECIFIC_ACCESS_DENIED_ERROR:
    case ER_TABLEACCESS_DENIED_ERROR:
    case ER_COLUMNACCESS_DENIED_ERROR:
      state = "42501";
      break;
    case ER_TOO_BIG_ROWSIZE:
    case WARN_DATA_TRUNCATED:
    case ER_NO_DEFAULT_FOR_FIELD:
    case ER_TRUNCATED_WRONG_VALUE_FOR_FIELD:
    case ER_CANT_AGGREGATE_2COLLATIONS: // a text that the column's character set lacks
    case 3819:                          // MySQL: a CHECK constraint
    case 3988:                          // MySQL: another character set
      state = "22000";
      break;
    default:
      break;
    }
    return statement_failed(state, message);
  }

  handle<MYSQL, mysql_close> link_;
};

result<handle<MYSQL, mysql_close>> mariadb_link(std::string_view settings,
                                                const std::string& password) {
  TALLYMESH_TRY(auto parameters, mariadb_settings(settings));
  const auto text = [&](const char* key) {
    return parameters[key].empty() ? nullptr : parameters[key].c_str();
  };
  std::uint16_t port = 0;
  if (const std::string_view digits = parameters["port"]; !digits.empty())
    if (std::from_chars(digits.begin(), digits.end(), port).ptr != digits.end() || port == 0)
      return make_error(errc::bad_config, "--db: expected a port from 1 to 65535");
  handle<MYSQL, mysql_close> session(mysql_init(nullptr));
  if (!session) return connection_failed("out of memory");
  const unsigned timeout_s = 30, off = 0;
  const my_bool enabled = 1;
  mysql_options(session.get(), MYSQL_OPT_CONNECT_TIMEOUT, &timeout_s);
  mysql_options(session.get(), MYSQL_OPT_LOCAL_INFILE,
                &off); // a server could ask for our files
  mysql_options(session.get(), MYSQL_SET_CHARSET_NAME, "utf8mb4");
  // For "localhost", the library would take the default socket, which can be another server's.
  if (const unsigned tcp = MYSQL_PROTOCOL_TCP; port != 0 && !text("unix_socket"))
    mysql_options(session.get(), MYSQL_OPT_PROTOCOL, &tcp);
  if (text("sslca") || text("sslcert"))
    mysql_ssl_set(session.get(), text("sslkey"), text("sslcert"), text("sslca"), nullptr,
                  nullptr);
  if (text("sslca")) mysql_options(session.get(), MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &enabled);
  if (mysql_real_connect(session.get(), text("host"), text("user"), password.c_str(),
                         text("db"), port, text("unix_socket"), 0)
          == nullptr
      || mysql_set_character_set(session.get(), "utf8mb4")
             != 0) // a server can ignore the option
    return connection_failed(mysql_error(session.get()),
                             password.empty()
                                 && mysql_errno(session.get()) == ER_ACCESS_DENIED_ERROR);
  // The library switches keepalives on, but they would begin after hours. A Unix socket refuses
  // these options, and needs none.
  for (const auto& [option, amount] :
       {std::pair(TCP_KEEPIDLE, 30), std::pair(TCP_USER_TIMEOUT, max_host_silence_ms)})
    ::setsockopt(mysql_get_socket(session.get()), IPPROTO_TCP, option, &amount, sizeof amount);
  return session;
}

} // namespace

result<std::unique_ptr<connection>> connect_mariadb(std::string_view settings,
                                                    const std::string& password) {
  TALLYMESH_TRY(auto link, mariadb_link(settings, password));
  return std::unique_ptr<connection>(std::make_unique<mariadb>(std::move(link)));
}

result<std::unique_ptr<session>> open_mariadb(std::string_view settings,
                                              const std::string& password) {
  TALLYMESH_TRY(auto link, mariadb_link(settings, password));
  const auto announced = std::to_string(mysql_thread_id(link.get()));
  auto opened = std::make_unique<mariadb_writer>(std::move(link));
  bool is_direct = false; // a pooler announces a connection id of its own
  // The handshake announces only the lower 32 bits of the id.
  TALLYMESH_CHECK(opened->execute(
      "select connection_id() % 4294967296 as id, @@max_allowed_packet as packet_bytes",
      [&](session::row row) {
        is_direct = row["id"] == announced;
        const auto limit = *row["packet_bytes"];
        std::from_chars(limit.begin(), limit.end(), opened->max_statement_bytes);
      }));
  if (!is_direct) return pooled_connection();
  // The first two modes give the standard quotes that session.hpp promises. With the strict
  // mode, a value that does not fit is an error instead of being cut. NO_AUTO_VALUE_ON_ZERO
  // stores a key of 0 as 0, where the server would take the next AUTO_INCREMENT value.
  TALLYMESH_CHECK(opened->execute(
      "set time_zone = '+00:00', sql_select_limit = 18446744073709551615, autocommit = 1,"
      " sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,"
      "NO_ENGINE_SUBSTITUTION', innodb_lock_wait_timeout = 2, lock_wait_timeout = 2"));
  // Limits that are meant for applications would end each attempt of a load at the same row.
  TALLYMESH_CHECK(opened->execute(
      "set wait_timeout = 2147483, net_read_timeout = 3600, net_write_timeout = 3600,"
      " sql_safe_updates = 0, sql_big_selects = 1, "
      + (opened->kind() == product::mariadb
             ? "max_statement_time = 0, idle_transaction_timeout = 0,"
               " idle_readonly_transaction_timeout = 0, idle_write_transaction_timeout = 0"
             : sql_fragment("max_execution_time = 0"))));
  TALLYMESH_CHECK(opened->execute("set session transaction isolation level read committed"));
  // In strict mode, InnoDB would refuse to create a table with 200 texts. MySQL needs a
  // privilege for this setting, so an error is ignored.
  std::ignore = opened->execute("set innodb_strict_mode = off");
  return std::unique_ptr<session>(std::move(opened));
}

sql_fragment with_backticks(const sql_fragment& statement) {
  const std::string_view sql = statement.text();
  if (!sql.starts_with("create ") && !sql.starts_with("alter ") && !sql.starts_with("drop ")
      && !sql.starts_with("grant "))
    return statement;
  std::string written;
  char open_quote = 0; // 0 outside of quotes
  // Within a name in double quotes, a doubled quote becomes a single one, and a backtick is
  // doubled. Texts in single quotes and names in backticks stay as they are.
  for (std::size_t i = 0; i < sql.size(); ++i) {
    const char c = sql[i];
    if (open_quote == '"' && sql.substr(i).starts_with("\"\"")) {
      written += sql[++i];
    } else if (open_quote == '"' && c == '`') {
      written += "``";
    } else if (c == open_quote || (open_quote == 0 && (c == '"' || c == '\'' || c == '`'))) {
      written += c == '"' ? '`' : c;
      open_quote = open_quote == 0 ? c : '\0';
    } else {
      written += c;
    }
  }
  return trusted_sql(written);
}

} // namespace tallymesh::tally::database
