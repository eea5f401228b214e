// A source whose transactions a test writes. It behaves like the log of PostgreSQL, which shows
// its rows in a snapshot, or like topics, whose held rows keep their values. One thread.
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::sync_drivers::logs {

struct line {
  int id = 0, serial = 0;  ///< the transaction that has written it
  int grade = 0, code = 0; ///< 0 is NULL
  int first_id = 0; ///< of the first rows. It is no column, and the chain has it as their `tag`

  bool operator==(const line&) const = default;
};
using lines = std::map<int, line>;

/// With neither, it is a TRUNCATE.
struct row_write {
  std::optional<line> before{}, after{};
  bool is_deferred = false; ///< another row can have its old key
};

lines after_transaction(const lines& rows, const std::vector<row_write>& writes);
/// Of the rows that it changes.
std::set<int> ids_in(const lines& rows, const std::vector<row_write>& writes);
std::string to_text(const std::vector<row_write>& writes);

struct scripted_database {
  bool keeps_rows = true;
  std::vector<std::vector<row_write>> transactions{};
  std::size_t confirmed = 0; ///< of these
  bool has_gap = false;
};

/// The references must outlive it.
std::unique_ptr<tally::sync::change_source>
make_scripted_log(scripted_database& database, const tally::sync::table_binding& binding);

} // namespace tallymesh::sync_drivers::logs
