#include "tools/sql/values/functions.hpp"

#include "contracts/rows/dates.hpp"
#include "messages/base/ascii.hpp"
#include "tools/cli/output.hpp"
#include "tools/sql/values/calendar.hpp"

#include <boost/container/small_vector.hpp>
#include <sqlite3.h>

namespace tallymesh::tally::sql {

namespace {

error invalid(std::string message) { return make_error(errc::malformed, std::move(message)); }

error too_many_digits() {
  return make_error(errc::too_large, "a result has more than 38 digits; shorten the operands, "
                                     "for example with round(x, 6)");
}

result<number> number_in(datum_view value) {
  if (is_number(kind_of(value))) return number_of(value);
  if (kind_of(value) == kind::extreme)
    return invalid(describe(value)
                   + " does not fit into 38 digits; leave its row out with WHERE");
  return invalid(describe(value)
                 + " is no number; use CAST, or for times unixepoch(x) and "
                   "x + interval '1' day");
}

result<datum> checked_datum(kind type, std::optional<number> exact) {
  if (!exact) return too_many_digits();
  return make_datum(type, *exact);
}

// --- Arithmetic

result<datum> calculate(datum_view left_value, char symbol, datum_view right_value) {
  TALLYMESH_TRY(const auto left, number_in(left_value));
  TALLYMESH_TRY(const auto right, number_in(right_value));
  const auto type =
      kind_of(left_value) == kind::decimal || kind_of(right_value) == kind::decimal
          ? kind::decimal
          : kind::integer;
  if (symbol == '+') return checked_datum(type, add(left, right));
  if (symbol == '-') return checked_datum(type, subtract(left, right));
  if (symbol == '*') return checked_datum(type, multiply(left, right));
  if (right.units == 0)
    return invalid("division by zero; x / nullif(y, 0) gives NULL for such rows");
  if (symbol == '%') return checked_datum(type, remainder(left, right));
  // The quotient of two integers is a decimal, too. Types belong to values here, not to
  // expressions. So if we truncated it as other databases do, the same expression could
  // truncate in some rows and not in others.
  return checked_datum(kind::decimal, divide(left, right));
}

result<datum> move_in_time(datum_view start, char symbol, datum_view interval_text) {
  TALLYMESH_TRY(auto distance, interval::from_text(interval_text));
  if (symbol == '<') distance.count = -distance.count;
  return add_interval(start, distance);
}

/// arithmetic('+-', a, b, c) is a + b - c. The symbols > and < add and subtract an interval.
result<datum> arithmetic(arguments args) {
  datum total(args[1]);
  for (std::size_t i = 2; i < args.size(); ++i) {
    const char symbol = args[0][i - 2];
    const auto step = symbol == '>' || symbol == '<' ? move_in_time : calculate;
    TALLYMESH_TRY(total, step(total, symbol, args[i]));
  }
  return total;
}

result<datum> absolute(arguments args) {
  TALLYMESH_TRY(const auto exact, number_in(args[0]));
  return calculate(args[0], '*', make_datum(kind::integer, number{exact.units < 0 ? -1 : 1}));
}

result<datum> sign(arguments args) {
  TALLYMESH_TRY(const auto exact, number_in(args[0]));
  return make_datum(kind::integer, number{compare(exact, number{})});
}

result<std::int32_t> small_integer(datum_view value) {
  TALLYMESH_TRY(const auto exact, number_in(value));
  const auto whole = with_scale(exact, 0);
  if (whole && whole->units >= -INT32_MAX && whole->units <= INT32_MAX)
    return static_cast<std::int32_t>(whole->units);
  return invalid("expected a whole number of at most nine digits, not " + describe(value));
}

template <rounding Mode>
result<datum> round_to(arguments args) {
  TALLYMESH_TRY(const auto exact, number_in(args[0]));
  TALLYMESH_TRY(const auto decimals, args.size() > 1 ? small_integer(args[1]) : 0);
  if (std::abs(decimals) > number::max_scale) return too_many_digits();
  return checked_datum(kind::decimal, rounded(exact, decimals, Mode));
}

// --- CAST

/// It also reads texts. So `as_integer` and `as_boolean` can convert SQLite's own integers,
/// such as the result of count() or of a comparison, which `datum_in` returns as texts.
result<datum> as_decimal(arguments args) {
  const auto type = kind_of(args[0]);
  std::optional<number> exact;
  if (is_number(type))
    exact = number_of(args[0]);
  else if (is_text(type))
    exact = number::from_text(trim(content_of(args[0])));
  if (!exact) return invalid("cannot cast " + describe(args[0]) + " to a number");
  return make_datum(kind::decimal, *exact);
}

/// as_sized_decimal(x, precision, scale)
result<datum> as_sized_decimal(arguments args) {
  TALLYMESH_TRY(const auto exact, as_decimal(args));
  TALLYMESH_TRY(const auto precision, small_integer(args[1]));
  TALLYMESH_TRY(const auto scale, small_integer(args[2]));
  const auto sized = rounded(number_of(exact), scale, rounding::half_away_from_zero);
  // A value has at most `precision` digits if |units| / 10^precision is less than 1.
  if (sized && compare({sized->units < 0 ? -sized->units : sized->units, precision}, {1}) < 0)
    return make_datum(kind::decimal, *sized);
  return invalid(describe(args[0]) + " does not fit into decimal(" + to_text(args[1]) + ", "
                 + to_text(args[2]) + "); allow more digits before the point");
}

result<datum> as_integer(arguments args) {
  TALLYMESH_TRY(const auto exact, as_decimal(args));
  if (const auto whole = with_scale(number_of(exact), 0))
    return make_datum(kind::integer, *whole);
  return invalid(describe(args[0]) + " is no integer; use round(x) or trunc(x)");
}

result<datum> as_boolean(arguments args) {
  if (args[0] == "true" || args[0] == "false") return make_boolean(args[0] == "true");
  TALLYMESH_TRY(const auto exact, as_decimal(args));
  return make_boolean(number_of(exact).units != 0);
}

result<datum> as_text(arguments args) { return to_text(args[0]); }

result<datum> as_time(arguments args) {
  TALLYMESH_TRY(const auto utc, utc_text(args[0]));
  return make_datum(kind::time, utc);
}

// --- Arguments for SQLite's own functions

result<datum> plain_text(arguments args) {
  if (kind_of(args[0]) == kind::bytes)
    return invalid("expected a text, not " + describe(args[0]) + "; use CAST(x AS text)");
  auto text = to_text(args[0]);
  if (text.find('\0') == text.npos) return text;
  return invalid(describe(args[0]) + " contains U+0000, where text functions would stop");
}

result<datum> seconds_since_1970(arguments args) {
  TALLYMESH_TRY(const auto utc, utc_text(args[0]));
  const auto us = contracts::microseconds_from_text(utc).value_or(0);
  return checked_datum(kind::integer, rounded({us, 6}, 0, rounding::down));
}

// --- Currencies

error mixed_currencies(std::string_view one, std::string_view other) {
  return invalid(
      "amounts in " + cli::printable(one) + " and in " + cli::printable(other)
      + " cannot be combined; group or filter by their currency, or convert them, as "
        "in sum(without_currency(amount) * rate)");
}

/// A number that is computed from amounts of money has their currency.
result<datum> inherit_currency(result<datum> computed, arguments args) {
  if (!computed || !is_number(kind_of(*computed)) || kind_of(*computed) == kind::boolean)
    return computed;
  std::string_view common;
  for (const auto each : args) {
    const auto currency = currency_of(each);
    if (common.empty()) common = currency;
    if (!currency.empty() && currency != common) return mixed_currencies(common, currency);
  }
  if (common.empty()) return computed;
  return with_currency(*computed, common);
}

void without_currency(sqlite3_context* context, int, sqlite3_value** values) {
  const auto value = datum_in(values[0]);
  if (currency_of(value).empty()) return set_result(context, value);
  set_result(context, make_datum(kind_of(value), number_of(value)));
}

// --- Callbacks

query_state& state_of(sqlite3_context* context) {
  return *static_cast<query_state*>(sqlite3_user_data(context));
}

void fail(sqlite3_context* context, error reason) {
  state_of(context).fail(std::move(reason));
  sqlite3_result_error_code(context, SQLITE_ERROR);
}

void finish(sqlite3_context* context, const result<datum>& value) {
  if (value)
    set_result(context, *value);
  else
    fail(context, value.error());
}

/// The result is NULL if an argument is.
template <result<datum> (*Function)(arguments)>
void call(sqlite3_context* context, int count, sqlite3_value** values) {
  boost::container::small_vector<datum_view, 4> datums;
  for (auto* each : std::span(values, count)) {
    datums.push_back(datum_in(each));
    if (kind_of(datums.back()) == kind::null) return;
  }
  const arguments args{datums.data(), datums.size()};
  finish(context, inherit_currency(Function(args), args));
}

void time_of_query(sqlite3_context* context, int, sqlite3_value**) {
  const auto utc = contracts::microseconds_text(state_of(context).now_ms * 1000);
  set_result(context, make_datum(kind::time, utc));
}

/// `plain_integer` and `plain_truth` return SQLite's own integers, for places that SQLite reads
/// itself, such as LIMIT and WHERE.
void plain_integer(sqlite3_context* context, int, sqlite3_value** values) {
  const auto value = datum_in(values[0]);
  if (kind_of(value) == kind::null) return;
  const auto whole = small_integer(value);
  if (whole)
    sqlite3_result_int(context, *whole);
  else
    fail(context, whole.error());
}

void plain_truth(sqlite3_context* context, int, sqlite3_value** values) {
  const auto value = datum_in(values[0]);
  if (kind_of(value) == kind::null) return;
  if (is_number(kind_of(value)))
    return sqlite3_result_int(context, number_of(value).units != 0);
  fail(context, invalid(describe(value) + " is no condition; compare it with something"));
}

int collate(void* state, int left_size, const void* left, int right_size, const void* right) {
  const datum_view first(static_cast<const char*>(left), left_size),
      second(static_cast<const char*>(right), right_size);
  if (kind_of(first) == kind::text && kind_of(second) == kind::text)
    return first.compare(second);
  const auto order = compare(first, second);
  if (order) return *order;
  static_cast<query_state*>(state)->fail(order.error());
  // A collation must return some order. It does not matter which, since the query has failed.
  return first.compare(second);
}

// --- Aggregates

/// The state of sum() and avg(). SQLite gives each group this many bytes of zeros, and runs no
/// constructor or destructor. It aligns them to only 8, while int128 needs 16, so the struct is
/// packed.
struct [[gnu::packed]] running_sum {
  int128 units;
  int scale;
  std::int64_t count, rounded_count;
  bool has_lost_digits;
  const std::string* currency; ///< in query_state; null: no term had one

  number total() const { return {units, scale, rounded_count > 0}; }
};

template <class State>
State* aggregate_of(sqlite3_context* context) {
  auto* state = static_cast<State*>(sqlite3_aggregate_context(context, sizeof(State)));
  if (state == nullptr) sqlite3_result_error_nomem(context);
  return state;
}

/// `Sign` is -1 for a row that leaves the frame of a window.
template <int Sign>
void add_to_sum(sqlite3_context* context, int, sqlite3_value** values) {
  const auto value = datum_in(values[0]);
  auto* sum = aggregate_of<running_sum>(context);
  if (sum == nullptr || kind_of(value) == kind::null) return;
  const auto term = number_in(value);
  if (!term) return fail(context, term.error());
  const auto total = Sign > 0 ? add(sum->total(), *term) : subtract(sum->total(), *term);
  if (!total) return fail(context, too_many_digits());
  // `add` keeps the larger scale of its operands, unless it has dropped decimals.
  const bool has_lost_digits =
      sum->has_lost_digits || total->scale < sum->scale || total->scale < term->scale;
  // The rounding error of a large term would stay in the sum of the small ones that follow.
  if (Sign < 0 && has_lost_digits) return fail(context, too_many_digits());
  // When all rows have left the frame of a window, the next ones may have another currency.
  const auto* currency = sum->count == 0 ? nullptr : sum->currency;
  if (const auto term_currency = currency_of(value); !term_currency.empty()) {
    if (currency == nullptr)
      currency = &*state_of(context).currencies.emplace(term_currency).first;
    if (*currency != term_currency)
      return fail(context, mixed_currencies(*currency, term_currency));
  }
  *sum = {total->units,      total->scale,
          sum->count + Sign, sum->rounded_count + (term->is_rounded ? Sign : 0),
          has_lost_digits,   currency};
}

template <bool IsAverage>
void finish_sum(sqlite3_context* context) {
  const auto* sum = aggregate_of<running_sum>(context);
  if (sum == nullptr || sum->count == 0) return;
  const auto total = sum->total();
  auto value = checked_datum(kind::decimal, IsAverage ? divide(total, {sum->count}) : total);
  if (value && sum->currency != nullptr) *value = with_currency(*value, *sum->currency);
  finish(context, value);
}

/// SQLite would take the first row of a subquery and ignore the others.
void keep_only_row(sqlite3_context* context, int, sqlite3_value** values) {
  auto* first_row = aggregate_of<sqlite3_value*>(context);
  if (first_row == nullptr) return;
  if (*first_row != nullptr)
    return fail(context, invalid("a subquery that is used as a value has several rows; use an "
                                 "aggregate, or ORDER BY and LIMIT 1"));
  *first_row = sqlite3_value_dup(values[0]);
  if (*first_row == nullptr) sqlite3_result_error_nomem(context);
}

void finish_only_row(sqlite3_context* context) {
  auto* first_row = aggregate_of<sqlite3_value*>(context);
  if (first_row == nullptr || *first_row == nullptr) return;
  sqlite3_result_value(context, *first_row);
  sqlite3_value_free(*first_row);
}

/// The translator checks the number of arguments.
constexpr std::pair<const char*, void (*)(sqlite3_context*, int, sqlite3_value**)> scalars[] = {
    {"abs", call<absolute>},
    {"arithmetic", call<arithmetic>},
    {"as_boolean", call<as_boolean>},
    {"as_decimal", call<as_decimal>},
    {"as_integer", call<as_integer>},
    {"as_sized_decimal", call<as_sized_decimal>},
    {"as_text", call<as_text>},
    {"as_time", call<as_time>},
    {"ceil", call<round_to<rounding::up>>},
    {"date", call<date_of>},
    {"datetime", call<datetime_of>},
    {"extract", call<extract_part>},
    {"floor", call<round_to<rounding::down>>},
    {"now", time_of_query},
    {"plain_integer", plain_integer},
    {"plain_text", call<plain_text>},
    {"plain_truth", plain_truth},
    {"round", call<round_to<rounding::half_away_from_zero>>},
    {"sign", call<sign>},
    {"strftime", call<format_time>},
    {"time", call<time_of_day>},
    {"trunc", call<round_to<rounding::toward_zero>>},
    {"unixepoch", call<seconds_since_1970>},
    {"without_currency", without_currency},
};

} // namespace

void query_state::fail(error reason) {
  if (!failure) failure = std::move(reason);
  sqlite3_interrupt(database);
}

void add_functions(query_state& state) {
  constexpr int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
  auto* database = state.database;
  // Without one of these, SQLite would use its own function of that name.
  const auto require = [](int code) { TALLYMESH_INVARIANT(code == SQLITE_OK); };
  require(sqlite3_create_collation(database, "exact", SQLITE_UTF8, &state, collate));
  for (const auto& [name, function] : scalars)
    require(sqlite3_create_function(database, name, -1, flags, &state, function, {}, {}));
  require(sqlite3_create_function(database, "only_row", 1, flags, &state, {}, keep_only_row,
                                  finish_only_row));
  for (const auto& [name, last] :
       {std::pair{"sum", &finish_sum<false>}, {"avg", &finish_sum<true>}})
    require(sqlite3_create_window_function(database, name, 1, flags, &state, add_to_sum<1>,
                                           last, last, add_to_sum<-1>, nullptr));
}

datum_view datum_in(sqlite3_value* value) {
  static constexpr char null = static_cast<char>(kind::null);
  if (sqlite3_value_type(value) == SQLITE_NULL) return {&null, 1};
  const auto* data = reinterpret_cast<const char*>(sqlite3_value_text(value));
  TALLYMESH_INVARIANT(data != nullptr);
  return {data, static_cast<std::size_t>(sqlite3_value_bytes(value))};
}

void set_result(sqlite3_context* context, datum_view value) {
  if (kind_of(value) == kind::null) return sqlite3_result_null(context);
  sqlite3_result_text(context, value.data(), static_cast<int>(value.size()), SQLITE_TRANSIENT);
}

} // namespace tallymesh::tally::sql
