// Which columns of a local table are which fields of a table on the chain, and the conversion
// of rows in both directions. Value types; any thread.
//
// Both directions must agree: a value that `cell_for` writes must be read back as the same
// field value. The applier checks that when it writes the application's tables (R2.3), and
// comparisons rely on it. That is why a table that is written needs a mapping that can be
// reversed (R3.2).
#pragma once

#include "configs/mapping/field_rule.hpp"
#include "tools/sync/machines/entry.hpp"
#include "tools/sync/model/columns.hpp"

namespace tallymesh::tally::sync {

using contract_ptr = std::shared_ptr<const contracts::contract>;

struct field_binding {
  const contracts::field* field = nullptr;
  configs::field_rule rule;
  local_column column;                       ///< without a name for a constant
  std::vector<std::string> former_columns{}; ///< old entries of the outbox can have these

  /// R4.7: whether the column gets a placeholder when the field is anonymised.
  bool needs_placeholder() const { return field->is_personal && !column.is_nullable; }
  /// Whether a local value says nothing about a person: NULL, an empty text, or a placeholder.
  bool is_blank(const value& content) const;
};

/// Fields whose values name a row (R7.2).
struct link {
  std::string target; ///< the table and the fields that are referred to
  std::vector<std::string> fields;

  bool operator==(const link&) const = default;
};

/// Leaves out links whose values are missing.
link_ids ids_of(const std::vector<link>& links, const value_map& row);

struct table_binding {
  table_settings settings;
  contract_ptr contract;
  const contracts::table* declared = nullptr;
  local_table table;                 ///< as it is after the set-up
  std::vector<field_binding> fields; ///< ascending by name; all of the key are among them
  bool receives = false;             ///< false also if the account may not read the table
  bool fires_triggers = false;       ///< of the application, when changes are applied
  contracts::principal account{};
  captured_table rules{};
  std::vector<link> identities{}; ///< by which other shared rows refer to its rows
  std::vector<link> parents{};
  /// By field that was shared later than the others, the last entry of its backfill.
  std::map<std::string, std::uint64_t> backfills{};
  std::optional<serial_range> range{}; ///< none: we may not move its sequences
  std::string instance{};              ///< of this database
  std::string load_version{};          ///< changes whenever the table must be loaded again
  bool sends_by_log = false;
  std::vector<std::string> own_values{}; ///< with the log, see owned_values
  bool is_blocked = false;               ///< see plan::blocked
  column_fields recorded_fields{};       ///< also of the columns that are no longer shared

  /// Whether we may have to change rows of the table.
  bool is_written() const { return receives || settings.erases; }
  /// L9: whether the row is sent from the log, and so is never written by the applier.
  bool is_logged(const row_key& key) const;
  /// L9: a condition that selects the rows that are sent.
  sql_fragment logged_condition(const dialect& sql) const;
  /// The log shows of a deleted row only its replica identity, which need not have the column
  /// that names the owner. That does no harm if all rows that we send have the same value
  /// there. Returns that column in this case, and null otherwise.
  const field_binding* constant_owner() const;

  /// Fills in the members of a captured change that follow from its number, its time and its
  /// images.
  void complete(entry& change) const;

  /// Reads a row as dialect::row_json writes it. A field whose column is not there is left out.
  row_image read(std::string_view row_json) const;
  /// The text of a column. The outer optional is empty if the column is not there, and the
  /// inner one if it is NULL.
  using column_text = std::optional<std::optional<std::string_view>>;
  /// The same from the texts that PostgreSQL writes. `text_of` gets indexes of `fields`.
  row_image read_columns(const std::function<column_text(std::size_t)>& text_of) const;
  /// The same from typed cells. `cell_of` returns nothing if the column is not there.
  row_image read_cells(
      const std::function<std::optional<database::cell>(const field_binding&)>& cell_of) const;
  /// The values of `fields` in a row of the chain, with null for missing ones. Those that the
  /// account cannot read are left out.
  value_map project(const value_map& row) const;
  /// Whether it shares an encrypted field of which the account's node is a reader.
  bool needs_decrypting() const;
  /// Why a row of the chain cannot be applied: a bound value has no key here, or is invalid.
  /// Empty if it can.
  std::string decryption_problem(const value_map& row) const;
  /// A mapping can give a field a constant instead of a column. A row of the chain then belongs
  /// in the local table only if it has these constants. Returns whether this one does; with
  /// `only_key`, as far as its key shows.
  bool has_constants(const value_map& row, bool only_key) const;

  /// Null if the field has no column.
  const field_binding* column_of(std::string_view field) const;
  /// Those with a column, the key first.
  std::vector<const field_binding*> columns() const;
  /// Those that are neither shared nor generated. `described`: `table`, or a newer description.
  std::vector<std::string> local_columns(const local_table& described) const;
  /// R3.1: whether a local column would be sent if it took the name of a shared one.
  bool can_expose_columns() const { return settings.sends() && !local_columns(table).empty(); }
  field_names shared_fields() const;
  /// The names that the columns of these fields have, and once had, even if they are no longer
  /// shared.
  std::set<std::string> column_names_of(const field_names& names) const;
  sync::capture capture() const;
  /// `more`, with the placeholders that name this table: table, table_name, target and row.
  sql_arguments arguments(const dialect& sql, sql_arguments more = {}) const;
  /// A condition that selects the row with this key, and perhaps others that the database
  /// takes for equal. It selects none in a table without a key.
  sql_fragment key_condition(const dialect& sql, const value_map& key) const;
  /// Changes whenever the shared values could have changed without an entry in the outbox.
  std::string fingerprint() const;
};

/// R7.5: a UUID of version 7, from the id of an operation.
std::string row_id_from(const std::string& operation_id);

/// What the column gets for the field of this row.
database::cell cell_for(const field_binding& binding, const value_map& row);
/// R3.2: why the column could not get its old value back from the field. Empty if it can.
std::string irreversibility(const field_binding& binding);

/// The fields that are hidden from the account in the row with this key, or encrypted for other
/// nodes.
field_names opaque_fields(const contracts::table& declared, const contracts::principal& account,
                          const value_map& key);

/// D3: what the account needs to acknowledge deliveries of this table. None for a built-in
/// contract, because its scope `write` allows much more.
std::vector<contracts::account_scope>
scopes_to_acknowledge(const contracts::table& declared, const contracts::principal& account);

/// The names that these fields have now. Those of unknown ones stay.
field_names present_names(const contracts::table& declared, const field_names& names);

/// Like contracts::value_from_text, but an empty text is a value. Errors: malformed.
result<value> typed_value(const contracts::field& field, std::string_view text);
/// A row as a node writes it. Unknown fields are left out, markers stay. Errors: malformed.
result<value_map> typed_row(const contracts::table& declared, const json::value& row);
/// The same for the list of a key's values.
result<value_map> typed_key(const contracts::table& declared, const json::value& key);
/// Parses JSON, and makes texts of its numbers, so that none is rounded. Errors: malformed.
result<json::value> parse_exactly(std::string_view text);
std::string json_text(const value& content);

/// Errors: malformed.
result<row_key> row_key_of(const contracts::table& declared, const value_map& row);
/// For a key as a node writes it. Nothing if it is of an earlier version, and does not fit any
/// more.
std::optional<row_key> key_of(const table_binding& binding, const json::value& key);
/// Errors: malformed.
result<value_map> key_values(const contracts::table& declared, const row_key& key);
client::row_key key_texts(const contracts::table& declared, const value_map& row);
/// For people: "11,1101".
std::string key_text(const contracts::table& declared, const row_key& key);

} // namespace tallymesh::tally::sync
