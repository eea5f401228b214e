// A plan while it is being made, and the parts of the planner that work on it. Private to this
// folder. Pure; one thread.
//
// Later decisions depend on earlier steps, which have not run yet. For example, a backfill is
// planned for a column that an earlier step records as shared. So the builder keeps `state` as
// it will be by then. `change_table` changes it and returns the matching SQL, which the caller
// must put into a step.
#pragma once

#include "tools/sync/planning/planner.hpp"

namespace tallymesh::tally::sync {

/// Nothing if the table can be shared.
using first_problem = std::optional<problem>;

struct plan_builder {
  const settings& file;
  const dialect& sql;
  const dialect& state_sql; ///< of our tables
  const plan_input& input;
  const contracts::principal account;
  sync_state state = input.state;       ///< as it is after the steps so far
  std::vector<table_settings> tables{}; ///< of the file, without dropped ones
  plan out{};

  const table_state& state_of(const table_binding& binding) const {
    return state.table(binding.settings.local);
  }
  bool is_loaded(const table_binding& binding) const {
    return state_of(binding).is_loaded_into(binding.settings.chain);
  }

  /// Changes `state`, and returns the statements that do the same in the database.
  statements change_table(const std::string& table, const table_event& event);
  /// The same as a step of its own, unless nothing changes.
  void record(const std::string& table, const table_event& event);
  /// The applier must look at all tables again, and load those that have changed.
  void require_load();

  void note(const table_binding& binding, const std::string& text) {
    out.notes.push_back(binding.settings.local + ": " + text);
  }
  /// See plan::schema_changes.
  void note_schema_change(const std::string& table, const std::string& text);
};

inline bool is_listed(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) > 0;
}

std::vector<std::string> names_in(const auto& items) {
  std::vector<std::string> names;
  for (const auto& item : items)
    names.push_back(item.name);
  return names;
}

/// Adds the table to the plan, or else its problem.
void plan_table(plan_builder& builder, const table_settings& table);

/// Whether the log has all that the table needs.
first_problem check_for_log(plan_builder& builder, const table_binding& binding);
/// Instead of triggers and loads, after all tables are planned.
void plan_log(plan_builder& builder);
/// The same for a log that comes through Kafka.
void plan_topics(plan_builder& builder);

/// Sets the fields of a table of the application (R3.1, R3.2, R6.4). `is_in_catalog`: false if
/// this plan creates it.
first_problem bind_columns(plan_builder& builder, table_binding& binding, bool is_in_catalog);

} // namespace tallymesh::tally::sync
