// Gives SQLite a table of the chain. SQLite builds no indexes on virtual tables, so a join
// searches the inner table once for each outer row. The first searches go to the node; later
// ones use a copy in memory, which is sorted by the columns of the join. Main thread.
//
// Without the copy, a join of two tables with 100,000 rows would send 100,000 requests, or scan
// the inner table as often. With a copy from the start, a lookup of one row would download the
// whole table. So a search takes the first of these that applies:
// 1. If the copy exists, a binary search in it.
// 2. A key or an index of the node, while table_reader::select agrees.
// 3. In the first search, a scan page by page that keeps nothing.
// 4. Otherwise it loads the copy.
//
// Each way may find too many rows, so the cursor checks all conditions on each of them.
#pragma once

#include "tools/sql/tables/table_reader.hpp"
#include "tools/sql/values/functions.hpp"

namespace tallymesh::tally::sql {

/// The table has the name `schema.source.name()`, and serves one query. `state` must outlive
/// the database. `database_name` is "main" or that of an attached one. Errors: internal.
result<void> add_virtual_table(query_state& state, const std::string& database_name,
                               table_reader reader);

} // namespace tallymesh::tally::sql
