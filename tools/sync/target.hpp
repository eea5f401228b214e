// Where the changes of the chain go: the tables of a database, or the files of a table. A
// target keeps its own cursor, together with what it has written. One thread.
#pragma once

#include "messages/api/events.hpp"
#include "tools/sync/machines/erasure_scope.hpp"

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
  erasure_scope scope; ///< of an erasure
  /// A delete that belongs to the erasure which follows it. Any other is an ordinary one, also
  /// if its values are erased.
  bool is_of_erasure = false;

  /// Whether it is an erasure after which no row has the key.
  bool removes_row() const { return kind == "erase" && scope.removes_row(); }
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
