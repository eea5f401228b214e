#include "configs/mapping/field_rule.hpp"
#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "tools/tables/database/drivers.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdlib>

namespace tallymesh::tally::database {

/// The kind of the database, and what follows "://".
static std::pair<std::string_view, std::string_view> split_target(std::string_view target) {
  const auto end = std::min(target.find("://"), target.size());
  return {target.substr(0, end), target.substr(std::min(end + 3, target.size()))};
}

result<std::unique_ptr<connection>> connect(std::string_view target,
                                            const std::string& password) {
  const auto [kind, settings] = split_target(target);
  if (kind == "postgresql" || kind == "postgres") return connect_postgresql(settings, password);
  if (kind == "mariadb" || kind == "mysql") return connect_mariadb(settings, password);
  if (kind == "sqlite3" || kind == "sqlite") return connect_sqlite(settings);
  if (kind == "odbc") return connect_odbc(settings, password);
  return make_error(errc::bad_config,
                    "--db must begin with postgresql://, mysql://, sqlite3:// or odbc://");
}

std::optional<std::string_view> session::row::operator[](std::string_view name) const {
  const auto column = std::ranges::find(names, name);
  TALLYMESH_INVARIANT(column != names.end());
  return values[column - names.begin()];
}

result<void> session::execute_all(std::span<const sql_fragment> statements) {
  for (const auto& statement : statements) {
    TALLYMESH_CHECK(execute(statement));
  }
  return {};
}

result<std::unique_ptr<session>> open_session(std::string_view target,
                                              const std::string& password) {
  const auto [kind, settings] = split_target(target);
  if (kind == "postgresql" || kind == "postgres") return open_postgresql(settings, password);
  if (kind == "mariadb" || kind == "mysql") return open_mariadb(settings, password);
  if (kind == "sqlite3" || kind == "sqlite") return open_sqlite(settings);
  return make_error(errc::bad_config,
                    "the connection must begin with postgresql://, mysql:// or sqlite3://");
}

result<std::unique_ptr<replication_link>> open_replication(std::string_view target,
                                                           const std::string& password) {
  const auto [kind, settings] = split_target(target);
  if (kind == "postgresql" || kind == "postgres")
    return open_postgresql_replication(settings, password);
  return make_error(errc::bad_config, "only PostgreSQL has a log that can be read");
}

result<std::string> password_in(const std::string& file) {
  if (file.empty()) {
    const char* const password = std::getenv("TALLY_DB_PASSWORD");
    return std::string(password == nullptr ? "" : password);
  }
  TALLYMESH_TRY(auto text, configs::read_bounded(file, 4096));
  while (text.ends_with('\n') || text.ends_with('\r'))
    text.pop_back();
  return text;
}

bool begins_like_select(std::string_view sql) {
  for (;;) {
    sql.remove_prefix(std::min(sql.find_first_not_of(" \t\r\n("), sql.size()));
    if (!sql.starts_with("-- ")) break;
    sql.remove_prefix(std::min(sql.find_first_of("\r\n"), sql.size()));
  }
  return std::ranges::any_of(std::array<std::string_view, 2>{"select", "with"}, [&](auto word) {
    return sql.size() > word.size() && equals_ignoring_case(sql.substr(0, word.size()), word);
  });
}

// --- errors

static std::string one_line(std::string_view message) {
  std::string line(
      message.substr(0, std::min<std::size_t>(500, message.find_last_not_of("\n ") + 1)));
  std::ranges::replace(line, '\n', ' ');
  return line;
}

error connection_failed(std::string_view message, bool lacks_password) {
  return make_error(errc::unavailable,
                    "cannot open the database: " + one_line(message)
                        + (lacks_password
                               ? "; set TALLY_DB_PASSWORD, or name a file with the password"
                               : ""));
}

error query_failed(std::string_view message) {
  return make_error(errc::unavailable, "the query failed: " + one_line(message));
}

error statement_failed(std::string_view sql_state, std::string_view message) {
  const auto is_among = [&](std::initializer_list<std::string_view> classes) {
    return std::ranges::any_of(classes, [&](auto each) { return sql_state.starts_with(each); });
  };
  // The code tells the caller what to do next; see session.hpp. These are refused: data
  // exceptions (22), constraints (23), changes by triggers (27), a value for a generated column
  // (428C9), WITH CHECK OPTION (44), limits (54), and errors that triggers raise (45, P0).
  // Class 40 has deadlocks, 55P03 is a lock timeout, and 42501 a missing privilege.
  auto code = errc::unavailable;
  if (is_among({"22", "23", "27", "428C9", "44", "45", "54", "P0"}))
    code = errc::refused;
  else if (is_among({"40", "55P03"}))
    code = errc::overloaded;
  else if (is_among({"42501"}))
    code = errc::forbidden;
  return make_error(code, "database: " + valid_utf8(one_line(message)));
}

error pooled_connection() {
  return make_error(
      errc::bad_config,
      "the connection goes through a pooler such as PgBouncer, which would pass "
      "its settings and locks on to other clients; connect to the database itself");
}

error not_a_select() {
  return make_error(errc::bad_config,
                    "--query must be one SELECT; the database is opened read-only");
}

error password_in_target() {
  return make_error(errc::bad_config,
                    "do not write the password into --db, where other users of this machine "
                    "can read it; use TALLY_DB_PASSWORD or --db-password-file");
}

// --- cells

cell text_cell(std::string_view text) {
  if (!is_utf8(text)) return {cell_type::unreadable, "the text is not valid UTF-8"};
  return {cell_type::text, std::string(text)};
}

cell bytes_cell(std::string_view raw) { return {cell_type::bytes, to_hex(as_bytes(raw))}; }

cell decimal_cell(std::string_view text) {
  const std::size_t sign = text.starts_with('-') ? 1 : 0;
  const auto point = std::min(text.find('.'), text.size());
  std::string number(text);
  if (point == sign && point < text.size()) // ODBC drivers write .5
    return decimal_cell(number.insert(point, "0"));
  if (!configs::is_digits(text.substr(sign, point - sign))
      || (point < text.size() && !configs::is_digits(text.substr(point + 1))))
    return {cell_type::unreadable, configs::in_quotes(text) + " is not a number"};
  return {cell_type::number, std::move(number)};
}

template <class Float>
static cell cell_of_float(Float number) {
  constexpr int max_decimals = 1074; // of the smallest double
  char buffer[1400];
  if (number == 0) return {cell_type::number, "0"}; // without a sign
  std::string_view text(
      buffer, std::to_chars(buffer, std::end(buffer), number, std::chars_format::fixed).ptr);
  const auto point = text.find('.');
  if (point == text.npos) return decimal_cell(text); // whole numbers are exact
  // The shortest text is used only if floats of this size are at least twice as fine as its
  // last digit. Otherwise the float does not determine that digit, so we write its exact value.
  const auto magnitude = std::abs(number);
  const long double spacing = magnitude - std::nextafter(magnitude, Float{0});
  const auto decimals = static_cast<int>(text.size() - point - 1);
  if (2 * spacing <= std::pow(10.0L, -decimals)) return decimal_cell(text);
  text = {buffer, std::to_chars(buffer, std::end(buffer), number, std::chars_format::fixed,
                                max_decimals)
                      .ptr};
  return decimal_cell(text.substr(0, text.find_last_not_of('0') + 1));
}

cell float_cell(float number) { return cell_of_float(number); }
cell float_cell(double number) { return cell_of_float(number); }

template <class Float>
static cell cell_of_float_text(std::string_view text) {
  Float number = 0;
  const auto [end, failure] = std::from_chars(text.begin(), text.end(), number);
  return failure == std::errc() && end == text.end() ? float_cell(number) : decimal_cell(text);
}

cell float_cell(std::string_view text, bool is_double) {
  return is_double ? cell_of_float_text<double>(text) : cell_of_float_text<float>(text);
}

cell time_cell(cell_type type, std::string_view text) {
  const auto point = std::min(text.find('.'), text.size());
  const auto parsed = configs::parse_time(text.substr(0, point), configs::day_order::ymd);
  if (!parsed || parsed->offset_s
      || (point < text.size() && !configs::is_digits(text.substr(point + 1))))
    return {cell_type::unreadable,
            configs::in_quotes(text) + " is not a day of the years 1 to 9999"};
  if (type == cell_type::date && point == text.size() && parsed->civil.is_midnight())
    return {type, parsed->civil.date_text()};
  // `parse_time` has not seen the fraction. We copy it with all its digits but the trailing
  // zeros, in place of the ".000" that `text()` writes.
  auto fraction = text.substr(point);
  fraction = fraction.substr(0, fraction.find_last_not_of("0.") + 1);
  auto out = parsed->civil.text();
  out.replace(out.find('.'), out.npos, fraction);
  if (type == cell_type::datetime) return {type, out + "Z"};
  return {cell_type::local_datetime, out};
}

cell unsupported_cell(std::string_view type_name) {
  return {cell_type::unreadable, "the type " + std::string(type_name)
                                     + " is not supported; cast it to text in the query"};
}

} // namespace tallymesh::tally::database
