// Runs one SELECT on the tables of a node, in a SQLite database in memory that exists only for
// this query. Main thread.
//
// The query is translated (language/), and each table that it names becomes a virtual table
// (tables/). All are read at one height, which is fixed before the first row is read. Otherwise
// a join could see an order from before a block and its payment from after it.
#pragma once

#include "tools/client/connection.hpp"
#include "tools/sql/values/datum.hpp"

#include <atomic>

namespace tallymesh::tally::sql {

/// Says what a result leaves out.
struct result_note {
  std::string code; ///< own_rows, left_out or changed
  std::string table, text;
  std::vector<std::string> fields{}; ///< that are left out
};

struct query_result {
  std::vector<std::string> columns;
  std::vector<std::vector<datum>> rows;
  std::optional<std::uint64_t> height; ///< nothing if the query reads no table
  std::uint64_t rows_read = 0, requests = 0;
  std::vector<result_note> notes;
};

/// The name of the error if SQLite gets no more memory.
inline constexpr char out_of_memory[] = "out_of_memory";

/// Returns rows only if the whole query has succeeded. `height`: by default the newest. Use a
/// new connection for each query: after one, it no longer asks a quorum for the newest height.
/// `purpose`: see client::connection::state_purpose.
/// Errors: those of client::connection; malformed, not_found, forbidden, too_large; refused if
/// `is_interrupted` becomes true.
result<query_result> run_query(client::connection& client, std::string_view query,
                               std::optional<std::uint64_t> height,
                               const std::atomic<bool>& is_interrupted,
                               std::string_view purpose = "sql");

} // namespace tallymesh::tally::sql
