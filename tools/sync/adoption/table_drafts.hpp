// Makes the declaration of a table from what the catalog says about it. It reads no rows. One
// thread.
#pragma once

#include "tools/sync/adoption/contract_text.hpp"
#include "tools/sync/model/columns.hpp"

namespace tallymesh::tally::sync {

/// The value of an option: names such as TABLE or TABLE.COLUMN. It remembers which were used,
/// because a misspelt one could share what must stay private.
class name_option {
public:
  std::vector<std::string> given; ///< each can have several, with commas

  name_list all() const;
  bool has(const std::string& name) const;
  bool has(const std::string& table, const std::string& column) const {
    return has(table + "." + column);
  }
  /// Errors: bad_config, for the first name that nobody has asked for.
  result<void> check_used(const std::string& option) const;

private:
  mutable std::set<std::string> used_;
};

/// What a person has decided about columns.
struct column_choices {
  name_option except, as_text, encrypted, counters;
  name_option personal; ///< replaces the proposed ones; "none" is no column
  name_option cleaned;  ///< tables
  std::string owner;    ///< the column that says who writes a row, in each table that has it
  name_option types;    ///< TABLE.COLUMN=TYPE, or the same for all columns of a type
  std::vector<std::string> keys; ///< TABLE=COLUMN,COLUMN

  /// The columns that identify a row of the table (R7.10); empty if nobody has named them.
  name_list key_of(const std::string& table) const;
  result<void> check_used() const;

private:
  mutable std::set<std::string> used_keys_;
};

struct catalog_view {
  database::product product;
  std::vector<foreign_key> foreign_keys;
  bool has_several_writers = false; ///< other databases will insert into these tables too
};

/// For a contract or a table. Empty if the name is not written in Latin letters.
std::string lower_name_for(const std::string& name);

/// A name that the table does not have yet, and never had. Empty as above.
std::string new_field_name(const table_draft& table, const std::string& column);

/// What a person has chosen for the column; nothing if `field_for` applies. Errors:
/// unsupported, if a person must choose; bad_config.
result<std::optional<contracts::field>> chosen_type(const std::string& table,
                                                    const local_column& column,
                                                    const column_choices& choices);

/// Appends a field for the column, with its label. The result is valid until the next call.
/// Errors: those of chosen_type.
result<field_draft*> add_field(table_draft& table, const local_table& present,
                               const local_column& column, const catalog_view& catalog,
                               const column_choices& choices);

/// Marks the field of this column as personal, if a person has chosen it; without any such
/// choice, if the names suggest it. The table must have its key and its unique indexes.
void choose_personal(table_draft& table, field_draft& field, const local_table& present,
                     const local_column& column, const catalog_view& catalog,
                     const column_choices& choices);

/// Makes sql.columns name this column for the field.
void name_column(table_draft& table, const std::string& field, const std::string& column);

/// `taken`: names of other tables. `owner`: see column_choices. Errors: unsupported, with the
/// reason.
result<table_draft> draft_table(const local_table& present, const name_list& taken,
                                const catalog_view& catalog, const column_choices& choices,
                                const std::string& owner);

/// Gives each of `tables` its foreign keys that lead to the key of one of `parents`.
void draft_references(std::span<table_draft> tables, std::span<const table_draft> parents,
                      const catalog_view& catalog);

/// What the name of a table suggests, if it should rather stay local. Empty for most.
std::string local_content_of(const local_table& table);

/// What the name of a column suggests, such as "phone numbers". Empty for most.
std::string private_content_of(const local_column& column);
/// "e-mail addresses" or "phone numbers", if the value has that form; otherwise empty.
std::string personal_data_in(std::string_view text);
/// What the form of a value suggests, such as "private keys". Only its beginning is read.
std::string secret_in(std::string_view text);

} // namespace tallymesh::tally::sync
