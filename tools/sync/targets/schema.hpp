// The columns of a table's files or events, as one account may see them, and their declaration
// for query engines. Value types; any thread.
#pragma once

#include "tools/sync/model/binding.hpp"

namespace tallymesh::tally::sync {

inline const std::string partition_column = "block_day";

struct file_column {
  std::string name;
  std::string type; ///< as Spark SQL calls it
  bool is_key = false;

  bool operator==(const file_column&) const = default;
};
BOOST_DESCRIBE_STRUCT(file_column, (), (name, type, is_key))

struct table_schema {
  contract_ptr contract;
  /// Null if there is no such table, or the account may read nothing of it.
  const contracts::table* declared = nullptr;
  std::vector<const contracts::field*> fields; ///< the key first
  std::vector<file_column> columns;            ///< those of `fields`, then those of a change
  /// A fingerprint of the account's rights to rows and fields.
  std::string visibility;
};

/// `contract` can be null. `table`: "contract.table".
table_schema schema_of(contract_ptr contract, const std::string& table,
                       const client::session& session);

/// For a table without `table_schema::declared`.
std::string unreadable_problem(const std::string& table, const client::session& session);

/// By file name, the SQL that declares the files of `table` below `url` in one engine.
std::map<std::string, std::string> declarations_of(const std::vector<file_column>& columns,
                                                   const std::string& table,
                                                   const std::string& url);

} // namespace tallymesh::tally::sync
