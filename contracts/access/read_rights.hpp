// Decides what an account may read: tables, rows and fields, and everything else from which
// their values could be inferred. Every query and event of a node asks here. Objects belong to
// one query and one thread.
//
// The rights of a table do not suffice, because values also show elsewhere. Say `salary` is
// hidden from an account. It could still learn the value from the order of an index, from the
// arguments of the store, or from the refusal of a dry run. Each such way has its question
// here.
//
// Three rules hold throughout:
// - Past rows are read with the present rights. A field that the present version lacks is not
//   shown, because it may have been hidden.
// - The right of an "author" belongs to a row and not to its key, since another account can
//   store a new row under the same key.
// - What the node cannot find out grants nothing.
#pragma once

#include "contracts/access/principal.hpp"
#include "contracts/model/contract_set.hpp"
#include "messages/results/erasure.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh::contracts {

/// What the rights need from the node: its past and its keys. Nothing if it cannot be read,
/// which grants nothing.
class row_origins {
public:
  virtual ~row_origins() = default;
  virtual std::optional<account_id> author_of(change_place change) const = 0;
  /// The change that created the row that had this key after the block at `height`.
  virtual std::optional<change_place> creation_of(const table& declared, bytes_view key,
                                                  block_height height) const = 0;
  /// The changes that created the rows whose values under this key an order erases, without
  /// the rows that earlier orders have erased.
  virtual std::vector<change_place>
  rows_erased_by(const erasure_reach& order, const table& declared, bytes_view key) const = 0;
  /// The height from which the present version of the contract is in force.
  virtual std::optional<block_height> activation_of(const std::string& contract) const = 0;
  /// Those that the rule "books" of `settlement` names, such as "service, auditor@coop".
  virtual std::string book_readers() const = 0;
  /// The version of the contract under which this operation has run.
  virtual std::shared_ptr<const contract> version_at(const std::string& name,
                                                     const receipt& executed) const = 0;
  /// The clear value of `stored`, or why it is unreadable (encryption/unreadable.hpp). It does
  /// not check rights.
  virtual value shown_value(const table& declared, const field& type, bytes_view key,
                            const value& stored) const = 0;
  /// Called for each row whose values the reader gets, for the audit log.
  virtual void note_row(const table& declared, bytes_view key) const = 0;
};

/// The three objects must outlive it.
struct read_rights {
  const contract_set& rules;
  const row_origins& origins;
  const principal& reader;

  /// Whether the reader's scopes allow it to read the table. All rights below depend on this.
  bool is_in_scope(const table& declared) const;
  /// False if the reader cannot see any row of the table.
  bool may_read_some(const table& declared) const;
  /// True even if some fields are hidden. `row`, here and below: the rows in question have
  /// these values.
  bool may_read_all(const table& declared, const value_map& row = {}) const;
  /// Whether the reader sees some rows only as their author, or as a party in the books. Those
  /// can have any key, so a scan must read and skip the others.
  bool depends_on_author(const table& declared) const;
  /// All rows and fields that any account of the reader's node may read. Needed for summaries
  /// of the node, such as the causes of differences.
  bool may_read_as_node(const table& declared) const;
  /// Accounts that may only write also need to know the fields.
  bool may_see_declaration(const table& declared) const;

  /// Whether the reader may filter by this field. The rows that match would reveal a hidden
  /// value.
  bool may_select_by(const table& declared, field_number field,
                     const value_map& row = {}) const;
  bool may_use_index(const table& declared, const field_numbers& index,
                     const value_map& row = {}) const;
  /// Whether the reader gets the clear values of the field, whoever has created the row.
  bool may_know(const table& declared, field_number field, const value_map& row) const;
  /// True if the reader sees the field at least in its own rows.
  bool may_follow(const table& declared, field_number field) const;

  /// `delivery`: a row of distribution.deliveries.
  bool may_take(const value_map& delivery) const;
  /// The name of an action, such as "reject", can reveal what it wrote to a hidden field.
  bool may_know_action(const operation& executed, const receipt& result) const;
  /// Arguments can have values that no table has, or that are hidden. `sees_all_changes`: by
  /// visible_rows::has_whole.
  bool may_read_arguments(const operation& executed, const receipt& result,
                          bool sees_all_changes) const;
  /// Whether the reader may read all that decides the result of storing `row`: the row itself,
  /// the rows that it could duplicate, and those that it refers to. A dry run leaves no trace
  /// on the chain, so its refusals must not reveal anything else.
  bool may_try(const table& declared, const value_map& row, bool row_exists) const;

  bool is_author(change_place change, const actor& account) const;
  /// Whether this is a table of the books, and the rule "books" gives `account` all its rows.
  bool is_book_reader(const table& declared, const actor& account) const;
};

/// Whether the reader may see the events and the detail of a receipt. They can come from any
/// contract that the action has called, and the receipt does not say which. So everybody but
/// the author needs the scope to read all contracts.
bool may_read_details(const principal& reader, const receipt& executed);
/// Removes what the reader may not see of a receipt. Only its author sees the result.
void withhold_from(const principal& reader, receipt& executed);

/// An earlier row may have had the same key, and another author.
struct row_identity {
  bytes_view key;
  change_place created;
};

/// The rows and fields of one table that the reader may see.
class visible_rows {
public:
  visible_rows(const read_rights& rights, const contracts::table& declared);
  /// Only for rows as they were after the block at `height`. Makes `encoded` faster.
  visible_rows(const read_rights& rights, const contracts::table& declared,
               block_height height);

  const contracts::table& table() const { return table_; }
  /// True if the reader may see all rows, though perhaps not all fields.
  bool has_all() const { return has_all_; }
  /// Whether the key gives the right to read, whoever has created the row.
  bool has_key(bytes_view key) { return rights_on(key).may_read; }
  /// False if no row with this key can be visible. Ask this before the row is read, so that the
  /// time of the answer does not reveal it.
  bool may_have(bytes_view key) { return has_key(key) || has_own_; }
  /// True if the key gives the right, or the reader has created the row and may see its own.
  bool has(row_identity row);
  /// Also true for a row that concerns the reader.
  bool has(const change& changed);
  /// True if the reader may see the key and all fields of the row after the change, and nothing
  /// of the change is erased. Encrypted fields count as visible, as ciphertexts.
  bool has_whole(const change& changed);

  /// The visible fields, as they are stored; none if the row is not visible. Only for
  /// decisions, because the audit log does not learn of it.
  std::optional<value_map> peek(row_identity row, bytes_view content);
  /// The same for the reader: decrypted, and noted for the audit log.
  std::optional<value_map> fields(row_identity row, bytes_view content);
  /// The same for a row that may not exist.
  std::optional<value_map> fields_if_any(row_identity row,
                                         const std::optional<shared_bytes>& content);
  /// Like `fields`, in the encoding of rows, and with null for each hidden field. `content`
  /// itself if the reader may see all of it.
  std::optional<shared_bytes> encoded(row_identity row, const shared_bytes& content);
  /// The fields that the reader may not see in this row, whether it has them or not.
  std::vector<std::string> hidden_fields(row_identity row, bytes_view content);

private:
  /// What the reader may do with all keys that begin with `prefix`.
  struct key_rights {
    bytes prefix;
    value_map owners;
    bool may_read = false, has_all_fields = false;
  };

  const key_rights& rights_on(bytes_view key);
  /// A key of an earlier version can have other fields at its start, so `row` must agree.
  const key_rights& rights_on(bytes_view key, const value_map& row);
  bool is_own(change_place created);
  /// For rows of built-in contracts that concern certain nodes or a row of another table: true
  /// if the reader is involved, or may read that row.
  bool concerns_reader(const value_map& row) const;

  const read_rights rights_;
  const contracts::table& table_;
  const actor reader_;
  const bool is_book_, has_all_, has_own_;
  bool author_matters_;
  key_rights for_all_keys_;
  std::optional<key_rights> last_key_;     ///< cache of rights_on
  bool has_present_fields_ = false;        ///< no row has a field of an earlier version
  std::pair<change_place, bool> last_own_; ///< cache of is_own
};

} // namespace tallymesh::contracts
