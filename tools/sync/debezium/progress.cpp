#include "tools/sync/debezium/progress.hpp"

#include <sstream>

namespace tallymesh::tally::sync::debezium {

namespace {

/// Visits the members in the order in which their text is stored on the chain.
template <class Progress>
void each_number(Progress& progress, const auto& visit) {
  visit(progress.next_offset);
  visit(progress.open_offsets);
  visit(progress.last_second_offset);
  visit(progress.previous_second_offset);
  for (auto* position : {&progress.last_change, &progress.last_truncate})
    for (auto* number :
         {&position->major, &position->minor, &position->row, &position->order,
          &position->time_ms, &position->log, &position->gtid.source, &position->gtid.number})
      visit(*number);
  auto& snapshot = progress.snapshot;
  for (auto* number : {&progress.log_since_ms, &progress.written_ms, &progress.joined_ms,
                       &snapshot.time_ms, &snapshot.ended_ms, &snapshot.place, &progress.origin,
                       &progress.skipped, &progress.large_columns})
    visit(*number);
  for (auto* flag : {&snapshot.is_later, &progress.follows_snapshot, &progress.follows_delete,
                     &progress.is_rewound, &progress.has_shards})
    visit(*flag);
}

/// K2. A position of PostgreSQL is the last commit before the change, and the change's own LSN.
/// In its first transaction, the connector knows no last commit, and writes none. If it starts
/// again within that transaction, it writes the LSN of its stored offset there, so its repeats
/// would look new. This recognises that: a real commit would come after all changes of `first`.
bool resumes(const source_position& position, const source_position& first) {
  return first.major == 0 && position.major <= first.minor && position.time_ms == first.time_ms;
}

} // namespace

std::strong_ordering compare_places(const source_position& left, const source_position& right) {
  if (resumes(left, right) || resumes(right, left)) return left.minor <=> right.minor;
  return std::tie(left.major, left.minor) <=> std::tie(right.major, right.minor);
}

bool is_after(const source_position& position, const source_position& last) {
  if (position.time_ms > last.time_ms) return true;
  if (const auto places = compare_places(position, last); places != 0) return places > 0;
  return position.row > last.row || position.order > last.order;
}

void advance(source_position& last, source_position position) {
  position.time_ms = std::max(position.time_ms, last.time_ms);
  if (position.gtid.source == last.gtid.source)
    position.gtid.number = std::max(position.gtid.number, last.gtid.number);
  if (compare_places(position, last) == 0) {
    position.row = std::max(position.row, last.row);
    position.order = std::max(position.order, last.order);
  }
  last = position;
}

partition_progress partition_progress::joining_after(std::uint64_t read_ms) {
  return {.joined_ms = read_ms == 0 ? 0 : read_ms + window_ms};
}

std::string partition_progress::to_text() const {
  std::string text;
  each_number(*this, [&](auto number) { text += std::to_string(number) + " "; });
  text.pop_back();
  return text;
}

std::optional<partition_progress> partition_progress::from_text(const std::string& text) {
  partition_progress found;
  std::istringstream numbers(text);
  each_number(found, [&](auto& number) { numbers >> number; });
  const bool is_valid = found.open_offsets >= 0 && found.open_offsets <= found.next_offset;
  // Writing the text again reveals missing, surplus and malformed numbers.
  return is_valid && found.to_text() == text ? std::optional(found) : std::nullopt;
}

} // namespace tallymesh::tally::sync::debezium
