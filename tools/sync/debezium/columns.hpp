// The columns in the schema of a change event, and their values as cells. The encodings are
// those of Kafka Connect's JsonConverter, with the semantic types that Debezium documents for
// its connectors. Pure; any thread.
#pragma once

#include "tools/sync/machines/streaming/logged_change.hpp"
#include "tools/sync/model/binding.hpp"

namespace tallymesh::tally::sync::debezium {

/// K11: the connectors of Debezium that we have run. They differ in their positions, and in
/// some values.
enum class database_family { postgresql, mysql, untested };

struct event_column {
  enum class encoding {
    unsupported,
    integer,
    unsigned_integer, ///< of 64 bits, which are written as a signed number
    untyped_integer,  ///< MySQL's int64 without the type of its column: one of the two above
    floating,
    decimal,
    variable_decimal,
    boolean,
    text,
    padded_text,
    compact_json, ///< MySQL's; its spaces differ between snapshot and binary log
    hstore,       ///< as JSON, with its keys in any order
    interval,
    bytes,
    bit_number,
    bit_text,
    date,
    time,
    timestamp,
    zoned_timestamp,
    array,
  };
  local_column described;
  encoding format = encoding::unsupported;
  /// The scale of a decimal, the digits of a second in a time, or a number of bits.
  int digits = 0;
  int min_shown_digits = 0;    ///< of a second, in a time of day
  bool is_long_number = false; ///< it has no limit that keeps it within its row
};

/// K7: what a connector writes for a large value that has not changed, in all its encodings.
class placeholders {
public:
  placeholders() : placeholders("") {}
  /// `configured`: its unavailable.value.placeholder. The default counts in any case.
  explicit placeholders(std::string_view configured);
  /// Whether the value is a placeholder. All forms count whatever the type of the column,
  /// because a setting of the connector can change its encoding.
  bool contains(const json::value& content) const;

private:
  void add(const bytes& raw);

  json::array forms_;
  std::size_t max_json_bytes_ = 0;
};

/// `field`: an element of `fields` in the schema of a row or a key.
event_column column_of(const json::value& field, database_family family);

/// Converts a value of an event. If it is no value of the column, the cell is unreadable and
/// has the reason. `digits` is the exact text of a number that is no integer of 64 bits,
/// because the parser has rounded `content`.
database::cell cell_of(const event_column& column, const json::value& content,
                       std::string_view digits);

/// "1 mon 00:00:00.5" for "P0Y1M0DT0H0M0.5S", as a partner's PostgreSQL writes it. Other texts
/// stay.
std::string interval_text(std::string_view iso);

/// The JSON that the chain gets for an hstore, from PostgreSQL's text of it. Other texts stay.
std::string hstore_as_json(std::string_view text);

/// A cell as a value of streaming::logged_change::columns: its type, and then its text.
value packed(const database::cell& content);
/// Nothing for streaming::unavailable_value.
std::optional<database::cell> unpacked(const value& content);

} // namespace tallymesh::tally::sync::debezium
