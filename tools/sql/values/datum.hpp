// The values of a query. SQLite has no decimals and no times, so it gets each value as a text
// whose first byte names the type, and compares values only through `compare`. These bytes
// never occur in UTF-8, so a plain text needs none. Main thread.
#pragma once

#include "messages/base/result.hpp"
#include "tools/sql/values/number.hpp"

#include <cstdint>

namespace tallymesh::tally::sql {

using datum = std::string;
using datum_view = std::string_view;

enum class kind : std::uint8_t {
  text = 0,
  integer = 0xF5,
  decimal,
  boolean,      ///< the number 0 or 1
  date,         ///< 2026-11-05
  time,         ///< 2026-11-05T08:30:00.000000Z
  local_time,   ///< 2026-11-05T16:30:00.000000, in no zone
  time_literal, ///< a text in the query that begins with a date, and so may stand for a time
  bytes,        ///< in hexadecimal
  extreme, ///< a float that no decimal can hold, such as 1e+300 or NaN; it is only compared
  null,    ///< SQLite gets its own NULL instead
  hidden,  ///< SQLite never gets it; the content says why, unless a right hides it
};

inline kind kind_of(datum_view value) {
  const auto first = value.empty() ? 0 : static_cast<std::uint8_t>(value.front());
  return first < static_cast<int>(kind::integer) ? kind::text : static_cast<kind>(first);
}
inline bool is_number(kind type) {
  return type == kind::integer || type == kind::decimal || type == kind::boolean;
}
inline bool is_text(kind type) { return type == kind::text || type == kind::time_literal; }
/// The value without its type byte. It must not be a number.
inline std::string_view content_of(datum_view value) {
  return value.substr(kind_of(value) == kind::text ? 0 : 1);
}
/// `value` must be a number.
number number_of(datum_view value);

datum make_datum(kind type, std::string_view content = {});
datum make_datum(kind type, number exact);
/// The number as an amount of money. It is compared and shown like any other number.
datum with_currency(datum_view amount, std::string_view currency);
/// Empty unless it is an amount of money.
std::string_view currency_of(datum_view value);
datum make_boolean(bool truth);
/// A text as it is written in a query.
datum make_literal(std::string_view text);

/// As it is shown. Times are in the zone of the command.
std::string to_text(datum_view value);
/// For messages: "the text 'abc'".
std::string describe(datum_view value);

/// A time, a date or a text as a time in UTC. Without an offset, it is read in the zone of the
/// command. A date stands for its start. Errors: malformed.
result<std::string> utc_text(datum_view value);

/// The same as `to_text`, but a time is in UTC.
std::string json_text(datum_view value);

/// A date, or a time without an offset, as a local_time has it. Errors: malformed.
result<std::string> local_text(datum_view value);

/// Less than, equal to or greater than 0. Numbers are ordered by value, whatever their type and
/// scale, and texts by their bytes. A date or time can also be compared with a literal such as
/// '2026-11-05 08:30'. Errors: malformed, if the types cannot be compared.
result<int> compare(datum_view left, datum_view right);

} // namespace tallymesh::tally::sql
