#include "tools/tables/source/xlsx/values.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdio>

namespace tallymesh::tally::xlsx {

using text::cell_type;

namespace {

// --- numbers

/// Digits that a spreadsheet keeps of what a person types.
constexpr std::size_t typed_digits = 15;

/// The magnitude of a number: 12.5 is {"125", 2}, 0.05 is {"5", -1}, zero has no digits.
struct decimal_digits {
  std::string digits;
  std::int64_t point = 0;
};

/// `number` is valid and finite.
decimal_digits digits_in(std::string_view number) {
  if (number.starts_with('-')) number.remove_prefix(1);
  const auto mantissa = number.substr(0, number.find_first_of("eE"));
  auto exponent = number.substr(std::min(mantissa.size() + 1, number.size()));
  if (exponent.starts_with('+')) exponent.remove_prefix(1);
  decimal_digits out{std::string(mantissa), parse_number<int>(exponent).value_or(0)};
  out.point += std::ssize(mantissa.substr(0, mantissa.find('.')));
  std::erase(out.digits, '.');
  const auto first = out.digits.find_first_not_of('0');
  if (first == std::string::npos) return {};
  out.point -= static_cast<std::int64_t>(first);
  out.digits = out.digits.substr(first, out.digits.find_last_not_of('0') + 1 - first);
  return out;
}

/// The shortest decimal number that means the same double: files have 1.1000000000000001 for
/// 1.1. README.md explains the exception.
decimal_digits shortest_digits(std::string_view stored, double value) {
  auto written = digits_in(stored);
  if (written.digits.size() <= typed_digits) return written;
  char text[32];
  constexpr auto scientific = std::chars_format::scientific;
  auto* end = std::to_chars(text, std::end(text), value, scientific, typed_digits - 1).ptr;
  const auto rounded = digits_in({text, end});
  // The exception: the number is below 10^9, and rounded to 15 digits it ends with at least
  // three zeros, as 0.30000000000000004 does.
  const bool is_residue = rounded.point <= 9 && rounded.digits.size() <= 12;
  if (is_residue) return rounded;
  end = std::to_chars(text, std::end(text), value, scientific).ptr;
  const auto shortest = digits_in({text, end});
  return shortest.digits.size() < written.digits.size() ? shortest : written;
}

std::string plain_text(decimal_digits number) {
  auto& [digits, point] = number;
  if (digits.empty()) return "0";
  if (point <= 0) return "0." + std::string(static_cast<std::size_t>(-point), '0') + digits;
  const auto whole = static_cast<std::size_t>(point);
  if (whole >= digits.size()) return digits.append(whole - digits.size(), '0');
  return digits.insert(whole, 1, '.');
}

cell_value plain_value(std::string_view stored, double value, std::size_t code_digits) {
  // A spreadsheet replaces each digit after the 15th by 0, and a double cannot hold every whole
  // number from 2^53 on.
  const auto magnitude = std::abs(value);
  if (magnitude >= 0x1p53 || (magnitude >= 1e15 && std::fmod(magnitude, 10) == 0))
    return {cell_type::rounded,
            "the number " + std::string(stored.substr(0, 40))
                + " may have been rounded by a spreadsheet, which keeps 15 digits; "
                  "format the column as text there and enter it again"};
  auto text = plain_text(shortest_digits(stored, value));
  if (value < 0) return {cell_type::number, "-" + text};
  // A whole number in a format such as 000000 is a code. It gets its leading zeros, and is
  // untyped like a text that a person has entered.
  if (code_digits == 0 || text.find('.') != text.npos) return {cell_type::number, text};
  return {cell_type::untyped,
          text.insert(0, code_digits - std::min(code_digits, text.size()), '0')};
}

// --- times

constexpr std::int64_t day_ms = 86'400'000;

/// 08:30:00, 36:00:00.250 or -01:00:00.
cell_value clock_value(std::int64_t signed_ms) {
  const long long ms = std::abs(signed_ms);
  char text[48];
  std::snprintf(text, sizeof text, "%s%02lld:%02lld:%02lld.%03lld", signed_ms < 0 ? "-" : "",
                ms / 3'600'000, ms / 60'000 % 60, ms / 1000 % 60, ms % 1000);
  std::string out = text;
  if (out.ends_with(".000")) out.resize(out.size() - 4);
  return {cell_type::untyped, out};
}

/// `ms` after the start of `first`; not negative.
cell_value calendar_value(std::chrono::sys_days first, std::int64_t ms) {
  const std::chrono::year_month_day date(first + std::chrono::days(ms / day_ms));
  if (int(date.year()) > 9999) return unreadable("the date is after the year 9999");
  char text[24];
  std::snprintf(text, sizeof text, "%04d-%02u-%02u", int(date.year()), unsigned(date.month()),
                unsigned(date.day()));
  if (ms % day_ms == 0) return {cell_type::date, text};
  return {cell_type::local_datetime, text + ("T" + clock_value(ms % day_ms).text)};
}

cell_value time_value(std::string_view stored, double days, number_kind kind,
                      date_system dates) {
  using namespace std::chrono;
  const auto no_date = [&] {
    return unreadable("the number " + std::string(stored.substr(0, 40))
                      + " has the format of a date or time, but there is no such day");
  };
  constexpr double max_days = 3e6; // beyond the year 9999
  if (std::abs(days) > max_days) return no_date();
  const std::int64_t ms = std::llround(days * day_ms);
  // The format of a time hides whole days: a few of them in a sum of hours, or a date.
  if (kind == number_kind::duration || (kind == number_kind::time && days < 366))
    return clock_value(ms);
  if (dates == date_system::since_1904)
    return ms < 0 ? no_date() : calendar_value(year(1904) / 1 / 1, ms);
  // Day 60 is 29 February 1900, which exists only in spreadsheets. The days after it therefore
  // count from one day earlier than those before it.
  const auto day = ms / day_ms;
  if (day < 1 || day == 60) return no_date();
  return calendar_value(year(1899) / 12 / (day < 60 ? 31 : 30), ms);
}

/// Whether the text begins like the pattern, in which 0 stands for any digit.
bool starts_like(std::string_view text, std::string_view pattern) {
  return std::ranges::equal(text.substr(0, pattern.size()), pattern, [](char c, char wanted) {
    return wanted == '0' ? c >= '0' && c <= '9' : c == wanted;
  });
}

/// 08:30 or 08:30:00.25 in milliseconds.
std::optional<std::int64_t> parse_clock(std::string_view text) {
  const bool has_seconds = starts_like(text, "00:00:00");
  if (!has_seconds && (text.size() != 5 || !starts_like(text, "00:00"))) return std::nullopt;
  if (text.find_first_not_of("0123456789:.") != text.npos) return std::nullopt;
  const auto hours = *parse_number<int>(text.substr(0, 2));
  const auto minutes = *parse_number<int>(text.substr(3, 2));
  const auto seconds = has_seconds ? parse_number<double>(text.substr(6)) : 0.0;
  if (hours > 23 || minutes > 59 || !seconds || *seconds > 60) return std::nullopt;
  return (hours * 60 + minutes) * 60'000 + std::llround(*seconds * 1000);
}

std::optional<cell_value> parse_iso_time(std::string_view text) {
  using namespace std::chrono;
  if (!starts_like(text, "0000-00-00")) {
    const auto ms = parse_clock(text.substr(text.starts_with('T') ? 1 : 0));
    return ms ? std::optional(clock_value(*ms)) : std::nullopt;
  }
  const auto date = year(*parse_number<int>(text.substr(0, 4)))
                    / *parse_number<int>(text.substr(5, 2))
                    / *parse_number<int>(text.substr(8, 2));
  if (!date.ok()) return std::nullopt;
  if (text.size() == 10) return calendar_value(date, 0);
  const bool is_utc = text.ends_with('Z');
  if (is_utc) text.remove_suffix(1);
  const auto ms =
      text.substr(10).starts_with('T') ? parse_clock(text.substr(11)) : std::nullopt;
  if (!ms) return std::nullopt;
  auto out = calendar_value(date, *ms);
  if (!is_utc || text::is_unreadable(out.type)) return out;
  return cell_value{cell_type::datetime,
                    out.text + (out.type == cell_type::date ? "T00:00:00Z" : "Z")};
}

// --- texts

constexpr std::size_t escape_bytes = 7;

/// The UTF-16 code unit of the escape that the text begins with.
std::optional<std::uint32_t> escaped_unit(std::string_view text) {
  if (text.size() < escape_bytes || !text.starts_with("_x") || text[6] != '_')
    return std::nullopt;
  std::uint32_t unit = 0;
  if (std::from_chars(&text[2], &text[6], unit, 16).ptr != &text[6]) return std::nullopt;
  return unit;
}

void append_utf8(std::string& out, std::uint32_t code) {
  int rest = 3; // bytes after the first
  if (code < 0x80)
    rest = 0;
  else if (code < 0x800)
    rest = 1;
  else if (code < 0x10000)
    rest = 2;
  constexpr std::uint32_t lead[] = {0, 0xC0, 0xE0, 0xF0};
  out += static_cast<char>(lead[rest] | code >> 6 * rest);
  for (int i = rest - 1; i >= 0; --i)
    out += static_cast<char>(0x80 | (code >> 6 * i & 0x3F));
}

} // namespace

cell_value number_value(std::string_view stored, const number_format& format,
                        date_system dates) {
  // from_chars takes no plus sign. In the pattern, 0 stands for any digit.
  if (starts_like(stored, "+0")) stored.remove_prefix(1);
  const auto value = parse_number<double>(stored);
  if (!value || !std::isfinite(*value))
    return unreadable("the cell has the type of a number, but does not hold one");
  const auto& section = format.section_for(*value);
  if (section.kind == number_kind::plain)
    return plain_value(stored, *value, section.code_digits);
  return time_value(stored, *value, section.kind, dates);
}

cell_value iso_time_value(std::string_view stored) {
  if (auto value = parse_iso_time(stored)) return std::move(*value);
  return unreadable("the cell has the type of a date, but does not hold one");
}

std::string unescaped(std::string_view stored) {
  std::string out;
  for (auto at = stored.find('_'); at != stored.npos; at = stored.find('_')) {
    out += stored.substr(0, at);
    stored.remove_prefix(at);
    auto code = escaped_unit(stored);
    stored.remove_prefix(code ? escape_bytes : 1);
    const auto low = escaped_unit(stored);
    const bool is_high_surrogate = code && *code >> 10 == 0xD800 >> 10;
    const bool is_low_surrogate = low && *low >> 10 == 0xDC00 >> 10;
    if (is_high_surrogate && is_low_surrogate) {
      code = 0x10000 + ((*code & 0x3FF) << 10 | (*low & 0x3FF));
      stored.remove_prefix(escape_bytes);
    }
    append_utf8(out, code.value_or('_'));
  }
  return out += stored;
}

} // namespace tallymesh::tally::xlsx
