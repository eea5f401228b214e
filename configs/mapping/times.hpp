// Dates and times as other systems write them, and time zones. A zone is "Z", an offset from
// UTC such as "+08:00", or a name of the IANA database such as "Asia/Shanghai". Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <cstdint>
#include <optional>

namespace tallymesh::configs {

enum class day_order { ymd, dmy, mdy };

/// What a calendar and a clock show.
struct civil_time {
  int year = 1970, month = 1, day = 1, hour = 0, minute = 0, second = 0, microsecond = 0;

  bool is_midnight() const { return hour + minute + second + microsecond == 0; }
  /// "2026-11-05"
  std::string date_text() const;
  /// "2026-11-05T08:30:00.000", with six decimals if it needs them.
  std::string text() const;
  bool operator==(const civil_time&) const = default;
};

struct written_time {
  civil_time civil;
  std::optional<int> offset_s; ///< east of UTC, if the text has one
};

/// Reads the whole text: a day (2026-11-05, 2026/11/5, 20261105, 2026年11月5日), perhaps a time
/// (8:30, 08:30:00.25, 083000, 8时30分), and after a time perhaps an offset (Z, -05, +0800,
/// +08:00). Errors: malformed; the context continues a sentence that begins with the text.
result<written_time> parse_time(std::string_view text, day_order order);

/// Loads a named zone from the system's database, once.
bool is_time_zone(const std::string& zone);

/// The same instant in UTC. `zone` applies if the time has no offset; it may be empty. Errors,
/// as in parse_time: there is no zone, or its clocks skip or repeat this time.
result<civil_time> to_utc(const written_time& time, const std::string& zone);

/// Seconds east of UTC at an instant, which is given in seconds since 1970.
int utc_offset_s(const std::string& zone, std::int64_t unix_s);
/// What the clocks of the zone show at a time in UTC.
written_time from_utc(const civil_time& utc, const std::string& zone);

} // namespace tallymesh::configs
