#include "tools/sql/values/datum.hpp"

#include "configs/mapping/times.hpp"
#include "contracts/rows/dates.hpp"
#include "tools/common/table_view.hpp"
#include "tools/sql/values/calendar.hpp"

#include <cmath>
#include <cstring>
#include <map>

namespace tallymesh::tally::sql {

namespace {

/// A number is its kind, its scale, and its units in 8 or 16 bytes. With 8, it fits into a
/// std::string without an allocation. An amount of money has 16, and then its currency.
constexpr std::size_t number_header_bytes = 2;
constexpr std::size_t long_number_bytes = number_header_bytes + sizeof(int128);
constexpr int rounded_flag = 0x80; ///< in the byte of the scale
constexpr std::size_t date_bytes = 10;

template <class Units>
datum encoded_number(kind type, int scale, Units units) {
  char raw[number_header_bytes + sizeof units] = {static_cast<char>(type),
                                                  static_cast<char>(scale)};
  std::memcpy(raw + number_header_bytes, &units, sizeof units);
  return {raw, sizeof raw};
}

template <class Units>
Units units_in(datum_view value) {
  TALLYMESH_INVARIANT(value.size() >= number_header_bytes + sizeof(Units));
  Units units = 0;
  std::memcpy(&units, value.data() + number_header_bytes, sizeof units);
  return units;
}

/// Whether `other` is a text in the one form that values of this type have.
bool is_written_as(kind type, datum_view other) {
  if (kind_of(other) != kind::text) return false;
  if (type == kind::date) return contracts::is_date(other);
  return type == kind::bytes && other.find_first_not_of("0123456789abcdef") == other.npos;
}

/// Whether the value can be compared as a time. A text from a table cannot, unless it is
/// exactly a date: SQLite sorts and searches such texts in the order of texts, which can differ
/// from their order as times.
bool is_temporal(datum_view value) {
  const auto type = kind_of(value);
  return type == kind::time || type == kind::local_time || type == kind::date
         || type == kind::time_literal || is_written_as(kind::date, value);
}

error incomparable(datum_view left, datum_view right) {
  const bool has_time = is_temporal(left) || is_temporal(right);
  return make_error(errc::malformed,
                    "cannot compare " + describe(left) + " with " + describe(right)
                        + (has_time ? "; write '2026-11-05' or '2026-11-05 08:30'"
                                    : "; write texts in quotes and numbers without")
                        + ", or use CAST");
}

/// SQLite sorts the list of an IN, and then searches it for a value that may be a time. That
/// works only if the literals have the same order as texts and as times.
result<int> compare_texts(datum_view left, datum_view right) {
  const int order = content_of(left).compare(content_of(right));
  if (!is_temporal(left) || !is_temporal(right)) return order;
  const auto left_time = utc_text(left), right_time = utc_text(right);
  if (!left_time || !right_time || (*left_time <=> *right_time) == (order <=> 0)) return order;
  return make_error(errc::malformed,
                    describe(left) + " and " + describe(right)
                        + " have another order as times; write both in the same form, or use "
                          "CAST(x AS timestamp) or CAST(x AS text)");
}

/// NaN is the greatest, as in indexes.
int compare_as_floats(datum_view left, datum_view right) {
  const auto left_float = std::strtod(to_text(left).c_str(), nullptr),
             right_float = std::strtod(to_text(right).c_str(), nullptr);
  if (std::isnan(left_float)) return std::isnan(right_float) ? 0 : 1;
  if (std::isnan(right_float) || left_float < right_float) return -1;
  return left_float > right_float ? 1 : 0;
}

} // namespace

number number_of(datum_view value) {
  const bool is_short = value.size() == number_header_bytes + sizeof(std::int64_t);
  const int scale = static_cast<std::uint8_t>(value[1]);
  return {is_short ? units_in<std::int64_t>(value) : units_in<int128>(value),
          scale & ~rounded_flag, (scale & rounded_flag) != 0};
}

datum make_datum(kind type, std::string_view content) {
  if (type == kind::text) return datum(content);
  return datum(1, static_cast<char>(type)).append(content);
}

datum make_datum(kind type, number exact) {
  const auto short_units = static_cast<std::int64_t>(exact.units);
  const int scale = exact.scale | (exact.is_rounded ? rounded_flag : 0);
  return short_units == exact.units ? encoded_number(type, scale, short_units)
                                    : encoded_number(type, scale, exact.units);
}

datum with_currency(datum_view amount, std::string_view currency) {
  const int scale_and_flag = static_cast<std::uint8_t>(amount[1]);
  return encoded_number(kind_of(amount), scale_and_flag, number_of(amount).units)
      .append(currency);
}

std::string_view currency_of(datum_view value) {
  // Numbers without a currency are never longer than this, and `with_currency` always writes
  // units of 16 bytes.
  const bool is_amount = is_number(kind_of(value)) && value.size() > long_number_bytes;
  return is_amount ? value.substr(long_number_bytes) : std::string_view();
}

datum make_boolean(bool truth) { return make_datum(kind::boolean, number{truth ? 1 : 0}); }

/// A literal that is only a date stays a plain text, because `compare` accepts each text that
/// is exactly a date as one.
datum make_literal(std::string_view text) {
  const bool has_time =
      text.size() > date_bytes && contracts::is_date(text.substr(0, date_bytes));
  return make_datum(has_time ? kind::time_literal : kind::text, text);
}

std::string to_text(datum_view value) {
  const auto type = kind_of(value);
  if (type == kind::boolean) return number_of(value).units != 0 ? "true" : "false";
  if (is_number(type)) return number_of(value).to_text();
  const std::string content(content_of(value));
  if (type != kind::time && type != kind::local_time) return content;
  return contracts::without_zero_microseconds(type == kind::time ? local_datetime(content)
                                                                 : content);
}

std::string describe(datum_view value) {
  constexpr std::size_t max_shown_bytes = 48;
  const auto type = kind_of(value);
  const auto text = valid_utf8(to_text(value).substr(0, max_shown_bytes));
  if (is_text(type)) return "the text '" + text + "'";
  if (type == kind::boolean) return "the boolean " + text;
  if (type == kind::date) return "the date " + text;
  if (type == kind::time) return "the time " + text;
  if (type == kind::local_time) return "the local time " + text;
  if (type == kind::bytes) return "the bytes " + text;
  return "the number " + text;
}

result<std::string> utc_text(datum_view value) {
  if (kind_of(value) == kind::time) return std::string(content_of(value));
  // A condition compares each row with the same few texts.
  constexpr std::size_t max_cached = 1000;
  static std::map<datum, std::string, std::less<>> cache;
  if (const auto cached = cache.find(value); cached != cache.end()) return cached->second;
  TALLYMESH_TRY(const auto us, instant_of(value));
  if (cache.size() == max_cached) cache.clear();
  return cache[datum(value)] = contracts::microseconds_text(us);
}

std::string json_text(datum_view value) {
  if (kind_of(value) != kind::time) return to_text(value);
  return contracts::without_zero_microseconds(std::string(content_of(value)));
}

result<std::string> local_text(datum_view value) {
  if (kind_of(value) == kind::local_time) return std::string(content_of(value));
  const auto time = configs::parse_time(content_of(value), configs::day_order::ymd);
  if (!time) return make_error(errc::malformed, describe(value) + " " + time.error().context);
  if (time->offset_s)
    return make_error(errc::malformed, describe(value)
                                           + " has a zone, and a local time has none; CAST(x "
                                             "AS timestamp) reads it in the zone of --zone");
  return contracts::local_datetime_text(time->civil.text()).value();
}

result<int> compare(datum_view left, datum_view right) {
  const auto left_kind = kind_of(left), right_kind = kind_of(right);
  if (is_number(left_kind) && is_number(right_kind))
    return compare(number_of(left), number_of(right));
  if ((left_kind == kind::extreme || is_number(left_kind))
      && (right_kind == kind::extreme || is_number(right_kind)))
    return compare_as_floats(left, right);
  const bool has_literal = left_kind == kind::time_literal || right_kind == kind::time_literal;
  if (has_literal && is_text(left_kind) && is_text(right_kind))
    return compare_texts(left, right);
  // Apart from numbers, two values of one kind have the order of their contents, because dates
  // and times are written with a fixed width, and times in UTC.
  if (left_kind == right_kind || is_written_as(left_kind, right)
      || is_written_as(right_kind, left))
    return content_of(left).compare(content_of(right));
  if (!is_temporal(left) || !is_temporal(right)) return incomparable(left, right);
  // A local time is in no zone. So we compare it with the other value as a clock shows both,
  // and convert to UTC only if neither is a local time.
  const auto as_time =
      left_kind == kind::local_time || right_kind == kind::local_time ? local_text : utc_text;
  TALLYMESH_TRY(const auto left_time, as_time(left));
  TALLYMESH_TRY(const auto right_time, as_time(right));
  return left_time.compare(right_time);
}

} // namespace tallymesh::tally::sql
