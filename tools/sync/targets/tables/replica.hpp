// A transaction that writes to the application's tables as a replica would, and what it must
// then do by itself: keep copies, check constraints, and take back what its triggers have
// captured. Errors are those of the database. One thread.
//
// The application's triggers have already run at the writer, and their effects arrive as
// changes. To fire them again would apply these effects twice (R2.1). But
// `session_replication_role`, which switches them off in PostgreSQL, also switches off foreign
// keys and deferred constraints. A partner could then insert a row without its parent. So where
// the database does not check a constraint at once, we check it with queries (R2.4).
//
// Our own capture is never switched off (R5.2). Our writes therefore appear in the outbox, and
// would go back to the chain. So whoever writes rows must call `take_captured` before the
// commit (R2.2).
#pragma once

#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

/// By column, values that dialect::parameter writes exactly as they were read.
using exact_row = std::map<std::string, database::cell>;

/// "column = value and …" for each column of `row`. The table gives the operators for equality.
sql_fragment matching(const dialect& sql, const local_table& table, const exact_row& row);
/// Only these columns.
exact_row part_of(const exact_row& row, const std::vector<std::string>& columns);

/// A row of tally_undo.
struct undo_copy {
  enum class kind {
    remove,
    update,
    anonymise, ///< an update of an anonymised row, whose old values can be those of the chain
    undo,      ///< an update by `tally sync undo`
  };
  std::string table;
  kind action = kind::remove;
  exact_row id;     ///< the columns that identify the row; none if the table has no key
  exact_row values; ///< all columns of a deleted row, or the overwritten ones
  row_key cause{};  ///< the row whose erasure removes this copy
  std::uint64_t height = 0;
  std::string identity{}; ///< of `cause`, if it is known
};
constexpr auto names_of(undo_copy::kind) {
  return std::array{"delete", "update", "anonymise", "undo"};
}

std::string exact_json(const exact_row& row);
/// Errors: malformed.
result<exact_row> exact_row_in(std::string_view json);

inline const std::string locked_problem = "it needs a row that the application has locked";

class replica {
public:
  using clock = std::chrono::steady_clock;

  /// Both must outlive it.
  replica(local_database& database, const plan& planned) : local(database), plan_(planned) {}

  local_database& local;

  result<void> begin();
  /// Succeeds also while the outbox is locked, so ask `is_locked` before a local table is
  /// written.
  result<void> begin_batch();
  /// Within the transaction, for writes that are checked by themselves, and can be taken back.
  result<void> begin_page();
  result<void> end_page(bool is_kept);
  /// A write can need more than its own row: a parent, a child, or a unique value. Most such
  /// locks end soon, so the write waits for them. But a wait that runs out has delayed all
  /// other rows, so after it no write waits for a while. Within `work`, a lock fails only the
  /// `attempt` that meets it.
  result<void> with_limited_waits(const std::function<result<void>()>& work);
  /// Like local_database::attempt. The cause of a failure is `locked` or `rejected`.
  result<std::optional<applying::violation>> attempt(const std::function<result<void>()>& work);
  /// Whether another session keeps us from writing any of its rows, as for ALTER TABLE.
  result<bool> is_locked(const table_binding& binding);
  bool may_wait() const { return clock::now() >= next_wait_; }
  /// The time spent in waits for locks that have run out since the last call.
  clock::duration take_lost_time() { return std::exchange(lost_time_, {}); }
  /// The plan can be some seconds old, and a delete must know all columns and foreign keys.
  result<void> read_catalog(const std::set<const table_binding*>& tables);
  /// Reads the catalog of a table, shared or not, at most once in each transaction.
  result<const local_table*> describe(const std::string& name);
  const local_table& table_of(const table_binding& binding) const;
  const std::vector<foreign_key>& foreign_keys() const { return keys_; }
  /// Reads the foreign keys again if they have changed. If the database has no quick query for
  /// that, they are read only if `is_needed`.
  result<void> refresh_foreign_keys(bool is_needed);
  /// R2.1. Errors: also expired, if the table's triggers are no longer those of the plan.
  result<void> check_triggers(const table_binding& binding);

  /// Whether the database leaves foreign keys to us.
  bool skips_foreign_keys() const { return skips_foreign_keys_; }
  /// For the rest of the transaction, if the database can.
  result<void> skip_foreign_keys();

  /// All columns. It locks the rows. Errors: also refused, if a value is too large.
  result<std::vector<exact_row>> read(const local_table& table, const sql_fragment& condition);
  /// While this is on, `insert` and `update` share statements and round trips. They take effect
  /// at the latest when it is switched off, and their errors name no row. An error switches it
  /// off.
  result<void> collect_writes(bool is_on);
  /// Each leaves out generated columns.
  result<void> insert(const local_table& table, const exact_row& row);
  result<void> update(const local_table& table, const exact_row& values,
                      const sql_fragment& condition);
  struct row_update {
    sql_fragment condition;
    exact_row values;
  };
  /// In one statement. All rows have the same columns, and `condition` selects exactly them.
  result<void> update_each(const local_table& table, std::span<const row_update> rows,
                           const sql_fragment& condition);
  /// Not in SQLite.
  result<void> set_defaults(const local_table& table, std::span<const std::string> columns,
                            const sql_fragment& condition);
  result<void> remove(const local_table& table, const sql_fragment& condition);
  /// The catalog can hide foreign keys from us, and a delete must neither break nor follow one
  /// of those. So a delete has two parts. This one deletes with foreign keys on, so that they
  /// can refuse it, and rolls that back. It does nothing unless `remove_alone` is going to
  /// switch them off.
  result<void> probe_removal(const local_table& table, const sql_fragment& condition);
  /// The second part deletes with foreign keys off, if the database can do that, so that no
  /// cascade removes other rows.
  result<void> remove_alone(const local_table& table, const sql_fragment& condition);
  result<void> keep(std::span<const undo_copy> copies);

  /// Whether `violated_constraint` has anything to check for this table.
  bool has_unchecked_constraints(const local_table& table) const;
  /// R2.4: the constraint that the selected row violates, and that the database has not
  /// checked. Empty if there is none. `changed`: these columns; null: all.
  result<std::string> violated_constraint(const local_table& table,
                                          const sql_fragment& condition,
                                          const exact_row* changed);
  /// The same for a row that cannot be selected, and its foreign keys.
  result<std::string> missing_parent(const local_table& table, const exact_row& row);

  struct referrers {
    std::uint64_t count = 0;
    /// Selects them, and perhaps more, also after the parent has gone.
    sql_fragment condition{};
  };
  /// The rows of the key's child that refer to this row of `parent`, which must still exist.
  result<referrers> referrers_of(const foreign_key& key, const local_table& parent,
                                 const exact_row& row);
  /// Those of them that have no parent any more.
  result<std::uint64_t> count_orphans(const foreign_key& key, const referrers& children);

  /// The rows of the key's child, named tally_child, that satisfy the condition.
  result<std::uint64_t> count_children(const foreign_key& key, const sql_fragment& condition);

  /// R2.2: removes the entries that this transaction has captured, and returns them in order.
  result<std::vector<entry>> take_captured();

private:
  result<void> begin_as_applier();
  result<void> write(sql_fragment statement);
  result<void> send_collected();
  /// Sets the columns that `values` has, each to an expression.
  result<void> update_to(const local_table& table, const exact_row& values,
                         const std::function<sql_fragment(const std::string&)>& expression_for,
                         const sql_fragment& condition);
  sql_fragment parent_lock() const;
  /// Whether it is a key of this table that the database does not check when a row is written.
  bool is_unchecked(const foreign_key& key, const local_table& table) const;
  result<void> read_others(std::string_view section, const sql_arguments& arguments,
                           const database::session::row_visitor& visit);

  const plan& plan_;
  enum class lock_policy { fail, wait, refuse } on_lock_ = lock_policy::fail;
  clock::time_point next_wait_;
  clock::duration lost_time_{};
  bool skips_foreign_keys_ = false, has_triggers_ = false;
  enum class outbox_state { unused, open, locked } outbox_ = outbox_state::unused;
  struct collected_writes {
    statements all;
    std::size_t size_bytes = 0;
    sql_fragment inserts_into; ///< table and columns, if the last one is an insert
  };
  std::optional<collected_writes> collected_;
  std::uint64_t last_entry_ = 0; ///< before this transaction
  std::map<std::string, local_table> fresh_tables_;
  std::vector<foreign_key> keys_ = plan_.foreign_keys;
  std::vector<text_row> keys_version_;
  bool has_fresh_keys_ = false;
  std::map<const table_binding*, std::vector<text_row>> triggers_versions_;
};

/// Tries each item, and those that fail again as long as others succeed, because a constraint
/// can need a row that comes later. Leaves those that still fail in `items`, and returns the
/// reasons.
result<std::vector<applying::violation>>
in_passes(replica& transaction, std::vector<std::size_t>& items,
          const std::function<result<void>(std::size_t)>& write);

} // namespace tallymesh::tally::sync
