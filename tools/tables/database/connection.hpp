// One typed interface to PostgreSQL, MariaDB and MySQL, SQLite and ODBC, over their native
// clients. DATA.md says how each type of column is read. One thread for each connection.
#pragma once

#include "messages/text/csv.hpp"

#include <memory>

namespace tallymesh::tally::database {

using text::cell_type;

/// A value of a column, in the form that its type describes.
struct cell {
  cell_type type = cell_type::null;
  std::string text;
};

/// A read-only session. Its time zone is UTC, except with ODBC, where we do not set it.
class connection {
public:
  virtual ~connection() = default;

  /// Starts one statement, once for each connection, and returns the names of its columns. A
  /// statement without columns is refused. With ODBC it may have run by then, and is rolled
  /// back. Errors: bad_config, unavailable.
  virtual result<std::vector<std::string>> query(const std::string& sql) = 0;
  /// Streams the rows; `row` has a cell for each column. False after the last row. Errors:
  /// unavailable.
  virtual result<bool> next(std::vector<cell>& row) = 0;
};

/// `target`: such as "postgresql://host=db dbname=erp". Errors: bad_config (also for a password
/// in `target`, where other users of the machine could see it), unavailable.
result<std::unique_ptr<connection>> connect(std::string_view target,
                                            const std::string& password);

} // namespace tallymesh::tally::database
