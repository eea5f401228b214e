// Reads and writes many rows of an application's table with few statements. Such a statement
// cannot say which row has made it fail, so the caller then takes the rows one by one. Errors
// are those of the database. One thread.
#pragma once

#include "tools/sync/targets/tables/replica.hpp"

namespace tallymesh::tally::sync {

using local_rows = std::map<row_key, applying::local_row>;

/// In the condition of one statement.
constexpr std::size_t keys_at_once = 250;

/// Whether one statement can select many of its rows. That would save nothing in SQLite, which
/// has no round trips.
bool can_select_sets(local_database& local, const table_binding& binding);

/// Selects the rows with these keys. A server plans a list much faster than alternatives.
sql_fragment has_any_key(const dialect& sql, const table_binding& binding,
                         std::span<const value_map> keys);

/// Reads the rows for which few queries find exactly what one for each would. Leaves out the
/// other keys. `keys` are ascending. Errors: also refused, if the database takes two keys for
/// the same.
result<local_rows> read_together(local_database& local, const plan& planned,
                                 const std::vector<row_key>& keys, const sql_fragment& lock);

/// Inserts or updates rows of one table by sending an array for each column. The statement
/// returns what it has stored, so that no second one has to read it back.
class array_writer {
public:
  enum class action { insert, update };

  /// None if the database or one of the columns cannot do this. `fields`: those that an update
  /// sets. `local` and `binding` must outlive it.
  static std::optional<array_writer> make(local_database& local, const table_binding& binding,
                                          action kind, const field_names& fields);

  /// `values` has the fields that are not in `key`. Takes effect in `finish` at the latest.
  result<void> add(const row_key& key, const value_map& values);
  /// Returns the key and the written fields of each row, before any AFTER trigger has run.
  /// Errors: also refused, if two rows have one key.
  result<local_rows> finish();

private:
  array_writer(local_database& local, const table_binding& binding, action kind)
      : local_(&local), binding_(&binding), action_(kind) {}
  result<void> send();

  local_database* local_;
  const table_binding* binding_;
  action action_;
  std::vector<const field_binding*> returned_; ///< the key first
  std::vector<const field_binding*> sent_;     ///< those of them that are not generated
  std::vector<cell_row> unsent_;
  std::size_t unsent_bytes_ = 0;
  local_rows stored_;
};

} // namespace tallymesh::tally::sync
