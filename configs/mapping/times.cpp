#include "configs/mapping/times.hpp"

#include <algorithm>
#include <array>
#include <cctz/civil_time.h>
#include <cctz/time_zone.h>
#include <charconv>

namespace tallymesh::configs {

namespace {

/// Takes the parts of a time from the front of a text. A function that fails takes nothing.
class time_scanner {
public:
  explicit time_scanner(std::string_view text) : rest_(text) {}

  bool at_end() const { return rest_.empty(); }
  std::size_t digits_ahead() const {
    return std::min(rest_.find_first_not_of("0123456789"), rest_.size());
  }
  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  /// Returns the word that it has taken; empty if there is none.
  std::string_view take_any(std::initializer_list<std::string_view> words) {
    for (const auto word : words)
      if (take(word)) return word;
    return {};
  }
  std::string_view take_digits() {
    const auto digits = rest_.substr(0, digits_ahead());
    rest_.remove_prefix(digits.size());
    return digits;
  }
  /// The first `width` of the digits that follow.
  bool take_fixed(std::size_t width, int& out) {
    if (digits_ahead() < width) return false;
    std::from_chars(rest_.data(), rest_.data() + width, out);
    rest_.remove_prefix(width);
    return true;
  }
  /// All digits that follow.
  bool take_number(std::size_t min_digits, std::size_t max_digits, int& out) {
    const auto digits = digits_ahead();
    return digits >= min_digits && digits <= max_digits && take_fixed(digits, out);
  }

private:
  std::string_view rest_;
};

bool scan_day(time_scanner& in, day_order order, civil_time& out) {
  std::array<int*, 3> parts{&out.month, &out.day, &out.year};
  if (order == day_order::ymd) parts = {&out.year, &out.month, &out.day};
  if (order == day_order::dmy) parts = {&out.day, &out.month, &out.year};
  // A day without separators, such as 20261105. The digits of a time can follow directly.
  if (in.digits_ahead() >= 8)
    return std::ranges::all_of(
        parts, [&](int* part) { return in.take_fixed(part == &out.year ? 4 : 2, *part); });
  const auto take = [&](int* part) {
    return part == &out.year ? in.take_number(4, 4, *part) : in.take_number(1, 2, *part);
  };
  if (!take(parts[0])) return false;
  if (order == day_order::ymd && in.take("年"))
    return take(parts[1]) && in.take("月") && take(parts[2]) && in.take("日");
  const auto separator = in.take_any({"-", "/", "."});
  return !separator.empty() && take(parts[1]) && in.take(separator) && take(parts[2]);
}

/// `fraction`: its digits.
bool scan_clock(time_scanner& in, civil_time& out, std::string_view& fraction) {
  if (in.digits_ahead() == 6) {
    for (int* part : {&out.hour, &out.minute, &out.second})
      in.take_fixed(2, *part);
  } else {
    if (!in.take_number(1, 2, out.hour)) return false;
    if (!in.take_any({"时", "時"}).empty()) {
      if (in.digits_ahead() == 0) return true;
      if (!in.take_number(1, 2, out.minute) || !in.take("分")) return false;
      if (in.digits_ahead() == 0) return true;
      return in.take_number(1, 2, out.second) && in.take("秒");
    }
    if (!in.take(":") || !in.take_number(1, 2, out.minute)) return false;
    if (!in.take(":")) return true;
    if (!in.take_number(1, 2, out.second)) return false;
  }
  if (in.take_any({".", ","}).empty()) return true;
  fraction = in.take_digits();
  return !fraction.empty();
}

std::optional<int> scan_offset_s(time_scanner& in) {
  if (!in.take_any({"Z", "UTC"}).empty()) return 0;
  const auto sign = in.take_any({"+", "-"});
  int hours = 0, minutes = 0;
  if (sign.empty() || !in.take_fixed(2, hours)) return std::nullopt;
  if (!in.at_end()) {
    in.take(":");
    if (!in.take_fixed(2, minutes)) return std::nullopt;
  }
  if (hours > 18 || minutes > 59) return std::nullopt;
  return (sign == "-" ? -60 : 60) * (hours * 60 + minutes);
}

cctz::civil_second to_cctz(const civil_time& time) {
  return cctz::civil_second(time.year, time.month, time.day, time.hour, time.minute,
                            time.second);
}

civil_time from_cctz(const cctz::civil_second& time, int microsecond) {
  return {static_cast<int>(time.year()),
          time.month(),
          time.day(),
          time.hour(),
          time.minute(),
          time.second(),
          microsecond};
}

std::optional<cctz::time_zone> find_zone(const std::string& zone) {
  time_scanner in(zone);
  if (const auto offset_s = scan_offset_s(in); offset_s && in.at_end())
    return cctz::fixed_time_zone(std::chrono::seconds(*offset_s));
  // The library would also open other files, and "localtime", which differs between machines.
  const bool is_name = !zone.empty() && zone[0] >= 'A' && zone[0] <= 'Z'
                       && zone.find_first_of(".:") == zone.npos;
  cctz::time_zone found;
  if (!is_name || !cctz::load_time_zone(zone, &found)) return std::nullopt;
  return found;
}

void append_digits(std::string& out, int number, std::size_t width) {
  const auto digits = std::to_string(number);
  out.append(width - std::min(width, digits.size()), '0').append(digits);
}

} // namespace

std::string civil_time::date_text() const {
  std::string out;
  append_digits(out, year, 4);
  append_digits(out += '-', month, 2);
  append_digits(out += '-', day, 2);
  return out;
}

std::string civil_time::text() const {
  auto out = date_text();
  append_digits(out += 'T', hour, 2);
  append_digits(out += ':', minute, 2);
  append_digits(out += ':', second, 2);
  append_digits(out += '.', microsecond / 1000, 3);
  if (microsecond % 1000 != 0) append_digits(out, microsecond % 1000, 3);
  return out;
}

result<written_time> parse_time(std::string_view text, day_order order) {
  const auto fault = [](const char* why) { return error{errc::malformed, why, "not_a_date"}; };
  time_scanner in(text);
  written_time out;
  std::string_view fraction;
  if (!scan_day(in, order, out.civil)) return fault("is not a date");
  if (!in.at_end()) {
    if (!in.take("T"))
      while (in.take(" ")) {
      }
    if (!scan_clock(in, out.civil, fraction)) return fault("is not a date with a time");
  }
  if (!in.at_end()) {
    in.take(" ");
    out.offset_s = scan_offset_s(in);
    if (!out.offset_s || !in.at_end()) return fault("has unknown text after its time");
  }
  if (fraction.find_first_not_of('0', 6) != fraction.npos)
    return fault("is finer than a microsecond; round it in the export or the query");
  for (std::size_t i = 0; i < 6; ++i)
    out.civil.microsecond =
        out.civil.microsecond * 10 + (i < fraction.size() ? fraction[i] - '0' : 0);
  // cctz accepts 30 February, and turns it into a day in March. So a time exists only if it
  // comes back unchanged.
  if (out.civil.year == 0 || from_cctz(to_cctz(out.civil), out.civil.microsecond) != out.civil)
    return fault("is a day or time that does not exist");
  return out;
}

bool is_time_zone(const std::string& zone) { return find_zone(zone).has_value(); }

result<civil_time> to_utc(const written_time& time, const std::string& zone) {
  const auto local = to_cctz(time.civil);
  if (time.offset_s) return from_cctz(local - *time.offset_s, time.civil.microsecond);
  const auto rules = find_zone(zone);
  if (!rules)
    return make_error(errc::malformed, "has no time zone; name one in a mapping: "
                                       R"(as = "datetime", zone = "Asia/Shanghai")");
  const auto found = rules->lookup(local);
  if (found.kind == found.SKIPPED)
    return error{errc::malformed, "does not exist in " + zone + ": the clocks were put forward",
                 "unclear_time"};
  if (found.kind == found.REPEATED)
    return error{errc::malformed,
                 "occurs twice in " + zone + ": the clocks were put back; add its UTC offset",
                 "unclear_time"};
  return from_cctz(cctz::convert(found.pre, cctz::utc_time_zone()), time.civil.microsecond);
}

int utc_offset_s(const std::string& zone, std::int64_t unix_s) {
  const std::chrono::sys_seconds at{std::chrono::seconds(unix_s)};
  return find_zone(zone).value_or(cctz::utc_time_zone()).lookup(at).offset;
}

written_time from_utc(const civil_time& utc, const std::string& zone) {
  // A default civil_second is the beginning of 1970, so the difference is the Unix time.
  const int offset_s = utc_offset_s(zone, to_cctz(utc) - cctz::civil_second());
  return {from_cctz(to_cctz(utc) + offset_s, utc.microsecond), offset_s};
}

} // namespace tallymesh::configs
