// The date functions of a query, in the zone of the command. They fail on whatever they do not
// understand, and on results outside the years 1 to 9999 (errors: malformed). No argument is
// NULL. Any thread.
#pragma once

#include "tools/sql/values/datum.hpp"

#include <span>

namespace tallymesh::tally::sql {

using arguments = std::span<const datum_view>;

/// A distance in time. Its units cannot be converted into each other, because months differ in
/// length, and so do days where the clocks change.
struct interval {
  enum class unit { months, days, microseconds };

  unit type = unit::days;
  std::int64_t count = 0;

  /// Reads "3 months" or "-1.5 hours".
  static result<interval> from_text(std::string_view text);
};

/// Whether the text names a day without a time: "2026-11-05", "20261105", "2026/11/5".
bool is_day_text(std::string_view text);

/// Microseconds since 1970. A day stands for its start, which is not always midnight.
result<std::int64_t> instant_of(datum_view value);

/// `value + distance`. The type stays, except that a date plus hours is a time.
result<datum> add_interval(datum_view value, interval distance);

/// date(value, modifier...)
result<datum> date_of(arguments args);
/// datetime(value, modifier...). A local time stays one.
result<datum> datetime_of(arguments args);
/// time(value, modifier...)
result<datum> time_of_day(arguments args);
/// strftime(format, value, modifier...)
result<datum> format_time(arguments args);
/// extract(part, value). The part is year, month, day, hour, minute or second.
result<datum> extract_part(arguments args);

} // namespace tallymesh::tally::sql
