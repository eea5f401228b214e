// The definitions of the tables that a synchronisation creates: its own, mirrors, and missing
// tables that go both ways. Pure; any thread.
#pragma once

#include "tools/sync/planning/plan.hpp"

namespace tallymesh::tally::sync {

/// `present`: by name, as the catalog has them. Errors: bad_config, if a name is taken.
result<statements> create_service_tables(const dialect& sql,
                                         const std::map<std::string, local_table>& present);

/// With a column that holds each value of the field.
field_binding with_new_column(const dialect& sql, const contracts::table& declared,
                              const contracts::field& field);
/// For a table of the application, which gets the name that the column has elsewhere.
field_binding with_adopted_column(const dialect& sql, const contracts::table& declared,
                                  const contracts::field& field);

/// "alter table …"
sql_fragment add_column(const dialect& sql, const local_table& table,
                        const local_column& column);

/// What keeps rows of the chain out of the application's tables, and what a person can do.
struct remedies {
  std::vector<std::string> obstacles{};
  statements changes{};   ///< a migration that makes the same change still works after them
  statements additions{}; ///< a migration that adds the same would fail after them (R3.4)

  /// Those of `obstacles` that concern the type of a column.
  std::vector<std::string> narrow_columns{};

  /// `finer_times`: fields with fractions of a second that their columns would round.
  void add(const dialect& sql, const table_binding& binding,
           const field_names& finer_times = {});
  /// For the client of the database.
  statements script(const dialect& sql, bool with_additions) const;
};

/// Whether an insert fails if it leaves out the column.
bool needs_value(const local_column& column);

/// In the order of the chain's key.
std::vector<std::string> key_columns(const table_binding& binding);
/// Whether a plain index of the table begins with one of the key columns.
bool has_index_on_key(const table_binding& binding);

/// For the fields of `binding`. Also makes `binding.table` what it will be.
set_up_step create_table(const dialect& sql, table_binding& binding);
/// Adds the steps for the contract's indexes that the table lacks.
void plan_indexes(const dialect& sql, const table_binding& binding, plan& planned);
/// Adds the steps that give a mirror the columns of `binding`. A column whose type has changed
/// is made anew, and the load fills it.
void plan_mirror_columns(const dialect& sql, table_binding& binding, plan& planned);

} // namespace tallymesh::tally::sync
