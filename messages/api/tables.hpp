// Tables, their rows and changes, and the rights on them. Value types; any thread. Comments
// with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

// Texts for people, by language.
using label_texts = named<std::string>;

struct table_summary {
  struct reference {
    std::vector<std::string> fields; ///< In the order of the other table's key
    std::string table;
  };
  struct retention {
    std::string by; ///< A date or time in the key
    std::uint64_t after_days = 0;
    /// A date. Earlier rows have retired or will retire, and new ones are refused
    std::optional<std::string> floor;
  };

  std::string table;     ///< contract.table
  bool readable = false; ///< False if the account may only write
  bool all_rows = false; ///< False if the account may read only some of the records
  std::uint64_t records = 0;
  std::vector<std::string> key;
  named<std::string> fields; ///< The type of each field, in declared order
  /// What a new row gets for the fields that it leaves out, as texts
  std::optional<named<std::string>> defaults;
  std::vector<std::vector<std::string>> indexes;
  /// The fields that are hidden in all or in some of the rows that the account reads. Rows
  /// leave them out
  named<one_of<"all", "some">> hidden;
  std::optional<label_texts> label; ///< By language
  /// By field, then by language; those of values and members by a path such as state.new
  std::optional<named<label_texts>> labels;
  std::optional<retention> retire; ///< Absent if the table keeps its rows for ever
  /// Its foreign keys, also those that only the databases enforce. Absent if it has none
  std::optional<std::vector<reference>> references;
  /// The fields that can be anonymised. Then they have no value, even if their type needs one
  std::optional<std::vector<std::string>> personal;
};
BOOST_DESCRIBE_STRUCT(table_summary::reference, (), (fields, table))
BOOST_DESCRIBE_STRUCT(table_summary::retention, (), (by, after_days, floor))
BOOST_DESCRIBE_STRUCT(table_summary, (),
                      (table, readable, all_rows, records, key, fields, defaults, indexes,
                       hidden, label, labels, retire, references, personal))

using table_list = std::vector<table_summary>;

struct row_entry {
  struct change_summary {
    std::uint64_t height = 0;
    std::uint64_t index = 0; ///< Among the changes of the block
    /// With last_change=true: when the values were stored, before any migration
    std::optional<std::int64_t> time_ms;
    std::optional<std::string> author; ///< With last_change=true: who has stored them
  };

  key_values key;
  row_fields row;
  std::optional<change_summary> last_change; ///< Lists have it only with last_change=true
  std::optional<earlier_form> form;          ///< With `at`. A page has it once for all its rows
  /// Of the row. It outlasts new keys and anonymising, and a delete that a store of the same
  /// key follows in the same transaction
  std::string identity;
  /// The fields that were erased from the row. They take no value any more. If one row is read
  /// by its key, they are null in `row`
  std::optional<std::vector<std::string>> anonymised;
};
BOOST_DESCRIBE_STRUCT(row_entry::change_summary, (), (height, index, time_ms, author))
BOOST_DESCRIBE_STRUCT(row_entry, (), (key, row, last_change, form, identity, anonymised))

struct row_page {
  std::vector<row_entry> rows;
  nullable<std::string> next; ///< For `after`; null on the last page
  /// The block that the rows are from. Absent if an index selects them
  std::optional<std::uint64_t> height;
  std::optional<earlier_form> form; ///< With `at`
};
BOOST_DESCRIBE_STRUCT(row_page, (), (rows, form, next, height))

struct row_change {
  /// In the history of a row only for its earlier keys. Absent if it does not fit the present
  /// declaration
  std::optional<key_values> key;
  std::uint64_t height = 0;
  std::int64_t time_ms = 0;
  std::string operation, author;
  /// retire: the row has left the table because of its age. That is no deletion
  one_of<"store", "delete", "retire"> action;
  /// contract.action, with calls=true. Left out if the account is not the author and cannot
  /// read all of that contract, or after the request has read 8 MiB of batches
  std::optional<std::string> call;
  row_or_null before, after;
  std::optional<bool> erased; ///< True if the rows before and after were erased
  std::optional<api::migration> migration;
  std::optional<earlier_form> before_form, after_form;
  /// A rekey is a delete with new_key, and a store with old_key. Absent if the account may not
  /// read the row under that other key
  std::optional<key_values> old_key, new_key;
  std::string identity; ///< As in row_entry
  /// The fields that were erased from the row. They take no value any more
  std::optional<std::vector<std::string>> anonymised;
  /// True if this store has anonymised the row. It has changed nothing else, and has no
  /// `before`
  std::optional<bool> anonymises;
};
BOOST_DESCRIBE_STRUCT(row_change, (),
                      (key, height, time_ms, operation, author, action, call, before, after,
                       erased, migration, before_form, after_form, old_key, new_key, identity,
                       anonymised, anonymises))

struct change_page {
  std::vector<row_change> changes; ///< The newest first
  /// For `before`. A page can be short or empty and still have a next one
  nullable<std::string> next;
};
BOOST_DESCRIBE_STRUCT(change_page, (), (changes, next))

struct access_report {
  struct explained_right {
    std::string right; ///< read, store, delete, erase, distribute, see FIELD or call ACTION
    bool given = false;
    std::optional<std::string> only_where; ///< If party_in limits it: province is 37
    /// The same by field or parameter. At least one of them must have one of its values
    std::optional<named<std::vector<std::string>>> only_values;
    std::optional<std::string> needs_role; ///< A role that would give it
    std::optional<std::string>
        needs_scope;          ///< The contract gives it, but the account lacks this scope
    nullable<std::string> by; ///< The entry in the contract's list that includes the account
    std::uint64_t line = 0;   ///< Of that entry or of the list in the source; 0: there is none
  };

  std::string account;
  bool active = false;
  std::string tier, table, contract;
  std::int64_t version = 0;
  std::string source;  ///< Digest of the contract's source
  bool author = false; ///< Whether the account is the author of the row
  std::vector<std::string> roles;
  std::vector<explained_right> rights;
};
BOOST_DESCRIBE_STRUCT(access_report::explained_right, (),
                      (right, given, only_where, only_values, needs_role, needs_scope, by,
                       line))
BOOST_DESCRIBE_STRUCT(access_report, (),
                      (account, active, tier, table, contract, version, source, author, roles,
                       rights))

struct table_digests {
  struct table_digest {
    std::string table;
    std::uint64_t records = 0;
    std::string digest;
  };

  std::uint64_t height = 0;
  /// Identifies the salt, which is secret. If nodes have different ones at the same height,
  /// compare again after the next block
  std::string salt_digest;
  std::string execution;
  std::vector<table_digest> tables;
};
BOOST_DESCRIBE_STRUCT(table_digests::table_digest, (), (table, records, digest))
BOOST_DESCRIBE_STRUCT(table_digests, (), (height, salt_digest, execution, tables))

/// Has the tables that this page has completed.
struct digest_page : table_digests {
  std::uint64_t rows_read = 0;     ///< In all pages so far
  std::uint64_t rows_stored = 0;   ///< In the newest tables
  std::optional<std::string> next; ///< For `after`; absent in the last page
};
BOOST_DESCRIBE_STRUCT(digest_page, (table_digests), (rows_read, rows_stored, next))

struct search_result {
  struct found_row : row_entry {
    std::string table;
    bool exact = false;
  };
  struct found_operation {
    std::string id;
    std::uint64_t height = 0;
    std::string author;
  };

  /// Up to 50: whole keys, then up to 5 of each table that have q in the first field of an
  /// index, then a few of each table whose key begins with q. Accounts that read a table as
  /// authors find only whole keys
  std::vector<found_row> rows;
  std::vector<found_operation> operations;
  std::vector<std::uint64_t> blocks;
  std::vector<std::string> accounts, tables;
};
BOOST_DESCRIBE_STRUCT(search_result::found_row, (row_entry), (table, exact))
BOOST_DESCRIBE_STRUCT(search_result::found_operation, (), (id, height, author))
BOOST_DESCRIBE_STRUCT(search_result, (), (rows, operations, blocks, accounts, tables))

} // namespace tallymesh::api
