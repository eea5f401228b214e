// What a synchronisation shares, what it must still create, and what stands in its way. The
// steps can be repeated after a crash at any point, by making a new plan. Value types; any
// thread.
#pragma once

#include "tools/sync/model/binding.hpp"

namespace tallymesh::tally::sync {

struct set_up_step {
  enum class kind {
    record,     ///< only changes the state
    our_tables, ///< creates or converts them
    publish,    ///< for the log
    create_tables,
    alter_table, ///< also its indexes, comments and sequences
    replace_triggers,
    read_rows, ///< of the application, so no administrator may run it (R5.1)
    drop_tables,
  };
  kind action = kind::record;
  std::string description; ///< empty for bookkeeping
  statements sql;
  statements grants{}; ///< an administrator runs these first
  statements probes{}; ///< R8.8: they have no effect, and are forbidden if `sql` is

  /// If our tables are in a file of the state, as they can be with the log, such a step runs
  /// there and not in the application's database.
  bool is_for_our_tables() const {
    return action == kind::record || action == kind::our_tables;
  }
};

/// A failed precondition.
struct problem {
  enum class kind {
    missing_table,
    missing_right,
    missing_grant,   ///< it is among `later_grants`
    doubted_columns, ///< R3.1
    unsupported_table,
    foreign_table,    ///< its name means a table that is not the one that we know
    dependent_object, ///< a foreign key or a view
    mapping,          ///< between columns and fields
    key,
    type, ///< the column cannot hold the values of its field
    time_zone,
    serial_keys,
    unsafe_trigger,
    overwritten_column, ///< by a trigger
    unlisted_triggers,
    unlisted_functions,
    copy, ///< of a database that runs elsewhere (R5.4)
    log_unusable,
    unlimited_log,
  };
  kind type;
  advice code;
  std::string cause; ///< with the remedy
  std::string
      consent{};       ///< a line of its [[table]] that would allow it; `cause` leads up to it
  std::string table{}; ///< empty if it concerns the whole database

  std::string text() const;
};

/// Of a database whose log is read.
struct log_plan {
  std::string slot; ///< empty if it has triggers instead
  std::vector<std::string> publications;
  std::string version; ///< changes when one of them is created
  std::map<std::uint32_t, std::string>
      tables; ///< by oid, the name in the file; also if it is blocked
  /// R3.1: a digest of the ids of the shared columns, in the tables that also have local ones.
  std::string columns;
  bool has_state_file = false;
  bool is_kafka = false;     ///< then `slot` only names the positions on the chain
  std::string applier_mark;  ///< L9; empty with a file of the state
  bool needs_grants = false; ///< some of `grants` are only for the log
};

struct plan {
  std::vector<table_binding> tables; ///< without those that have a problem
  std::vector<problem> problems;     ///< that of a table stops only that table
  /// R2.9: the application's tables that have a problem, as they were last shared. Their rows
  /// cannot be read or written, so the transactions that touch them wait.
  std::vector<table_binding> blocked;
  bool can_send = true;  ///< false if all senders are blocked, or the log is unusable
  bool is_atomic = true; ///< see settings
  log_plan log;
  std::vector<std::string> inventory; ///< what each table shares
  std::vector<std::string> notes;
  /// Which tables send no whole transactions, and why. It is also among the notes.
  std::string without_transactions;
  std::string untested_server;              ///< also among the notes
  std::vector<std::string> inexact_columns; ///< see local_column::inexactness
  /// By table, how file, catalog and contract have grown apart. A person must decide about it.
  std::map<std::string, std::string> schema_changes;
  statements missing_columns; ///< they add the columns for new fields
  /// By table, what its entry in the file would have to list.
  std::map<std::string, std::vector<std::string>> unlisted_triggers, unlisted_functions;
  std::uint64_t height = 0;        ///< the contracts are not older
  std::set<std::string> receivers; ///< tables of the chain, also those with a problem

  std::set<sql_fragment> grants; ///< an administrator must run these before anything works
  std::set<sql_fragment> later_grants; ///< without these, only some rows are rejected
  std::vector<set_up_step> set_up;
  std::vector<set_up_step>
      with_load; ///< changes of mirrors, in the transaction that fills them
  std::vector<set_up_step> after_load; ///< indexes and comments

  statements emptied; ///< each load runs these, to empty mirrors that cannot follow the chain

  bool acts_as_replica = false; ///< triggers and foreign keys are off while changes are applied
  std::vector<application_trigger> enabled_triggers; ///< see dialect::enable_triggers
  std::vector<foreign_key> foreign_keys;

  bool keeps_lost_rows = false; ///< see sync_state
  /// Covers what decides the rows and values of the tables that receive. They must be loaded
  /// again if it changes, and also after plan_builder::require_load.
  std::string load_version;
  /// Covers the problems, and what a running process relies on; `set_versions` lists it. That
  /// process compares it with the version of a new plan, to learn that it must start again.
  std::string version;

  const table_binding* of_local(std::string_view local) const;
  const table_binding* receiver_of(std::string_view chain) const;
  /// Like `receiver_of`, but it also finds a table that is blocked.
  const table_binding* follower_of(std::string_view chain) const;
  const table_binding* blocked_table(std::string_view local) const;
  /// Several local tables can send to one table of the chain. This is the first of them.
  const table_binding* sender_of(std::string_view chain) const;
  bool reads_log() const { return !log.slot.empty(); }
  /// Whether a grant is missing, or a problem concerns the whole database. After the set-up, a
  /// continuous `run` goes on in spite of such a problem, but not without the grant.
  bool is_stopped() const {
    return !grants.empty() || std::ranges::count(problems, "", &problem::table) > 0;
  }
  /// Whether set-up and loads are complete.
  bool is_loaded(const sync_state& state) const;
  /// Why the synchronisation cannot run in full. Empty if it can.
  std::vector<advised_text> failed_preconditions(const std::string& file) const;
  /// The same in one line.
  std::string why_incomplete(const std::string& file) const;
};

bool refers_to(const table_binding& child, const table_binding& parent);

/// The end of a SELECT from tally_row. Nodes store ascending keys faster. A table that refers
/// to itself keeps its order, in which parents usually come first.
sql_fragment load_order(const dialect& sql, const table_binding& binding);

/// Sorts each table behind those that it refers to. Tables that refer to each other have the
/// same rank.
std::vector<const table_binding*> parents_first(std::vector<const table_binding*> tables);

/// The grants and steps of the plan, for the client program of the database. It leaves out the
/// steps that read the application's rows, and those for a file of the state. Errors:
/// bad_config.
result<std::string> script_of(const dialect& sql, const plan& planned);

} // namespace tallymesh::tally::sync
