// Reads the rows of a database query as typed cells. Streams the result. One thread.
#pragma once

#include "tools/tables/database/connection.hpp"

namespace tallymesh::tally {

struct database_query {
  std::string connection; ///< "postgresql://host=db dbname=erp", "sqlite3://erp.db"
  std::string sql;
  std::string password_file; ///< empty: the password is in TALLY_DB_PASSWORD, if there is one
  /// Must be set to `connect_for`. A program that never names it links no driver.
  result<std::unique_ptr<database::connection>> (*connect)(const database_query&) = nullptr;
};

/// Errors: those of database::password_in and database::connect.
result<std::unique_ptr<database::connection>> connect_for(const database_query& query);

class query_reader {
public:
  /// Errors: bad_config, unavailable, and those of `connect_for`.
  static result<query_reader> open(const database_query& query);

  const std::vector<std::string>& columns() const { return columns_; }
  std::string encoding() const { return std::string(text::utf8); }
  /// False after the last row. The line is the number of the row. Errors: unavailable.
  result<bool> next(text::text_row& out);

private:
  std::unique_ptr<database::connection> connection_;
  std::vector<std::string> columns_;
  std::vector<database::cell> row_;
  std::size_t rows_read_ = 0;
};

} // namespace tallymesh::tally
