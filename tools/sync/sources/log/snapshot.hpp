// The rows of the database as they were at one position of its log (L5). Errors are those of
// the database; also overloaded, if another snapshot is needed. One thread.
#pragma once

#include "tools/sync/sources/change_source.hpp"

namespace tallymesh::tally::sync {

class log_snapshot {
public:
  /// `name`: under which a new slot has exported it. `planned` must outlive it.
  static result<log_snapshot> import(const settings& file, const plan& planned,
                                     const std::string& name);

  /// As in change_source.
  result<std::map<row_key, streaming::logged_change>>
  read_held(const table_binding& binding, const streaming::held_rows& rows);
  result<void> read_table(const table_binding& binding,
                          const change_source::page_visitor& visit);
  /// Fails if a statement waits for one of our locks, so that the repair releases them and
  /// begins again. Otherwise all queries of the application would queue behind an ALTER TABLE
  /// that waits for us.
  result<void> yield_to_locks();

private:
  log_snapshot(const plan& planned, local_database reader)
      : plan_(&planned), reader_(std::move(reader)) {}
  result<void> lock(const table_binding& binding);
  result<sql_fragment> query_of(const table_binding& binding, const sql_fragment& condition,
                                const sql_fragment& order);

  const plan* plan_;
  local_database reader_;
  std::set<const table_binding*> locked_;
};

} // namespace tallymesh::tally::sync
