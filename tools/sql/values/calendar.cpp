#include "tools/sql/values/calendar.hpp"

#include "configs/mapping/times.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/base/ascii.hpp"
#include "tools/cli/output.hpp"
#include "tools/common/table_view.hpp"

#include <algorithm>
#include <chrono>

namespace tallymesh::tally::sql {

namespace {

namespace chrono = std::chrono;
using time_point = chrono::sys_time<chrono::microseconds>;

/// A date, a time or a local time.
struct temporal_value {
  kind type;
  time_point clock;         ///< what calendar and clock show; for a time, those of the zone
  chrono::seconds offset{}; ///< of a time, east of UTC

  time_point utc() const { return clock - offset; }
  chrono::sys_days day() const { return chrono::floor<chrono::days>(clock); }
  chrono::year_month_day date() const { return day(); }
  chrono::hh_mm_ss<chrono::microseconds> time() const {
    return chrono::hh_mm_ss(clock - day());
  }
};

// --- Zones

chrono::seconds offset_at(time_point utc) {
  const auto unix_s = chrono::floor<chrono::seconds>(utc).time_since_epoch().count();
  return chrono::seconds(configs::utc_offset_s(cli::zone(), unix_s));
}

temporal_value time_at(time_point utc) {
  const auto offset = offset_at(utc);
  return {kind::time, utc + offset, offset};
}

/// The time at which the clocks of the zone show `clock`. Around a change of the clocks, there
/// can be none or two. As in PostgreSQL, a time that the clocks skip moves forward with them,
/// and of a time that they repeat, the second one counts. So we try the offset of a day later,
/// and else take that of a day earlier. No zone changes its clocks twice in two days.
temporal_value time_showing(time_point clock) {
  const auto later = time_at(clock - offset_at(clock + chrono::days(1)));
  return later.clock == clock ? later : time_at(clock - offset_at(clock - chrono::days(1)));
}

/// The start of the day in the zone. If the clocks show midnight twice, it is the first time,
/// unlike in `time_showing`. If they skip midnight, it is the end of the gap.
temporal_value start_of_day(chrono::sys_days day) {
  auto first = time_at(day - offset_at(day - chrono::days(1)));
  if (first.clock == day) return first;
  first = time_showing(day);
  // The clocks may have skipped midnight from some minutes before it.
  for (constexpr chrono::seconds step(1); time_at(first.utc() - step).clock >= day;)
    first = time_at(first.utc() - step);
  return first;
}

// --- From and to values

result<temporal_value> within_years(const temporal_value& value) {
  const auto ms = chrono::floor<chrono::milliseconds>(value.utc()).time_since_epoch().count();
  if (ms >= contracts::min_datetime_ms && ms <= contracts::max_datetime_ms) return value;
  return make_error(
      errc::malformed,
      "a date or time is outside the years 1 to 9999; leave its row out with WHERE");
}

std::optional<chrono::sys_days> day_in(std::string_view text) {
  // A day has at most eight digits. With more, the text has a time, even if that is midnight.
  constexpr int max_digits = 8;
  if (std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; }) > max_digits)
    return std::nullopt;
  const auto written = configs::parse_time(text, configs::day_order::ymd);
  if (!written || !written->civil.is_midnight() || written->offset_s) return std::nullopt;
  return chrono::year(written->civil.year) / written->civil.month / written->civil.day;
}

time_point point_in(std::string_view utc) {
  return time_point(chrono::microseconds(contracts::microseconds_from_text(utc).value()));
}

/// A text or a local time, in the zone unless it has an offset.
result<temporal_value> read_in_zone(datum_view value) {
  const auto us = moment_of(content_of(value));
  if (us) return time_at(time_point(chrono::microseconds(*us)));
  auto message = describe(value) + " " + us.error().context;
  if (us.error().reason == "not_a_date")
    message += "; write '2026-11-05', '2026-11-05 08:30' or current_timestamp";
  return make_error(errc::malformed, std::move(message));
}

result<temporal_value> parse_temporal(datum_view value) {
  const auto type = kind_of(value);
  if (type == kind::time) return time_at(point_in(content_of(value)));
  if (type == kind::local_time)
    // We read a local time as if it were in UTC, so its clock stays and its offset is 0.
    return temporal_value{type, point_in(std::string(content_of(value)) + 'Z')};
  if (type != kind::date && !is_text(type))
    return make_error(errc::malformed, describe(value) + " is no date or time");
  if (const auto day = day_in(content_of(value))) return temporal_value{kind::date, *day};
  return read_in_zone(value);
}

result<datum> datum_of(const temporal_value& value) {
  TALLYMESH_CHECK(within_years(value));
  auto text = contracts::microseconds_text(value.utc().time_since_epoch().count());
  // Dates and local times have the offset 0, so the text shows their clock. A date keeps the
  // part before the T, and a local time loses only the Z.
  if (value.type != kind::time) text.erase(text.find(value.type == kind::date ? 'T' : 'Z'));
  return make_datum(value.type, text);
}

// --- Intervals and modifiers

struct interval_unit {
  std::string_view name;
  interval::unit type;
  std::int64_t factor;
  std::int64_t max_per_year;
};

constexpr interval_unit interval_units[] = {
    {"year", interval::unit::months, 12, 1},
    {"month", interval::unit::months, 1, 12},
    {"week", interval::unit::days, 7, 53},
    {"day", interval::unit::days, 1, 366},
    {"hour", interval::unit::microseconds, 3'600'000'000, 8784},
    {"minute", interval::unit::microseconds, 60'000'000, 527'040},
    {"second", interval::unit::microseconds, 1'000'000, 31'622'400},
};

/// A day that the month does not have becomes its last one.
chrono::sys_days months_later(chrono::year_month_day date, std::int64_t count) {
  const auto later = date + chrono::months(count);
  return later.ok() ? chrono::sys_days(later) : later.year() / later.month() / chrono::last;
}

/// For a time in the zone, hours and shorter units count as elapsed time, but days and months
/// move the calendar. So where the clocks change, "+1 day" keeps the time of day and "+24
/// hours" does not.
temporal_value shifted(const temporal_value& start, interval distance) {
  if (distance.type == interval::unit::microseconds) {
    const auto end = start.utc() + chrono::microseconds(distance.count);
    if (start.type == kind::local_time) return {start.type, end};
    // A date has no offset, so `end` is then a reading of the clock, and not a time in UTC.
    return start.type == kind::date ? time_showing(end) : time_at(end);
  }
  // `time_showing` would move a time in a repeated hour to its second occurrence.
  if (distance.count == 0) return start;
  const auto day = distance.type == interval::unit::days
                       ? start.day() + chrono::days(distance.count)
                       : months_later(start.date(), distance.count);
  const auto clock = day + (start.clock - start.day());
  return start.type == kind::time ? time_showing(clock) : temporal_value{start.type, clock};
}

result<temporal_value> modified(const temporal_value& start, datum_view modifier) {
  const auto text = to_lower(trim(to_text(modifier)));
  // The start of a day in the zone is not always midnight. So the result is a date, and
  // `start_of_day` finds its first instant if a caller needs it.
  const auto day_type = start.type == kind::local_time ? start.type : kind::date;
  const auto date = start.date();
  if (text == "start of day") return temporal_value{day_type, start.day()};
  if (text == "start of month")
    return temporal_value{day_type, chrono::sys_days(date.year() / date.month() / 1)};
  if (text == "start of year")
    return temporal_value{day_type, chrono::sys_days(date.year() / 1 / 1)};
  if (text.size() == 9 && text.starts_with("weekday ") && text[8] >= '0' && text[8] <= '6') {
    const auto ahead = chrono::weekday(text[8] - '0') - chrono::weekday(start.day());
    return shifted(start, {interval::unit::days, ahead.count()});
  }
  if (text.find_first_of("+-.0123456789") != 0)
    return make_error(errc::malformed,
                      describe(modifier)
                          + " is no modifier; there are '+3 days' and the like, 'start of "
                            "day', 'start of month', 'start of year' and 'weekday 0' to "
                            "'weekday 6', and --zone sets the zone");
  TALLYMESH_TRY(const auto distance, interval::from_text(text));
  return shifted(start, distance);
}

/// A value and its modifiers.
result<temporal_value> evaluated(arguments args) {
  TALLYMESH_TRY(auto value, parse_temporal(args[0]));
  for (const auto modifier : args.subspan(1)) {
    TALLYMESH_TRY(const auto next, modified(value, modifier));
    TALLYMESH_TRY(value, within_years(next));
  }
  return value;
}

// --- Formats

std::string zero_padded(std::int64_t count, std::size_t width) {
  const auto digits = std::to_string(count);
  return std::string(width - std::min(width, digits.size()), '0') + digits;
}

/// What strftime writes for % and this letter.
std::optional<std::string> format_field(const temporal_value& value, char letter) {
  const auto field = [&](char other) { return format_field(value, other).value(); };
  const auto date = value.date();
  const auto days_before = (value.day() - chrono::sys_days(date.year() / 1 / 1)).count();
  const chrono::weekday weekday(value.day());
  switch (letter) {
  case 'Y':
    return zero_padded(int(date.year()), 4);
  case 'm':
    return zero_padded(unsigned(date.month()), 2);
  case 'd':
    return zero_padded(unsigned(date.day()), 2);
  case 'H':
    return zero_padded(value.time().hours().count(), 2);
  case 'M':
    return zero_padded(value.time().minutes().count(), 2);
  case 'S':
    return zero_padded(value.time().seconds().count(), 2);
  case 'f':
    return field('S') + '.' + zero_padded(value.time().subseconds().count() / 1000, 3);
  case 'F':
    return field('Y') + '-' + field('m') + '-' + field('d');
  case 'T':
    return field('H') + ':' + field('M') + ':' + field('S');
  case 'j':
    return zero_padded(days_before + 1, 3);
  case 'w':
    return zero_padded(weekday.c_encoding(), 1);
  case 'W':
    // The week of the year. Week 1 begins with the first Monday; the days before it are week 0.
    return zero_padded((days_before + 7 - (weekday - chrono::Monday).count()) / 7, 2);
  case '%':
    return "%";
  default:
    return std::nullopt;
  }
}

} // namespace

result<interval> interval::from_text(std::string_view text) {
  constexpr int max_years = 10'000;
  const auto fault = [&](const std::string& why) {
    return make_error(errc::malformed, describe(text) + " is no interval; " + why);
  };
  const auto words = trim(text);
  const auto space = std::min(words.find(' '), words.size());
  const auto amount = number::from_text(words.substr(0, space));
  auto name = to_lower(trim(words.substr(space)));
  if (name.ends_with('s')) name.pop_back();
  const auto* unit_entry = std::ranges::find(interval_units, name, &interval_unit::name);
  if (!amount || unit_entry == std::end(interval_units))
    return fault("write one number and years, months, weeks, days, hours, minutes or seconds");
  const auto limit = unit_entry->max_per_year * max_years;
  if (compare(*amount, number{limit}) > 0 || compare(*amount, number{-limit}) < 0)
    return fault("dates lie in the years 1 to 9999");
  const auto product = multiply(*amount, number{unit_entry->factor});
  const auto whole = product ? with_scale(*product, 0) : std::nullopt;
  if (!whole) return fault("it must come to whole months, days or microseconds");
  return interval{unit_entry->type, static_cast<std::int64_t>(whole->units)};
}

bool is_day_text(std::string_view text) { return day_in(text).has_value(); }

result<std::int64_t> instant_of(datum_view value) {
  TALLYMESH_TRY(auto parsed, kind_of(value) == kind::local_time ? read_in_zone(value)
                                                                : parse_temporal(value));
  if (parsed.type == kind::date) parsed = start_of_day(parsed.day());
  TALLYMESH_CHECK(within_years(parsed));
  return parsed.utc().time_since_epoch().count();
}

result<datum> add_interval(datum_view value, interval distance) {
  TALLYMESH_TRY(const auto start, parse_temporal(value));
  return datum_of(shifted(start, distance));
}

result<datum> date_of(arguments args) {
  TALLYMESH_TRY(const auto value, evaluated(args));
  return datum_of({kind::date, value.day()});
}

result<datum> datetime_of(arguments args) {
  TALLYMESH_TRY(const auto value, evaluated(args));
  return datum_of(value.type == kind::date ? start_of_day(value.day()) : value);
}

result<datum> time_of_day(arguments args) {
  TALLYMESH_TRY(const auto value, evaluated(args));
  return format_field(value, 'T').value();
}

result<datum> format_time(arguments args) {
  if (!is_text(kind_of(args[0])))
    return make_error(errc::malformed,
                      describe(args[0]) + " is no format; write strftime('%Y-%m', x)");
  TALLYMESH_TRY(const auto value, evaluated(args.subspan(1)));
  std::string written;
  auto rest = content_of(args[0]);
  for (std::size_t at = 0; (at = rest.find('%')) != rest.npos; rest.remove_prefix(at + 2)) {
    const auto field = at + 1 < rest.size() ? format_field(value, rest[at + 1]) : std::nullopt;
    if (!field)
      return make_error(errc::malformed,
                        describe(args[0])
                            + " is no format; there are %Y %m %d %F %H %M %S %T %f %j %w %W "
                              "and %%, and unixepoch(x) gives seconds");
    written.append(rest.substr(0, at)).append(*field);
  }
  return written.append(rest);
}

result<datum> extract_part(arguments args) {
  TALLYMESH_TRY(const auto value, parse_temporal(args[1]));
  const auto whole = [](std::int64_t count) {
    return make_datum(kind::integer, number{count});
  };
  const auto time = value.time();
  if (args[0] == "year") return whole(int(value.date().year()));
  if (args[0] == "month") return whole(unsigned(value.date().month()));
  if (args[0] == "day") return whole(unsigned(value.date().day()));
  if (args[0] == "hour") return whole(time.hours().count());
  if (args[0] == "minute") return whole(time.minutes().count());
  return make_datum(kind::decimal, number{(time.seconds() + time.subseconds()).count(), 6});
}

} // namespace tallymesh::tally::sql
