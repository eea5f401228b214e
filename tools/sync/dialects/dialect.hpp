// What differs between the SQL of PostgreSQL, MariaDB, MySQL and SQLite: catalogs, types,
// literals and triggers. Its functions return statements; only those that read the catalog take
// a session. Any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "tools/sync/dialects/catalog.hpp"
#include "tools/sync/machines/guards.hpp"
#include "tools/tables/database/connection.hpp"
#include "tools/tables/database/session.hpp"

namespace tallymesh::tally::sync {

using statements = std::vector<std::string>;
using text_row = std::vector<std::string>; ///< NULL is an empty text
using cell_row = std::vector<database::cell>;

/// What the triggers of a table write into the outbox.
struct capture {
  const local_table& table;
  std::string target;                ///< "contract.table"
  std::vector<local_column> columns; ///< `is_key` refers to the key on the chain
  bool is_atomic = true;             ///< false: the transaction of a change need not be known
  bool has_all_fields = true;        ///< so a changed key is the same as a delete and an insert
  /// Where foreign keys fire no trigger: all captured tables, and the keys among them.
  std::span<const capture> others{};
  std::span<const foreign_key> foreign_keys{};
};

/// What lets a serial column generate only the keys of a range.
struct serial_plan {
  std::string failed_precondition{};
  statements set_up{};
  bool needs_administrator = false; ///< for `set_up`
  std::string grant{};              ///< for dialect::pass_key; empty if we have the right
};

struct trigger_set {
  std::vector<std::string> names; ///< they change with the definitions
  statements create;
};

/// Pieces of SQL that need no arguments.
struct phrases {
  std::string serial_key, key_text, long_text, created_at, table_options, outbox_options;
  std::string created_ms, now_ms; ///< the column created_at and the clock, since 1970
  std::string create = "create table if not exists ";
  std::string begin; ///< a transaction that writes
  /// Each ends a SELECT. The first two fail if a row is locked already.
  std::string lock_for_update, lock_for_delete, lock_parent;
  std::string overriding; ///< lets an INSERT set a column that numbers itself
  statements begin_snapshot,
      begin_load;            ///< a transaction that only reads, or copies, one state
  std::string next_number;   ///< reserves an entry of the outbox; empty if that is not possible
  statements begin_applying; ///< follows `begin`
  statements act_as_replica; ///< switches triggers and foreign keys off
  statements skip_foreign_keys;                    ///< until the next `begin_applying`
  statements enter_application, leave_application; ///< see dialect::for_application
  statements check_constraints;                    ///< now, not at the commit
  std::string captured_here; ///< selects the new entries that this transaction has captured
  std::string
      keys_version; ///< a quick query whose result changes with the foreign keys; can be empty
  std::string count_deletes; ///< its second column grows with each row that the session deletes
  statements limit_idleness,
      allow_idleness; ///< ends the session of a frozen process; each may fail
  statements prepare,
      clean_up; ///< before our first table is created, and after our last trigger is dropped
  statements forget_values;         ///< that triggers have left outside of the outbox
  bool commits_definitions = false; ///< CREATE and ALTER end a transaction
  bool captures_cascades = true;    ///< the actions of foreign keys fire triggers
  bool passes_keys = true; ///< a serial column goes on after the greatest key that was inserted
  bool knows_transactions = true; ///< triggers know which changes belong to one
  std::string script_start;       ///< makes a client read SQL as a session does

  std::string age_ms() const { return "(" + now_ms + " - " + created_ms + ")"; }
};

/// What the user of the session can do.
struct session_rights {
  bool may_act_as_replica = false, is_superuser = false;
  std::string replica_grant{};       ///< empty if no statement can allow it
  std::string failed_precondition{}; ///< why it cannot write to the application's tables safely
  std::string limitation{};          ///< what it cannot see, and how to allow it
};

class dialect {
public:
  virtual ~dialect() = default;
  /// Also prepares the session. Errors: those of the session; bad_config.
  static result<std::unique_ptr<dialect>> open(database::session& session);

  phrases words;
  /// The SQL names of our tables.
  std::string outbox = "tally_outbox", inbox = "tally_inbox", undo = "tally_undo",
              history = "tally_history", state = "tally_state";

  // --- Values

  /// The SQL name of a table that we create. In PostgreSQL, `name` can have a schema.
  virtual std::string table(std::string_view name) const;
  /// A literal of exactly these characters.
  virtual std::string quoted(std::string_view content) const;
  /// The same, but it escapes characters that the database cannot hold.
  virtual std::string text(std::string_view content) const { return quoted(content); }
  virtual std::string bytes(std::string_view hex) const;
  /// An untyped cell is `quoted`.
  std::string literal(const database::cell& value) const;
  /// Undoes the escapes of `text` in a JSON text.
  virtual std::string restored(std::string_view json) const { return std::string(json); }
  /// An expression for a JSON object with these columns of `row`, which is a table's alias,
  /// "new" or "old". Numbers keep all their digits.
  virtual std::string row_json(const capture& source, const std::string& row) const = 0;
  /// An expression for a value of any type, from which `literal` makes the same value again:
  /// NULL, or t (text), n (number) or x (hexadecimal) followed by the value; "!" if it is too
  /// large.
  virtual std::string tagged_value(const local_column& column) const = 0;
  /// An expression that sorts a column of `row` about as the chain does. Empty if there is
  /// none, or if tables are stored in the order of their keys.
  virtual std::string sort_key(const local_column&, const std::string& /*row*/) const {
    return {};
  }

  // --- Rows

  /// The end of an INSERT that replaces the other columns of rows with the same `key`.
  virtual std::string on_duplicate(std::span<const std::string> key,
                                   std::span<const std::string> others) const;
  /// Inserts many rows in the fastest way.
  virtual result<void> load(database::session& session, const std::string& into,
                            std::span<const cell_row> rows) const;
  /// `into`: "table (a, b)". Statements have a bounded size.
  result<void> insert(database::session& session, const std::string& into,
                      std::span<const cell_row> rows, const std::string& ending = {}) const;
  /// A condition for exactly these entries of the outbox. There is at least one, and none
  /// twice.
  virtual std::string has_number(std::span<const std::uint64_t> numbers) const;
  /// Sets columns of entries that exist. The first column is `number`.
  virtual result<void> update_entries(database::session& session,
                                      std::span<const std::string> columns,
                                      std::span<const cell_row> rows) const;
  /// Lets the application's triggers, defaults and checks find what they name. The statement
  /// itself must name only qualified tables and operators.
  std::string for_application(const std::string& statement) const;

  // --- Catalog

  enum class lookup { own_schema, search_path };
  virtual result<local_table> describe(database::session& session, const std::string& name,
                                       lookup scope) const = 0;
  /// The names of the application's tables, for `describe`. Also ours, and no partitions.
  virtual result<std::vector<std::string>> tables(database::session& session) const = 0;
  /// All that the session can see.
  virtual result<std::vector<foreign_key>> foreign_keys(database::session& session) const = 0;
  virtual result<session_rights> rights(database::session& session) const = 0;
  virtual result<database_identity> identity(database::session& session) const = 0;

  // --- Tables

  /// Type and kind of a column that holds each value of the field.
  virtual local_column column_for(const contracts::table& declared,
                                  const contracts::field& field) const = 0;
  /// For CREATE TABLE and ADD COLUMN.
  virtual std::string definition(const local_column& column) const = 0;
  virtual statements comment(const local_table& on_table, const local_column& column) const = 0;
  virtual statements comment_table(const local_table& on_table,
                                   const std::string& label) const = 0;
  /// Gives a new table to the user of the session, also if an administrator creates it.
  /// `is_private`: and takes away what others get by default.
  virtual statements take_table(const std::string& /*sql_name*/, bool /*is_private*/) const {
    return {};
  }
  virtual std::string index_part(const local_column& column) const;
  virtual std::string drop_index(const local_table& on_table,
                                 const std::string& name) const = 0;

  /// For a table that we create, with a key of this one column.
  virtual std::string serial_definition(const local_column& column) const = 0;
  /// Before such a table is created.
  virtual result<statements> create_schema(database::session&,
                                           const std::string& /*table*/) const {
    return statements();
  }

  // --- Serial keys

  virtual result<serial_plan> plan_serial(database::session& session,
                                          const local_column& column,
                                          serial_range range) const = 0;
  /// Makes the column go on after this key, unless phrases::passes_keys. It never goes back.
  virtual statements pass_key(const local_column&, std::int64_t /*key*/) const { return {}; }

  // --- Triggers

  virtual trigger_set triggers(const capture& source) const = 0;
  /// Drops the table's triggers and creates the new ones, so that no change is missed.
  virtual statements replace_triggers(const local_table& present,
                                      const trigger_set& required) const = 0;
  /// For the applier's session: switches these on, which have a `definition`.
  virtual result<statements> enable_triggers(database::session&,
                                             const std::vector<application_trigger>&) const {
    return statements();
  }
  /// A quick query whose result changes with the table's triggers. Empty if no new one can fire
  /// in our session.
  virtual std::string triggers_version(const local_table&) const { return {}; }
  /// A statement as an administrator's script has it, with its end.
  virtual std::string in_script(const std::string& statement) const {
    return statement + ";\n";
  }
  /// For such a script: what the user of the session needs for the triggers of this table to
  /// work.
  virtual statements trigger_grants(const local_table&) const { return {}; }
  /// Whether the database's client program reads this name in a script as the server does.
  virtual bool is_safe_in_script(std::string_view name) const;
};

result<std::unique_ptr<dialect>> postgresql_dialect(database::session& session);
result<std::unique_ptr<dialect>> mysql_dialect(database::session& session);
std::unique_ptr<dialect> sqlite_dialect();

result<std::vector<text_row>> rows_of(database::session& session, const std::string& query);
result<std::vector<std::string>> first_column_of(database::session& session,
                                                 const std::string& query);

/// The type of a field that takes each value of the column, and no others as far as it can
/// tell. `is_link`: it has keys that a database has generated.
contracts::field field_for(database::product product, const local_column& column,
                           bool is_link = false);

/// The text of the column's default, if that is a constant.
std::optional<std::string> constant_default(const local_column& column);

/// The texts in "enum('a','b')".
std::vector<std::string> quoted_texts(std::string_view sql);

/// `rule`: such as "SET NULL".
foreign_key::action action_named(std::string_view rule);

/// "name"
std::string identifier(std::string_view name);
/// "tally_" and twelve digits that depend on `content`.
std::string derived_name(std::string_view content);
/// Whether it begins like one. The application can have other names that begin with tally_.
bool is_derived_name(std::string_view name);
/// Of a table's triggers. It begins with derived_name(table), so they can be found anywhere.
std::string trigger_name(const std::string& table, std::string_view definition);
/// The columns of the outbox that triggers fill.
inline const std::string captured_columns =
    "local_table, target, action, arguments, expect, transaction_id, is_split";

/// The results of `text_of` for all items, with a separator between them.
std::string join(const auto& items, const auto& text_of, std::string_view separator = ", ") {
  std::string all;
  bool is_first = true;
  for (const auto& item : items)
    all.append(std::exchange(is_first, false) ? "" : separator)
        .append(std::invoke(text_of, item));
  return all;
}

inline void append(statements& to, const statements& more) {
  to.insert(to.end(), more.begin(), more.end());
}

} // namespace tallymesh::tally::sync
