// What a database's catalog says about its tables. Members that can become part of a statement
// are fragments; all other names are plain texts. Value types; any thread.
#pragma once

#include "tools/sync/machines/advice.hpp"
#include "tools/tables/database/sql_fragment.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh::tally::sync {

using database::sql_fragment;

enum class column_kind {
  other, ///< travels as the text that the database writes for it
  text,
  padded_text,
  number,
  float4,
  float8,
  boolean,
  bytes,
  date,
  local_datetime,
  datetime,
  dynamic, ///< SQLite: each value has a type of its own
};

/// What generates the keys of a serial column.
struct key_generator {
  std::int64_t increment = 1;
  std::optional<std::int64_t> position{}; ///< one of its keys, if it is known
  bool may_move = true, may_alter = true;
};

struct local_column {
  std::string name;
  sql_fragment type{}; ///< as the catalog writes it
  column_kind kind = column_kind::other;
  std::string comment{};
  bool is_key = false, is_generated = false;
  bool is_in_view = false; ///< so it cannot be dropped
  bool is_nullable = true;
  bool is_unique = false;      ///< some unique index depends on it
  bool updates_itself = false; ///< ON UPDATE CURRENT_TIMESTAMP
  sql_fragment equals = "=";   ///< its operator
  std::string position{};      ///< changes if the column is dropped and added again, or altered
  sql_fragment charset{};      ///< in MariaDB and MySQL
  sql_fragment collation{};    ///< in MariaDB and MySQL
  sql_fragment base_type{};    ///< `type`, or that of its domain
  std::vector<std::string> choices{}; ///< of an enum
  sql_fragment default_sql{};
  bool is_serial = false;          ///< the database numbers new rows
  sql_fragment sequence{};         ///< in PostgreSQL: the SQL name of the one that does it
  std::string identity{};          ///< in PostgreSQL: it stays when the column is renamed
  bool is_always_numbered = false; ///< in PostgreSQL: an UPDATE cannot set it
  key_generator generator{};       ///< only read for a plan
  /// Why it cannot be shared; continues "its column x".
  std::optional<advised_text> failed_precondition{};
  std::string
      inexactness{}; ///< why the events of its producer may have other values than the table

  /// R7.8: whether the triggers should look for long values in it. In SQLite, that is each
  /// column that is not declared as an integer.
  bool can_be_long() const {
    if (kind == column_kind::dynamic) return type.text().find("int") == std::string::npos;
    return kind == column_kind::other || kind == column_kind::text
           || kind == column_kind::padded_text || kind == column_kind::bytes;
  }
  bool is_time() const {
    return kind == column_kind::date || kind == column_kind::local_datetime
           || kind == column_kind::datetime;
  }
};

struct local_index {
  std::string name;
  std::vector<std::string> columns{}; ///< an expression has an empty name
  bool is_unique = false;             ///< after each change of a row
  bool is_plain = true;               ///< it is ordered, and has all rows
};

/// Of the keys that a database generates, those that leave the remainder of `offset`.
struct serial_range {
  std::int64_t step = 1, offset = 1;

  bool contains(std::int64_t key) const { return key > 0 && key % step == offset % step; }
  bool operator==(const serial_range&) const = default;
};

/// A trigger or rule that is not ours.
struct application_trigger {
  std::string name;
  bool fires_on_replica = true;
  std::vector<std::string> overwritten{}; ///< columns that it sets in each update, if known
  std::optional<advised_text> failed_precondition{}; ///< why it must not fire
  std::string definition{}; ///< only where one trigger can be switched on for our session

  bool operator==(const application_trigger&) const = default;
};

/// A unique or exclusion constraint that PostgreSQL does not check for a replica.
struct deferred_constraint {
  std::string name;
  sql_fragment values;    ///< a SELECT list
  sql_fragment conflict;  ///< holds for a row that conflicts with these values, named "written"
  sql_fragment predicate; ///< selects the rows that it applies to
};

struct local_table {
  std::string name;                                    ///< as in the file
  sql_fragment sql_name{};                             ///< quoted, and with its schema
  std::vector<local_column> columns{};                 ///< empty if there is no such table
  std::vector<std::string> key{};                      ///< the columns of its primary key
  std::vector<std::vector<std::string>> unique_keys{}; ///< of whole columns, in all rows
  std::vector<std::string> indexes{};                  ///< those whose names begin with tally_
  std::vector<std::string> triggers{};                 ///< ours that capture all its changes
  /// Also those that are switched off, or have gone along with a renamed table.
  std::vector<std::string> all_triggers{};
  std::vector<application_trigger> application_triggers{};
  std::vector<deferred_constraint> deferred_constraints{};
  /// In SQLite, conditions for a row "tally_row" that "new" conflicts with, one for each unique
  /// index.
  std::vector<sql_fragment> conflicts{};
  /// Of other users. They would run with our rights when we read or write the table.
  std::vector<std::string> foreign_functions{};
  sql_fragment owner{}; ///< quoted
  sql_fragment
      conflict_clause{}; ///< follows INSERT and UPDATE, so that they replace no other row
  bool has_mark =
      false; ///< a constraint named derived_name(name) shows that we have created it
  bool is_partitioned = false;
  std::vector<std::string> parts{}; ///< in PostgreSQL: the oids of the table and its partitions
  bool is_postgresql = false;       ///< only known of a table in Kafka
  bool has_shards = false;          ///< K11: its topic has events of several tables
  std::optional<advised_text> failed_precondition{}; ///< why its triggers would miss changes
  std::string fingerprint{}; ///< changes when rows could have changed without a trigger
  /// R3.1: changes when a column could have taken the name of another one unseen. In SQLite, it
  /// has a second part until our triggers exist. So if the present text is the beginning of an
  /// earlier one, that is no change. Empty for a table in Kafka.
  std::string definition{};
  bool hides_truncate = false; ///< it fires no trigger, and does not change `fingerprint`
  bool is_empty = false;       ///< only set where TRUNCATE fires no trigger
  bool is_foreign = false;     ///< it belongs to a user whom we have no reason to trust
  /// Statements that give us the rights; empty if we have them.
  sql_fragment read_grant{}, write_grant{};

  std::string comment{};
  std::vector<local_index> all_indexes{};
  sql_fragment missing_schema{};           ///< quoted; it must be created before the table
  std::vector<std::string> write_guards{}; ///< our triggers that make it read-only (R9.1)

  const local_column* find(std::string_view column) const;
  /// Whether an index keeps two rows from having the same values in these columns.
  bool is_unique_by(const std::vector<std::string>& names) const;
};

struct foreign_key {
  enum class action { none, cascade, set_null, other };
  struct part {
    std::string child, parent; ///< columns
    sql_fragment equals = "="; ///< with the parent's on its left
    bool is_cleared = true;    ///< by ON DELETE SET NULL
  };

  std::string name;
  sql_fragment child, parent;             ///< SQL names; each can be a partition
  sql_fragment child_table, parent_table; ///< the SQL names of the whole tables
  std::string child_name;                 ///< for dialect::describe
  std::vector<part> parts{};
  action on_delete = action::none, on_update = action::none;
  bool is_deferrable = false;
  bool matches_full = false; ///< MATCH FULL: either all its columns are NULL, or none is
  /// Statements that give us the rights; empty if we have them.
  sql_fragment read_child_grant{}, read_parent_grant{}, lock_parent_grant{};

  bool acts() const { return on_delete != action::none || on_update != action::none; }
};

/// What PostgreSQL says about its log. Empty for other databases.
struct log_catalog {
  struct table {
    std::uint32_t oid = 0;
    bool may_publish = false;
    bool is_logged = true;
    bool has_virtual_identity =
        false; ///< REPLICA IDENTITY FULL, and a virtual generated column
    /// The columns that the log has of an old row, for it and each partition that lacks some.
    std::vector<std::vector<std::string>> identities{};
  };
  struct publication {
    std::string version{};
    bool may_alter = false;
    bool is_intact = false;                       ///< as we would create it
    std::map<sql_fragment, std::string> tables{}; ///< by SQL name, a version of its membership
  };

  std::string wal_level{}, encoding{};
  bool is_standby = false;
  bool is_unlimited = false;         ///< a slot can keep any amount of it
  bool would_be_synchronous = false; ///< commits would wait for our connection
  bool has_room = false;             ///< for our slots
  bool has_messages = false;         ///< pgoutput can send logical messages
  bool publishes_generated_columns = false;
  bool may_replicate = false, may_create = false;
  std::map<sql_fragment, table> tables{};            ///< by SQL name
  std::map<std::string, publication> publications{}; ///< ours
};

/// What the user of the session can do.
struct session_rights {
  bool may_act_as_replica = false, is_superuser = false;
  sql_fragment replica_grant{}; ///< empty if no statement can allow it
  /// Why it cannot write to the application's tables safely.
  std::optional<advised_text> failed_precondition{};
  std::string hidden_constraints{};  ///< why it can neither capture nor write safely
  sql_fragment transactions_grant{}; ///< without it, triggers know only the ends of statements
  std::string limitation{};          ///< what it cannot see, and how to allow it
  std::string untested_server{};     ///< a note, unless our tests run with this version
};

} // namespace tallymesh::tally::sync
