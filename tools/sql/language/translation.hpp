// Translates a SELECT into one that SQLite computes exactly: literals become parameters,
// operators become the functions of values/functions.hpp, and each comparison gets their
// collation. What the translator does not know is refused. Any thread.
//
// For example, `price * 2 > 10` becomes roughly `arithmetic('*', price, ?1) COLLATE exact >
// ?2`. Left to itself, SQLite would compute in floating point, where 0.1 + 0.2 is not 0.3. It
// would also read our encoded values as the number 0 without any error, which is why nothing
// may pass untranslated.
#pragma once

#include "tools/sql/values/datum.hpp"

#include <set>
#include <vector>

namespace tallymesh::tally::sql {

struct table_reference {
  std::string table; ///< "contract.table"
  bool is_history = false;

  /// The name of its virtual table.
  std::string name() const { return is_history ? "history(" + table + ")" : table; }
  auto operator<=>(const table_reference&) const = default;
};

/// The name of the SQLite database for a contract. With the prefix, it cannot be `main`.
inline std::string database_of_contract(const std::string& contract) {
  return "contract " + contract;
}

struct translation {
  std::string sql;
  std::vector<datum> parameters; ///< of ?1, ?2 and so on
  std::set<table_reference> tables;
  /// Those in a name contract.table.field. Their tables must be in `database_of_contract`.
  std::set<std::string> qualifying_contracts;
  bool has_star = false; ///< it selects all columns somewhere
};

/// `query`: one statement, without a semicolon. Errors: malformed.
result<translation> translate(std::string_view query);

/// The functions that a query can call.
std::vector<std::string> function_names();

} // namespace tallymesh::tally::sql
