// What differs between PostgreSQL, MariaDB, MySQL and SQLite: catalogs, types, literals and
// triggers. The SQL itself is in ../sql. Functions that take a session read the catalog or
// write rows; all others are pure. Any thread.
//
// Statements are made of `sql_fragment`s, which a plain text becomes only through the right
// function: `identifier` for a name, `text` or `parameter` for data, and `quoted` for a
// constant in a definition. Data can come from a partner. The session binds it as a parameter,
// so the server never parses it.
#pragma once

#include "contracts/model/contract.hpp"
#include "tools/sync/dialects/catalog.hpp"
#include "tools/sync/dialects/results.hpp"
#include "tools/sync/dialects/sql_library.hpp"
#include "tools/sync/machines/guards.hpp"

namespace tallymesh::tally::sync {

/// What the triggers of a table write into the outbox.
struct capture {
  const local_table& table;
  std::string target;                ///< "contract.table"
  std::vector<local_column> columns; ///< `is_key` refers to the key on the chain
  bool is_atomic = true;             ///< false: the transaction of a change need not be known
  bool omits_long_values = false;    ///< R7.8

  /// Where foreign keys fire no trigger: all captured tables, and the keys among them.
  std::span<const capture> others{};
  std::span<const foreign_key> foreign_keys{};

  /// The same with only the columns of the key.
  capture key() const {
    auto part = *this;
    std::erase_if(part.columns, [](const auto& column) { return !column.is_key; });
    return part;
  }
};

/// What lets a serial column generate only the keys of a range.
struct serial_plan {
  std::optional<advised_text> failed_precondition{};
  statements set_up{};
  bool needs_administrator = false; ///< for `set_up`
  sql_fragment grant{};             ///< for dialect::pass_key; empty if we have the right
};

struct trigger_set {
  std::vector<std::string> names; ///< they change with the definitions
  statements create;
};

/// What a database does by itself.
struct database_traits {
  database::product product;
  bool commits_definitions = false; ///< CREATE and ALTER end a transaction
  bool captures_cascades = true;    ///< the actions of foreign keys fire triggers
  bool passes_keys = true; ///< a serial column goes on after the greatest key that was inserted
  bool knows_transactions = true;      ///< triggers know which changes belong to one
  bool loads_in_one_statement = false; ///< a load of several would lock its rows (R8.5)
  bool can_skip_foreign_keys = false;  ///< for single statements; some of them can be invisible
  bool has_exact_texts = false;        ///< a SELECT of a column loses nothing of its value
  bool captures_by_name = false;       ///< a trigger reads whichever column has a name now
};

/// In PostgreSQL, a row that is inserted into a partition begins with this and its oid.
inline const std::string partition_mark = R"({"tally_partition" : ")";

/// In MariaDB and MySQL, a new row has this member if its trigger has missed a column.
inline const std::string incomplete_mark = "tally_incomplete";

/// For session_rights::untested_server.
std::string note_if_untested(const std::string& product, const std::string& version,
                             const std::vector<std::string>& tested);

/// Our tables, in the order in which they are created. tally_state comes last, because it shows
/// that the set-up is complete.
inline const std::vector<std::string> service_tables{
    "tally_outbox",  "tally_held",    "tally_inbox",  "tally_undo", "tally_erasures",
    "tally_history", "tally_columns", "tally_tables", "tally_state"};

class dialect : public sql_library {
public:
  virtual ~dialect() = default;
  /// Also prepares the session. Errors: those of the session; bad_config.
  static result<std::unique_ptr<dialect>> open(database::session& session);

  const database_traits traits;
  bool has_narrow_encoding = false; ///< our tables cannot hold every character

  // --- Values

  /// The SQL name of a table that we create. In PostgreSQL, `name` can have a schema.
  virtual sql_fragment table(std::string_view name) const;
  /// A literal, for definitions and for names. Data is bound instead.
  virtual sql_fragment quoted(std::string_view content) const;
  /// Escapes the characters that the database cannot hold.
  virtual std::string storable(std::string_view content) const { return std::string(content); }
  /// For JSON or a message in our tables, which can have values of a partner. Writes as \u
  /// escapes what the encoding of the database may lack.
  std::string portable(std::string_view content) const;
  /// A parameter (database::bound_text) with the storable form of this text.
  sql_fragment text(std::string_view content) const {
    return database::bound_text(storable(content));
  }
  /// A parameter, or NULL, or digits. An untyped cell is not made storable.
  sql_fragment parameter(const database::cell& value) const;
  /// For a script, which cannot have parameters.
  sql_fragment with_literals(const sql_fragment& statement) const;
  /// "('a', 'b')"; there must be at least one.
  sql_fragment text_list(const auto& texts) const;
  sql_fragment key_list(const auto& keys) const;
  /// Undoes `storable` in a JSON text.
  virtual std::string restored(std::string_view json) const { return std::string(json); }
  /// The same in a plain text.
  virtual std::string restored_text(std::string_view content) const {
    return std::string(content);
  }
  /// An expression for a JSON object with these columns of `row`, which is a table's alias,
  /// "new" or "old". Numbers keep all their digits.
  virtual sql_fragment row_json(const capture& source, const sql_fragment& row) const = 0;
  /// An expression for a value of any type, from which `parameter` makes the same value again:
  /// NULL, or t (text), n (number) or x (hexadecimal) followed by the value; "!" if it is too
  /// large.
  virtual sql_fragment tagged_value(const local_column& column) const = 0;
  /// An expression that sorts a column of `row` about as the chain does. Empty if there is
  /// none, or if tables are stored in the order of their keys.
  virtual sql_fragment sort_key(const local_column&, const sql_fragment& /*row*/) const {
    return {};
  }

  // --- Rows

  /// The end of an INSERT that replaces the other columns of rows with the same `key`.
  virtual sql_fragment on_duplicate(std::span<const std::string> key,
                                    std::span<const std::string> others) const;
  /// Inserts rows, or replaces the given columns. The first `key_columns` are the primary key.
  statements upsert(const sql_fragment& sql_name, std::span<const std::string> columns,
                    std::size_t key_columns, std::span<const cell_row> rows) const;
  /// Inserts many rows in the fastest way.
  virtual result<void> load(database::session& session, const sql_fragment& into,
                            std::span<const cell_row> rows) const;
  /// `into`: "table (a, b)". Statements have a bounded size.
  statements inserts(const sql_fragment& into, std::span<const cell_row> rows,
                     const sql_fragment& ending = {}) const;
  result<void> insert(database::session& session, const sql_fragment& into,
                      std::span<const cell_row> rows, const sql_fragment& ending = {}) const;
  /// A condition: the column has one of these integers or texts. There is at least one.
  virtual sql_fragment is_any_of(const local_column& column, const cell_row& values) const;
  /// Whether `rows_as_table` can pass the values of this column.
  virtual bool fits_in_array(const local_column&) const { return false; }
  /// For FROM: a table `tally_new` with these rows, and with the names and types that these
  /// columns have in `of_table`. Each column is one parameter.
  virtual sql_fragment rows_as_table(const local_table& /*of_table*/,
                                     std::span<const local_column* const>,
                                     std::span<const cell_row>) const {
    return {};
  }
  /// A condition for exactly these entries of the outbox. There is at least one, and none
  /// twice.
  virtual sql_fragment has_number(std::span<const std::uint64_t> numbers) const;
  /// Sets columns of entries that exist. The first column is `number`.
  virtual result<void> update_entries(database::session& session,
                                      std::span<const std::string> columns,
                                      std::span<const cell_row> rows) const;
  /// Lets the application's triggers, defaults and checks find what they name. The statement
  /// itself must name only qualified tables and operators.
  statements for_application(const statements& work) const;

  /// Where definitions can be rolled back, puts these statements into a transaction.
  statements atomically(const statements& work) const;

  // --- Catalog

  enum class lookup { own_schema, search_path };
  virtual result<local_table> describe(database::session& session, const std::string& name,
                                       lookup scope) const = 0;
  /// The names of the application's tables, for `describe`. Also ours, and no partitions.
  virtual result<std::vector<std::string>> tables(database::session& session) const;
  /// Of a serial column.
  virtual result<key_generator> generator_of(database::session& session,
                                             const local_column& column) const = 0;
  /// All foreign keys that the session can see, also those of tables that are not shared.
  virtual result<std::vector<foreign_key>> foreign_keys(database::session& session) const = 0;
  virtual result<session_rights> rights(database::session& session) const = 0;
  virtual result<database_identity> identity(database::session& session) const = 0;
  /// `tables`: SQL names.
  virtual result<log_catalog> describe_log(database::session&, const std::string& /*slot*/,
                                           const std::vector<sql_fragment>& /*tables*/) const {
    return log_catalog();
  }

  // --- Tables

  /// Type and kind of a column that holds each value of the field.
  virtual local_column column_for(const contracts::table& declared,
                                  const contracts::field& field) const = 0;
  /// For CREATE TABLE and ADD COLUMN.
  virtual sql_fragment definition(const local_column& column) const = 0;
  virtual sql_fragment index_part(const local_column& column) const;
  virtual sql_fragment drop_index(const local_table& on_table,
                                  const std::string& name) const = 0;

  /// Before our tables are created, and afterwards.
  virtual statements before_service_tables() const { return {}; }
  virtual statements after_service_tables() const { return {}; }
  /// At each start. Afterwards, new entries have higher numbers than all in the outbox.
  virtual statements record_numbering() const { return {}; }
  /// R8.4: revokes our grant on our own tables from each role that may no longer read all
  /// shared tables.
  virtual statements limit_readers() const { return {}; }

  // --- Serial keys

  virtual serial_plan plan_serial(const local_column& column, serial_range range) const = 0;

  // --- Triggers

  virtual trigger_set triggers(const capture& source) const = 0;
  /// For people: where this database cannot hide the capture from the application (R8.6).
  virtual std::vector<std::string> visible_effects() const { return {}; }
  /// Drops the table's triggers and creates the new ones, so that no change is missed.
  virtual statements replace_triggers(const local_table& present,
                                      const trigger_set& required) const = 0;
  /// For the applier's session: switches these on, which have a `definition`.
  virtual result<statements> enable_triggers(database::session&,
                                             const std::vector<application_trigger>&) const {
    return statements();
  }
  /// A statement as an administrator's script has it, with its end.
  virtual std::string in_script(const sql_fragment& statement) const {
    return statement.text() + ";\n";
  }
  /// Whether the database's client program reads this name in a script as the server does.
  virtual bool is_safe_in_script(std::string_view name) const;

protected:
  /// `folder`: of its files in ../sql.
  dialect(std::string_view folder, database_traits properties);
};

/// Each prepares the session. Errors: those of the session; bad_config.
result<std::unique_ptr<dialect>> postgresql_dialect(database::session& session);
result<std::unique_ptr<dialect>> mysql_dialect(database::session& session);

/// `search_path`: that of the user, with the schema of our tables first.
std::unique_ptr<dialect> postgresql_dialect(std::vector<std::string> search_path,
                                            const std::string& user);
/// `user`: NAME@HOST.
std::unique_ptr<dialect> mysql_dialect(database::product product, const std::string& user);
std::unique_ptr<dialect> sqlite_dialect();

/// dialect::row_json has one of these before the name of a column whose value it cannot give.
inline const std::string no_unicode_mark = "tally_no_unicode:",
                         too_long_mark = "tally_too_long:";

/// Why no field keeps the meaning of the column's values, so that a person must choose one.
/// Empty for most columns.
std::string why_type_is_open(const local_column& column);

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

/// Twelve hexadecimal digits that depend on `content`.
std::string derived_digits(std::string_view content);
/// "tally_" and the derived digits.
std::string derived_name(std::string_view content);
/// Whether `name` begins like a derived name. The application can have other names that begin
/// with tally_.
bool is_derived_name(std::string_view name);
/// The stem of the names of a table's triggers. It begins with derived_name(table), so they can
/// be found even after the table was renamed. It ends with a digest of `definition`, so the
/// name shows whether they are up to date.
std::string trigger_name(const std::string& table, std::string_view definition);
/// The start of the names in local_table::write_guards.
std::string write_guard_name(const std::string& table);

/// A fragment if `text_of` returns fragments, and otherwise a string.
template <class Items, class TextOf>
using join_result = std::conditional_t<
    std::is_same_v<std::remove_cvref_t<std::invoke_result_t<
                       const TextOf&, decltype(*std::begin(std::declval<const Items&>()))>>,
                   sql_fragment>,
    sql_fragment, std::string>;

/// The results of `text_of` for all items, with a separator between them.
template <class Items, class TextOf>
join_result<Items, TextOf> join(const Items& items, const TextOf& text_of,
                                const join_result<Items, TextOf>& separator = ", ") {
  join_result<Items, TextOf> all;
  bool is_first = true;
  for (const auto& item : items) {
    if (!is_first) all += separator;
    is_first = false;
    all += std::invoke(text_of, item);
  }
  return all;
}

/// "(1, 2)"
sql_fragment number_list(const auto& numbers) {
  return "(" + join(numbers, [](std::uint64_t number) { return sql_number(number); }) + ")";
}
/// "'pending'"
sql_fragment constant(auto enumerator) { return text_literal(name_of(enumerator)); }

sql_fragment dialect::text_list(const auto& texts) const {
  return "(" + join(texts, [&](const auto& item) { return text(item); }) + ")";
}
sql_fragment dialect::key_list(const auto& keys) const {
  return "(" + join(keys, [&](const row_key& key) { return text(key.to_text()); }) + ")";
}

template <class Item>
void append(std::vector<Item>& to, const std::type_identity_t<std::vector<Item>>& more) {
  to.insert(to.end(), more.begin(), more.end());
}

} // namespace tallymesh::tally::sync
