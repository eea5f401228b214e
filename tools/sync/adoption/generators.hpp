// What generates the keys of shared rows: serial columns, and the sequences from which an
// application draws keys itself. Only serial columns follow the rows that arrive, so a
// switch-over carries the last key of each generator to the new writer (R9.4). Errors are those
// of the database. One thread.
#pragma once

#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

struct generator {
  std::string name; ///< the same in all databases: "column orders.id" or "sequence numbers"
  sql_fragment sequence;                  ///< empty if the table counts by itself
  const table_binding* binding = nullptr; ///< null if it is no column's default
  const local_column* column = nullptr;
};

/// The sequences that are no column's default.
result<std::vector<generator>> free_sequences(local_database& local);
/// The free sequences, and the generators of the shared columns in one contract. `planned` must
/// outlive them.
result<std::vector<generator>> generators_of(local_database& local, const plan& planned,
                                             const std::string& contract);

/// The generator has handed out no key beyond the result.
result<std::int64_t> last_key_of(local_database& local, const generator& source);
/// Lets the generator go on after `key`. It is never moved back. Errors: also refused, if the
/// move would nearly use it up.
result<void> move_past(local_database& local, const generator& target, std::int64_t key);

} // namespace tallymesh::tally::sync
