#include "contracts/rows/dates.hpp"

#include <algorithm>
#include <chrono>

namespace tallymesh::contracts {

static constexpr std::string_view day_form = "0000-00-00", time_form = "T00:00:00",
                                  offset_form = "00:00";

/// Whether the text has a digit for each 0 of the form, and otherwise the same characters.
static bool has_form(std::string_view text, std::string_view form) {
  const auto matches = [](char actual, char expected) {
    if (expected == '0') return actual >= '0' && actual <= '9';
    return actual == expected;
  };
  return std::equal(text.begin(), text.end(), form.begin(), form.end(), matches);
}

static int number_of(std::string_view digits) {
  int number = 0;
  for (const char digit : digits)
    number = number * 10 + (digit - '0');
  return number;
}

/// Returns days since 1970.
static std::optional<std::int64_t> read_day(std::string_view text) {
  using namespace std::chrono;
  if (!has_form(text, day_form)) return std::nullopt;
  const year_month_day date(year(number_of(text.substr(0, 4))),
                            month(static_cast<unsigned>(number_of(text.substr(5, 2)))),
                            day(static_cast<unsigned>(number_of(text.substr(8, 2)))));
  if (!date.ok() || date.year() == year(0)) return std::nullopt;
  return sys_days(date).time_since_epoch().count();
}

/// Returns the minutes of "08:30".
static std::optional<int> read_minutes(std::string_view text) {
  const int hour = number_of(text.substr(0, 2)), minute = number_of(text.substr(3, 2));
  if (hour > 23 || minute > 59) return std::nullopt;
  return hour * 60 + minute;
}

/// Returns the microseconds of ".5" or ".500000", and removes it from the text.
static std::optional<int> take_fraction(std::string_view& text) {
  if (!text.starts_with('.')) return 0;
  const auto end = std::min(text.find_first_not_of("0123456789", 1), text.size());
  std::string digits(text.substr(1, end - 1));
  text.remove_prefix(end);
  if (digits.empty()) return std::nullopt;
  constexpr std::size_t microsecond_digits = 6;
  if (digits.find_first_not_of('0', microsecond_digits) != digits.npos) return std::nullopt;
  digits.resize(microsecond_digits, '0');
  return number_of(digits);
}

/// Returns the minutes of "Z", "+08:00" or "-05:30".
static std::optional<int> read_offset(std::string_view text) {
  if (text == "Z") return 0;
  const bool west = text.starts_with('-');
  if (!west && !text.starts_with('+')) return std::nullopt;
  text.remove_prefix(1);
  if (!has_form(text, offset_form)) return std::nullopt;
  const auto offset = read_minutes(text);
  if (offset && west) return -*offset;
  return offset;
}

bool is_date(std::string_view text) { return read_day(text).has_value(); }

std::optional<std::int64_t> microseconds_from_text(std::string_view text) {
  const auto day = read_day(text.substr(0, day_form.size()));
  if (!day) return std::nullopt;
  text.remove_prefix(day_form.size());
  const auto time = text.substr(0, time_form.size());
  if (!has_form(time, time_form)) return std::nullopt;
  const auto minute = read_minutes(time.substr(1));
  const int second = number_of(time.substr(7));
  text.remove_prefix(time_form.size());
  const auto fraction = take_fraction(text);
  const auto offset = read_offset(text);
  if (!minute || second > 59 || !fraction || !offset) return std::nullopt;
  const auto seconds = (*day * 24 * 60 + *minute - *offset) * 60 + second;
  if (seconds * 1000 < min_datetime_ms || seconds * 1000 > max_datetime_ms) return std::nullopt;
  return seconds * 1'000'000 + *fraction;
}

std::optional<std::int64_t> datetime_from_text(std::string_view text) {
  const auto us = microseconds_from_text(text);
  return us && *us % 1000 == 0 ? std::optional(*us / 1000) : std::nullopt;
}

static void append_padded(std::string& out, std::int64_t number, std::size_t digits) {
  const auto text = std::to_string(number);
  out.append(digits - text.size(), '0').append(text);
}

std::string microseconds_text(std::int64_t us) {
  using namespace std::chrono;
  const sys_time<microseconds> time{microseconds(us)};
  const auto midnight = floor<days>(time);
  const year_month_day date(midnight);
  const hh_mm_ss clock(time - midnight);
  std::string text;
  text.reserve(datetime_bytes + 3);
  append_padded(text, int(date.year()), 4);
  append_padded(text += '-', unsigned(date.month()), 2);
  append_padded(text += '-', unsigned(date.day()), 2);
  append_padded(text += 'T', clock.hours().count(), 2);
  append_padded(text += ':', clock.minutes().count(), 2);
  append_padded(text += ':', clock.seconds().count(), 2);
  append_padded(text += '.', clock.subseconds().count(), 6);
  return text += 'Z';
}

std::string without_zero_microseconds(std::string text) {
  // The last three decimals begin where a time with milliseconds has its "Z".
  constexpr auto start = datetime_bytes - 1;
  if (text.size() >= start + 3 && text.compare(start, 3, "000") == 0) text.erase(start, 3);
  return text;
}

std::string datetime_text(std::int64_t ms) {
  return without_zero_microseconds(microseconds_text(ms * 1000));
}

std::optional<std::string> local_datetime_text(std::string_view text) {
  // Reads and writes it as a time in UTC, and removes the "Z" again. A text that has an offset
  // of its own is refused, because it then has two.
  auto as_utc = std::string(text) + 'Z';
  if (text.size() > day_form.size() && text[day_form.size()] == ' ')
    as_utc[day_form.size()] = 'T';
  const auto us = microseconds_from_text(as_utc);
  if (!us) return std::nullopt;
  as_utc = microseconds_text(*us);
  as_utc.pop_back();
  return as_utc;
}

std::string date_fault(field_kind kind, std::string_view text) {
  const auto day = text.substr(0, day_form.size());
  if (has_form(day, day_form) && !read_day(day)) return std::string(day) + " is no day";
  if (kind == field_kind::date) return "write it like 2026-11-05";
  if (kind == field_kind::local_datetime)
    return "write it like 2026-11-05T16:30:00.000000, without an offset";
  return "write it like 2026-11-05T08:30:00.000000Z, or with an offset from UTC: "
         "2026-11-05T16:30:00+08:00";
}

} // namespace tallymesh::contracts
