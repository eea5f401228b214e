// Where the changes of the chain go: the tables of a database, or the files of a table. A
// target keeps its own cursor, together with what it has written. One thread.
#pragma once

#include "messages/api/events.hpp"

#include <set>
#include <span>

namespace tallymesh::tally::sync {

struct event_place {
  std::uint64_t height = 0, number = 0;

  /// Reads the beginning of an event's id: "75-1".
  static event_place from_id(std::string_view id);
  auto operator<=>(const event_place&) const = default;
};

/// A change or an erasure of a row; of other events only the place, the kind and a contract.
struct chain_event : api::change_event {
  std::string id, kind;
  std::string contract; ///< that has a new version
  std::int64_t version = 0;
  /// If an erasure spares other rows that have had `key`: the changes that it covers.
  /// Otherwise it covers all before it.
  std::optional<std::set<event_place>> only_changes;
  bool spares_row = false;     ///< of such an erasure: another row has had the key since
  bool is_earlier_key = false; ///< of an erasure: the row has left `key` before
  /// Of the delete of a row that stays without these fields, and of the store that follows it.
  std::set<std::string> anonymised_fields;

  bool is_anonymised() const { return !anonymised_fields.empty(); }
  event_place place() const { return event_place::from_id(id); }
  std::uint64_t height() const { return place().height; }
};

/// It lies between two blocks.
struct feed_cursor {
  std::string id = "0-0";   ///< of an event
  std::uint64_t height = 0; ///< no event of a block up to this one comes later
};

class target {
public:
  virtual ~target() = default;

  /// Each is "contract.table".
  virtual std::set<std::string> tables() const = 0;
  virtual feed_cursor cursor() const = 0;
  /// Takes the events of whole blocks after its cursor, which then is `end`. Some can be of
  /// other tables. After an error, the cursor has not moved.
  virtual result<void> take(std::span<const chain_event> events, const feed_cursor& end) = 0;
};

} // namespace tallymesh::tally::sync
