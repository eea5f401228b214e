// How far a partition of Kafka has been read (K1), and the order of positions in a database's
// log. Times are in milliseconds since 1970. Pure; any thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"

namespace tallymesh::tally::sync::debezium {

/// The merger reads transaction markers up to so far ahead of the events that it has merged,
/// and keeps them until the events are so far past them.
inline constexpr std::uint64_t window_ms = 5'000;

/// Compares the *places* of two changes: their positions without `row` and `order`. Only
/// meaningful within one log.
std::strong_ordering compare_places(const source_position& left, const source_position& right);
/// Whether a change comes after `last`. A later commit is enough whatever its place, because
/// the log can begin again after a fail-over.
bool is_after(const source_position& position, const source_position& last);
/// Moves `last` to a new change. It keeps the highest time and GTID of the two, and within one
/// place the highest row and order.
void advance(source_position& last, source_position position);

/// K6: the last snapshot of a table.
struct snapshot_progress {
  std::uint64_t time_ms = 0;  ///< the highest of its rows; each of its threads has its own
  std::uint64_t ended_ms = 0; ///< when its last row was written; 0 before that
  std::uint64_t place = 0;    ///< in the log
  bool is_later = false;      ///< it came after other events

  auto operator<=>(const snapshot_progress&) const = default;
};

/// All that a new merger needs to go on with a partition. The chain keeps it beyond any
/// erasure, so it must have nothing that is derived from a value.
struct partition_progress {
  std::int64_t next_offset = 0;
  /// The offsets before it that belong to transactions of which the chain has only a part. A
  /// new merger reads them again, to count their events.
  std::int64_t open_offsets = 0;
  source_position last_change{}, last_truncate{}; ///< with the highest time so far
  /// Commits before this time can be of an earlier log, so their positions prove nothing.
  std::uint64_t log_since_ms = 0;
  std::uint64_t written_ms = 0; ///< the highest of its records
  /// No earlier record has a change of the second of `last_change`, or of the one before it.
  std::int64_t last_second_offset = 0, previous_second_offset = 0;
  /// Its table was shared later than the others. The markers up to this time may have passed.
  std::uint64_t joined_ms = 0;
  snapshot_progress snapshot{};
  std::uint64_t origin = 0; ///< a digest of event::origin, of its table's first event

  std::uint64_t skipped = 0; ///< repeats
  /// K7: how many the reader has noted in its table. A state with fewer is an old one.
  std::uint64_t large_columns = 0;
  bool follows_snapshot = false, follows_delete = false;
  /// A change in doubt may have set its row back, and no new one has come since.
  bool is_rewound = false;
  bool has_shards = false; ///< its table has had events of another origin

  /// Where a new merger needs its first record.
  std::int64_t start_offset() const { return next_offset - open_offsets; }
  /// For a new partition, when others have been read up to this time.
  static partition_progress joining_after(std::uint64_t read_ms);
  /// One line of numbers, which begins with the offset.
  std::string to_text() const;
  static std::optional<partition_progress> from_text(const std::string& text);
  bool operator==(const partition_progress&) const = default;
};

} // namespace tallymesh::tally::sync::debezium
