// The collation and the functions with which SQLite computes on the values of datum.hpp.
// Translated queries call them. Main thread.
#pragma once

#include "tools/sql/values/datum.hpp"

#include <set>

struct sqlite3;
struct sqlite3_context;
struct sqlite3_value;

namespace tallymesh::tally::sql {

/// What the callbacks of one query share.
struct query_state {
  sqlite3* database = nullptr;
  std::int64_t now_ms = 0; ///< the time that 'now' stands for
  /// The first error. A collation cannot return an error, so the query's rows are valid only if
  /// this is empty at the end.
  std::optional<error> failure{};
  /// Owns the currencies of running sums, because SQLite runs no destructor for their state.
  std::set<std::string, std::less<>> currencies{};

  /// Keeps the error and interrupts the query.
  void fail(error reason);
};

/// Adds the collation `exact` and the functions. `state` must outlive the database.
void add_functions(query_state& state);

/// Valid as long as `value` is. NULL becomes kind::null.
datum_view datum_in(sqlite3_value* value);
void set_result(sqlite3_context* context, datum_view value);

} // namespace tallymesh::tally::sql
