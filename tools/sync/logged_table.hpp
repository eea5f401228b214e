// What a comparison needs of a table whose changes are sent from a log: its rows, and which of
// their changes the chain lacks. Errors are those of the source; also conflict, if any row can
// differ until a repair has run. One thread, and one comparison.
#pragma once

#include "tools/sync/local_database.hpp"
#include "tools/sync/model/table_diff.hpp"

namespace tallymesh::tally::sync {

class logged_table {
public:
  virtual ~logged_table() = default;

  using row_visitor = std::function<result<void>(row_image)>;
  /// `read_state` runs first. Where the database has our tables, it sees the same snapshot.
  virtual result<void> read(const std::function<result<void>()>& read_state,
                            const row_visitor& visit) = 0;
  /// Those of `keys` with a change that the chain did not have after the block at `height`.
  virtual result<std::set<row_key>> unsent_among(std::set<row_key> keys,
                                                 std::uint64_t height) = 0;
  /// The same for a table without a key: takes such rows out of those that `read` has shown.
  virtual result<void> take_unsent(row_counts& rows, std::uint64_t height) = 0;
};

/// The rows of a table of the database, within the caller's transaction.
inline result<void> each_local_row(local_database& local, const table_binding& binding,
                                   const logged_table::row_visitor& visit) {
  result<void> visited;
  TALLYMESH_CHECK(local.each_row(
      "read_rows", binding.arguments(local.sql()), [&](database::session::row row) {
        if (visited)
          visited = visit(binding.read(local.sql().restored(row["row_json"].value_or(""))));
      }));
  return visited;
}

} // namespace tallymesh::tally::sync
