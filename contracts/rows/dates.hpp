// The text of the types `date`, `datetime` and `local_datetime`. Its order is that of time.
// Pure functions; any thread.
#pragma once

#include "contracts/model/contract.hpp"

namespace tallymesh::contracts {

/// The first and the last time of the years 1 to 9999, in milliseconds since 1970.
constexpr std::int64_t min_datetime_ms = -62'135'596'800'000,
                       max_datetime_ms = 253'402'300'799'999;

/// Whether this is an existing day in the years 1 to 9999, written 2026-11-05.
bool is_date(std::string_view text);

/// Reads a time with its offset from UTC: 2026-11-05T08:30:00.000Z, 2026-11-05T16:30:00+08:00.
/// Returns milliseconds since 1970; nothing if it is no such time or would be rounded.
std::optional<std::int64_t> datetime_from_text(std::string_view text);

/// "2026-11-05T08:30:00.000Z". `ms` is from min_datetime_ms to max_datetime_ms.
std::string datetime_text(std::int64_t ms);
constexpr std::size_t datetime_bytes = 24;

/// Like `datetime_from_text` and `datetime_text`, but with microseconds:
/// "2026-11-05T08:30:00.000000Z".
std::optional<std::int64_t> microseconds_from_text(std::string_view text);
std::string microseconds_text(std::int64_t us);

/// A time with six decimals, with only three if the others are zeros. Other texts stay.
std::string without_zero_microseconds(std::string text);

/// "2026-11-05T16:30:00.000000" for a time without an offset. It can have a space for the T.
std::optional<std::string> local_datetime_text(std::string_view text);

/// What is wrong with a text that is no date or datetime: "2026-02-30 is no day".
std::string date_fault(field_kind kind, std::string_view text);

} // namespace tallymesh::contracts
