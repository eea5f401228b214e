// PostgreSQL, through libpq. Values arrive as text, in forms that the session fixes.
#include "messages/base/bytes.hpp"
#include "tools/tables/database/drivers.hpp"

#include <algorithm>
#include <charconv>
#include <libpq-fe.h>
#include <poll.h>

namespace tallymesh::tally::database {

namespace {

using pg_result = handle<PGresult, PQclear>;

/// Prepares a read-only connection. The last statement returns the number of decimals of
/// `money`. lc_monetary stays as it is, because it says how many decimals a stored amount has.
constexpr auto pg_session = "set TimeZone = 'UTC'; set DateStyle = 'ISO, YMD';"
                            "set IntervalStyle = 'iso_8601'; set extra_float_digits = 3;"
                            "set bytea_output = 'hex'; begin read only;"
                            // Timeouts meant for applications would end each long read early.
                            "set local statement_timeout = 0;"
                            "select pg_catalog.set_config(name, '0', true)"
                            " from pg_catalog.pg_settings where name in"
                            " ('idle_in_transaction_session_timeout', 'transaction_timeout');"
                            "select scale('1'::money::numeric)";

enum class pg_kind {
  other,
  text,
  padded_text,
  boolean,
  decimal,
  float4,
  float8,
  money,
  bits,
  bytes,
  date,
  timestamp,
  timestamptz,
};

/// `category`: pg_type.typcategory; E for enums, S for strings such as citext.
pg_kind pg_kind_of(std::string_view name, std::string_view category) {
  using enum pg_kind;
  static constexpr std::pair<std::string_view, pg_kind> kinds_by_name[] = {
      {"bool", boolean},
      {"int2", decimal},
      {"int4", decimal},
      {"int8", decimal},
      {"oid", decimal},
      {"numeric", decimal},
      {"float4", float4},
      {"float8", float8},
      {"money", money},
      {"bit", bits},
      {"varbit", bits},
      {"bytea", bytes},
      {"date", date},
      {"timestamp", timestamp},
      {"timestamptz", timestamptz},
      {"bpchar", padded_text},
      {"time", text},
      {"timetz", text},
      {"interval", text},
      {"uuid", text},
      {"json", text},
      {"jsonb", text},
      {"xml", text},
      {"inet", text},
      {"cidr", text},
      {"macaddr", text},
      {"macaddr8", text}};
  for (const auto& [type, kind] : kinds_by_name)
    if (type == name) return kind;
  return category == "E" || category == "S" ? text : other;
}

/// The server writes an amount as its locale does, such as ($1,234.50) for a negative one. But
/// in each locale, the digits are those of the stored integer, so all else is dropped.
cell pg_money(std::string_view text, std::size_t decimals) {
  std::string number;
  std::ranges::copy_if(text, std::back_inserter(number),
                       [](char c) { return c >= '0' && c <= '9'; });
  if (decimals > 0 && decimals <= number.size()) number.insert(number.size() - decimals, ".");
  return decimal_cell((text.find_first_of("-(") == text.npos ? "" : "-") + number);
}

class postgresql final : public connection {
public:
  explicit postgresql(handle<PGconn, PQfinish> session) : session_(std::move(session)) {}

  result<std::vector<std::string>> query(const std::string& sql) override {
    TALLYMESH_TRY(const auto money, checked(PQexec(session_.get(), pg_session)));
    money_decimals_ = std::strtoul(PQgetvalue(money.get(), 0, 0), nullptr, 10);
    // A prepared statement is a single one, so none can end the read-only transaction first.
    TALLYMESH_CHECK(checked(PQprepare(session_.get(), "rows", sql.c_str(), 0, nullptr)));
    TALLYMESH_TRY(const auto described, checked(PQdescribePrepared(session_.get(), "rows")));
    std::vector<std::string> names;
    for (int i = 0; i < PQnfields(described.get()); ++i) {
      names.emplace_back(PQfname(described.get(), i));
      TALLYMESH_CHECK(add_column(PQftype(described.get(), i)));
    }
    if (names.empty()) return not_a_select();
    if (PQsendQueryPrepared(session_.get(), "rows", 0, nullptr, nullptr, nullptr, 0) == 0
        || PQsetSingleRowMode(session_.get()) == 0)
      return query_failed(PQerrorMessage(session_.get()));
    return names;
  }

  result<bool> next(std::vector<cell>& row) override {
    if (at_end_) return false;
    TALLYMESH_TRY(const auto found, checked(PQgetResult(session_.get())));
    at_end_ = PQresultStatus(found.get()) != PGRES_SINGLE_TUPLE;
    for (int i = 0; !at_end_ && i < PQnfields(found.get()); ++i)
      row[i] = PQgetisnull(found.get(), 0, i) == 1
                   ? cell()
                   : cell_of(columns_[i], PQgetvalue(found.get(), 0, i));
    return !at_end_;
  }

private:
  struct column {
    pg_kind kind;
    std::string type_name;
  };

  result<pg_result> checked(PGresult* answer) const {
    pg_result owned_answer(answer);
    const auto status = PQresultStatus(answer);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_SINGLE_TUPLE)
      return owned_answer;
    const auto* message = PQresultErrorField(answer, PG_DIAG_MESSAGE_PRIMARY);
    return query_failed(message != nullptr ? message : PQerrorMessage(session_.get()));
  }

  /// For a domain, the server names its base type.
  result<void> add_column(Oid type) {
    const auto sql = "select typname, typcategory, pg_catalog.format_type(oid, null) "
                     "from pg_catalog.pg_type where oid = "
                     + std::to_string(type);
    TALLYMESH_TRY(const auto found, checked(PQexec(session_.get(), sql.c_str())));
    if (PQntuples(found.get()) != 1) return query_failed("a column has an unknown type");
    const auto part = [&](int i) { return PQgetvalue(found.get(), 0, i); };
    columns_.push_back({pg_kind_of(part(0), part(1)), part(2)});
    return {};
  }

  cell cell_of(const column& described, std::string_view text) const {
    switch (described.kind) {
    case pg_kind::text:
      return text_cell(text);
    case pg_kind::padded_text: // the padding of char(n) is not part of its value
      return text_cell(text.substr(0, text.find_last_not_of(' ') + 1));
    case pg_kind::boolean:
      return {cell_type::boolean, text == "t" ? "true" : "false"};
    case pg_kind::decimal:
      return decimal_cell(text);
    case pg_kind::float4:
    case pg_kind::float8:
      return float_cell(text, described.kind == pg_kind::float8);
    case pg_kind::money:
      return pg_money(text, money_decimals_);
    case pg_kind::bits: // 0101 could mean the number 5, or the text
      if (text.size() == 1) return decimal_cell(text);
      return {cell_type::unreadable, "the type " + described.type_name
                                         + " has several readings; cast it to text or bigint"};
    case pg_kind::bytes:
      if (!text.starts_with("\\x")) break;
      return {cell_type::bytes, std::string(text.substr(2))};
    case pg_kind::date:
      return time_cell(cell_type::date, text);
    case pg_kind::timestamp:
      return time_cell(cell_type::local_datetime, text);
    case pg_kind::timestamptz:
      if (text.ends_with("+00")) text.remove_suffix(3);
      return time_cell(cell_type::datetime, text);
    case pg_kind::other:
      break;
    }
    return unsupported_cell(described.type_name);
  }

  handle<PGconn, PQfinish> session_;
  std::vector<column> columns_;
  std::size_t money_decimals_ = 0;
  bool at_end_ = false;
};

/// `answer` can be null.
error pg_failure(const PGconn* link, const PGresult* answer) {
  const auto* state = PQresultErrorField(answer, PG_DIAG_SQLSTATE);
  const auto* message = PQresultErrorField(answer, PG_DIAG_MESSAGE_PRIMARY);
  return statement_failed(state != nullptr ? state : "",
                          message != nullptr ? message : PQerrorMessage(link));
}

/// For sessions and replication, so that both have the same texts.
const sql_fragment pg_output_settings =
    "set TimeZone = 'UTC'; set DateStyle = 'ISO, YMD'; set extra_float_digits = 3;"
    "set bytea_output = 'hex'; set IntervalStyle = 'postgres'; set lc_monetary = 'C';"
    "set standard_conforming_strings = on; set tcp_keepalives_idle = 30;";

/// Limits that are meant for applications would end each attempt of a load at the same row.
sql_fragment without_timeouts(const PGconn* link) {
  const auto version = PQserverVersion(link) / 10'000;
  return "set statement_timeout = 0; set idle_in_transaction_session_timeout = 0;"
         + (version >= 14 ? "set idle_session_timeout = 0;" : sql_fragment())
         + (version >= 17 ? "set transaction_timeout = 0;" : sql_fragment());
}

class postgresql_session final : public session {
public:
  explicit postgresql_session(handle<PGconn, PQfinish> link) : link_(std::move(link)) {
    PQsetNoticeProcessor(
        link_.get(), [](void*, const char*) {}, nullptr);
  }

  product kind() const override { return product::postgresql; }

  result<std::uint64_t> execute(const sql_fragment& sql, const row_visitor& visit) override {
    const bool is_sent = sql.has_values() ? send_with_values(sql)
                                          : PQsendQuery(link_.get(), sql.text().c_str()) != 0;
    if (!is_sent) return failure(nullptr);
    if (visit) PQsetSingleRowMode(link_.get());
    return finish(visit);
  }

  result<void> execute_all(std::span<const sql_fragment> statements) override {
    if (PQenterPipelineMode(link_.get()) == 0
        || !std::ranges::all_of(statements,
                                [&](const auto& sql) { return send_with_values(sql); })
        || PQpipelineSync(link_.get()) == 0)
      return failure(nullptr);
    // The results of all statements must be read, also after an error. The last result is that
    // of PQpipelineSync. `first_error` is true as long as it holds no error.
    result<void> first_error;
    for (std::size_t i = 0; i < statements.size(); ++i)
      if (const auto done = finish({}); !done && first_error) first_error = done.error();
    const pg_result end(PQgetResult(link_.get()));
    if (PQexitPipelineMode(link_.get()) == 0 && first_error) return failure(nullptr);
    return first_error;
  }

  result<void> copy(const sql_fragment& sql, std::string_view lines) override {
    const pg_result started(PQexec(link_.get(), sql.text().c_str()));
    if (PQresultStatus(started.get()) != PGRES_COPY_IN) return failure(started.get());
    if (PQputCopyData(link_.get(), lines.data(), static_cast<int>(lines.size())) != 1
        || PQputCopyEnd(link_.get(), nullptr) != 1)
      return failure(nullptr);
    TALLYMESH_CHECK(finish({}));
    return {};
  }

private:
  /// The parameters have no types, so the server reads them like literals.
  bool send_with_values(const sql_fragment& statement) {
    std::vector<std::string> values;
    const auto sql = statement.with_placeholders([&](parameter value) {
      values.push_back(value.is_bytes ? "\\x" + to_hex(as_bytes(value.content))
                                      : std::string(value.content));
      return "$" + sql_number(values.size());
    });
    std::vector<const char*> texts;
    for (const auto& value : values)
      texts.push_back(value.c_str());
    return PQsendQueryParams(link_.get(), sql.text().c_str(), static_cast<int>(texts.size()),
                             nullptr, texts.data(), nullptr, nullptr, 0)
           == 1;
  }

  error failure(const PGresult* answer) const { return pg_failure(link_.get(), answer); }

  /// Reads all results, also after an error, so that the session stays usable.
  result<std::uint64_t> finish(const row_visitor& visit) {
    result<std::uint64_t> written = 0;
    std::vector<std::string> names;
    std::vector<std::optional<std::string_view>> values;
    while (const pg_result answer{PQgetResult(link_.get())}) {
      const auto status = PQresultStatus(answer.get());
      if (status == PGRES_SINGLE_TUPLE) {
        values.assign(PQnfields(answer.get()), std::nullopt);
        for (int i = 0; i < std::ssize(values); ++i)
          if (PQgetisnull(answer.get(), 0, i) == 0) values[i] = PQgetvalue(answer.get(), 0, i);
        while (names.size() < values.size())
          names.emplace_back(PQfname(answer.get(), static_cast<int>(names.size())));
        visit({names, values});
      } else if (written && (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK)) {
        written = std::strtoull(PQcmdTuples(answer.get()), nullptr, 10);
      } else if (written) {
        written = failure(answer.get());
      }
    }
    return written;
  }

  handle<PGconn, PQfinish> link_;
};

class postgresql_replication final : public replication_link {
public:
  explicit postgresql_replication(handle<PGconn, PQfinish> link) : link_(std::move(link)) {}

  result<void> begin_command(const sql_fragment& command) override {
    return PQsendQuery(link_.get(), command.text().c_str()) == 1
               ? result<void>()
               : pg_failure(link_.get(), nullptr);
  }

  result<std::optional<std::vector<std::string>>>
  end_command(std::chrono::milliseconds timeout) override {
    for (const auto end = std::chrono::steady_clock::now() + timeout;;) {
      if (PQconsumeInput(link_.get()) == 0) return pg_failure(link_.get(), nullptr);
      if (PQisBusy(link_.get()) == 0) return first_row();
      const auto left =
          std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
      if (left.count() <= 0) return std::nullopt;
      wait(left);
    }
  }

  /// The server sends XLogData (w), which has two positions and a time before its content, and
  /// keepalives (k), which have a position, a time and a flag.
  result<std::optional<message>> receive() override {
    constexpr std::size_t data_header_bytes = 1 + 3 * 8, keepalive_bytes = 1 + 2 * 8 + 1;
    constexpr int stream_ended = -1, read_failed = -2; // results of PQgetCopyData
    char* buffer = nullptr;
    const auto read_without_waiting = [&] {
      return PQgetCopyData(link_.get(), &buffer, /*async=*/1);
    };
    auto size = read_without_waiting();
    if (size == 0)
      size = PQconsumeInput(link_.get()) == 0 ? read_failed : read_without_waiting();
    received_.reset(buffer);
    if (size == 0) return std::nullopt;
    if (size < 0) {
      // After a failed read there is no result. libpq gives a null result the status
      // PGRES_FATAL_ERROR, so the message of the connection is then reported.
      const pg_result answer(size == stream_ended ? PQgetResult(link_.get()) : nullptr);
      if (PQresultStatus(answer.get()) == PGRES_FATAL_ERROR)
        return pg_failure(link_.get(), answer.get());
      return make_error(errc::unavailable,
                        "database: the server has ended the stream of its log");
    }
    const std::string_view content(buffer, size);
    if (content.starts_with('w') && content.size() > data_header_bytes)
      return message{content.substr(data_header_bytes)};
    if (!content.starts_with('k') || content.size() != keepalive_bytes)
      return make_error(errc::malformed, "database: its stream has an unknown message");
    message keepalive{.content = {}, .wants_report = content.back() != 0};
    for (const unsigned char byte : content.substr(1, 8))
      keepalive.server_lsn = keepalive.server_lsn << 8 | byte;
    return keepalive;
  }

  void wait(std::chrono::milliseconds timeout) override {
    pollfd socket{PQsocket(link_.get()), POLLIN, 0};
    ::poll(&socket, 1, static_cast<int>(timeout.count()));
  }

  result<void> report(std::uint64_t received_lsn, std::uint64_t confirmed_lsn,
                      bool wants_keepalive) override {
    std::string content = "r";
    // The last two are the applied position, and a time that only statistics use.
    for (const std::uint64_t number :
         {received_lsn, confirmed_lsn, confirmed_lsn, std::uint64_t{0}})
      for (int shift = 56; shift >= 0; shift -= 8)
        content += static_cast<char>(number >> shift);
    content += static_cast<char>(wants_keepalive);
    if (PQputCopyData(link_.get(), content.data(), static_cast<int>(content.size())) == 1
        && PQflush(link_.get()) == 0)
      return {};
    return pg_failure(link_.get(), nullptr);
  }

private:
  result<std::optional<std::vector<std::string>>> first_row() {
    std::vector<std::string> row;
    std::optional<error> failure;
    while (const pg_result answer{PQgetResult(link_.get())}) {
      // A command that begins a stream has no last result, so the loop would not end by itself.
      if (PQresultStatus(answer.get()) == PGRES_COPY_BOTH) break;
      if (PQresultStatus(answer.get()) == PGRES_FATAL_ERROR)
        failure = pg_failure(link_.get(), answer.get());
      for (int i = 0; PQntuples(answer.get()) > 0 && i < PQnfields(answer.get()); ++i)
        row.emplace_back(PQgetvalue(answer.get(), 0, i));
    }
    if (failure) return *failure;
    return std::optional(std::move(row));
  }

  handle<PGconn, PQfinish> link_;
  handle<char, PQfreemem> received_;
};

result<handle<PGconn, PQfinish>> pg_link(std::string_view settings, const std::string& password,
                                         bool replicates = false) {
  // libpq takes "host=db dbname=erp" as well as a URI. A URI has no = before its ?, and perhaps
  // neither of the two: then both positions are npos.
  const bool is_uri = settings.find('=') >= settings.find('?');
  const auto target = (is_uri ? "postgresql://" : "") + std::string(settings);
  const handle<PQconninfoOption, PQconninfoFree> options(
      PQconninfoParse(target.c_str(), nullptr));
  for (const auto* each = options.get(); each != nullptr && each->keyword != nullptr; ++each)
    if (std::string_view(each->keyword).ends_with("password") && each->val != nullptr)
      return password_in_target();
  // Later entries override earlier ones, and `dbname` is expanded into the user's settings. So
  // the user can change the three entries before it, but not those after it that have a value.
  const auto silence_ms = std::to_string(max_host_silence_ms);
  const char* const keys[] = {"connect_timeout",
                              "keepalives_idle",
                              "tcp_user_timeout",
                              "dbname",
                              "password",
                              "client_encoding",
                              "fallback_application_name",
                              "replication",
                              "application_name",
                              nullptr};
  const char* const values[] = {"30",
                                "30",
                                silence_ms.c_str(),
                                target.c_str(),
                                password.c_str(),
                                "UTF8",
                                "tally",
                                replicates ? "database" : nullptr,
                                replicates ? replication_client_name.c_str() : nullptr,
                                nullptr};
  handle<PGconn, PQfinish> session(PQconnectdbParams(keys, values, /*expand_dbname=*/1));
  if (PQstatus(session.get()) != CONNECTION_OK)
    return connection_failed(PQerrorMessage(session.get()),
                             PQconnectionNeedsPassword(session.get()) != 0);
  return session;
}

} // namespace

result<std::unique_ptr<connection>> connect_postgresql(std::string_view settings,
                                                       const std::string& password) {
  TALLYMESH_TRY(auto link, pg_link(settings, password));
  return std::unique_ptr<connection>(std::make_unique<postgresql>(std::move(link)));
}

result<std::unique_ptr<session>> open_postgresql(std::string_view settings,
                                                 const std::string& password) {
  TALLYMESH_TRY(auto link, pg_link(settings, password));
  const auto announced = std::to_string(PQbackendPID(link.get()));
  const auto no_timeouts = without_timeouts(link.get());
  std::unique_ptr<session> opened = std::make_unique<postgresql_session>(std::move(link));
  bool is_direct = false; // a pooler announces a process id of its own
  TALLYMESH_CHECK(opened->execute("select pg_catalog.pg_backend_pid()", [&](session::row row) {
    is_direct = row.values[0] == announced;
  }));
  if (!is_direct) return pooled_connection();
  // The outbox is a queue, whose statistics are always out of date. So sorting is discouraged,
  // and plans follow the order of an index. Our lock_timeout is below the usual
  // deadlock_timeout, so in a deadlock we give way first, and an application is rarely the
  // victim.
  TALLYMESH_CHECK(opened->execute(
      no_timeouts + pg_output_settings
      + "set jit = off;"
        "set default_transaction_isolation = 'read committed'; set synchronous_commit = on;"
        "set row_security = off;" // an error instead of a part of the rows
        "set enable_sort = off; set max_parallel_workers_per_gather = 0;"
        "set lock_timeout = '500ms'"));
  return opened;
}

result<std::unique_ptr<replication_link>>
open_postgresql_replication(std::string_view settings, const std::string& password) {
  TALLYMESH_TRY(auto link, pg_link(settings, password, /*replicates=*/true));
  PQsetNoticeProcessor(
      link.get(), [](void*, const char*) {}, nullptr);
  // Creating a slot waits for open transactions, so there is no lock_timeout. The search path
  // is fixed, because the texts of some types depend on it.
  const auto script = without_timeouts(link.get()) + pg_output_settings
                      + "set lock_timeout = 0; set search_path = pg_catalog, pg_temp";
  if (const pg_result answer(PQexec(link.get(), script.text().c_str()));
      PQresultStatus(answer.get()) != PGRES_COMMAND_OK)
    return pg_failure(link.get(), answer.get());
  return std::unique_ptr<replication_link>(
      std::make_unique<postgresql_replication>(std::move(link)));
}

} // namespace tallymesh::tally::database
