// One account's access to the ledger, under the contracts that were in force when the query
// began. Belongs to one query and one thread.
//
// It does three things for every query. It keeps one set of rules, so that a contract that
// changes meanwhile cannot give half a page other fields or rights. It answers the questions of
// `rights` that need the ledger, such as who created a row. And it decrypts values and reports
// to the audit trail whatever `rights` lets through.
//
// So rows that pass contracts::visible_rows count as read. A query that only needs to know
// whether a row is visible uses `for_checks`, or the audit log would name rows and decryptions
// that the reader never got.
//
// The overrides of row_origins cannot return errors. Where they read the past and the archive
// fails, they throw request_failure, because "unknown" would hide a row and make the answer
// silently incomplete.
#pragma once

#include "actors/gateway/backend/backend.hpp"
#include "contracts/access/read_rights.hpp"
#include "contracts/execution/engine.hpp"

namespace tallymesh::storage {
struct history_entry;
struct stored_row;
} // namespace tallymesh::storage

namespace tallymesh::gateway {

class query_context final : contracts::row_origins {
public:
  /// `backing` must outlive this object.
  query_context(const backend& backing, requester account, std::size_t max_page_bytes)
      : node(backing), rules(backing.rules()), reader(std::move(account)),
        page_bytes(max_page_bytes) {}
  query_context(const query_context&) = delete;
  query_context& operator=(const query_context&) = delete;

  const backend& node;
  const contracts::contract_set_ptr rules;
  const requester reader;
  const std::size_t page_bytes; ///< a list ends with the entry that exceeds this, as JSON
  const contracts::read_rights rights{*rules, *this, reader};

  /// For rows that the reader does not get: they are neither decrypted nor logged.
  query_context for_checks() const { return {*this, {}, /*is_logged=*/false}; }
  /// For rows of which the reader gets only these fields. The others stay encrypted.
  query_context for_fields(std::vector<std::string> names) const {
    return {*this, std::move(names), /*is_logged=*/true};
  }

  const contracts::mesh_facts& mesh() const { return rules->mesh(); }
  /// Errors: not_found.
  result<const contracts::contract_entry*> contract(const std::string& name) const;
  result<const contracts::table*> table(const std::string& name) const;
  /// Errors: not_found; forbidden, if the reader can see none of its rows.
  result<const contracts::table*> readable_table(const std::string& name) const;

  /// The present or an earlier version of a contract. Errors: damaged, those of the ledger.
  result<std::shared_ptr<const contracts::contract>>
  version_of(const contracts::contract& present, const digest& source) const;

  /// Restricts a cursor to this list, table, selection and account.
  bytes cursor_binding(const contracts::table& declared, std::string_view list,
                       bytes_view selected) const;
  /// An empty position and an empty cursor stand for each other.
  std::string cursor_at(bytes_view position, bytes_view binding) const;
  result<bytes> position_of(const std::optional<std::string>& cursor, bytes_view binding) const;

  // The following functions check no rights.
  /// The row of the ledger as it was after the block at `height`, in the form of the version in
  /// force (contracts::row_conversion). Errors: those of table_store::row_at.
  result<storage::stored_row> row_at(const contracts::table& declared, bytes_view key,
                                     block_height height = UINT64_MAX) const;
  /// For a caller that walks the history of a key backwards, and needs no more changes of the
  /// row of `entry`: the change to read next. It can still belong to the same row.
  result<change_place> place_before_row(const storage::history_entry& entry) const;
  /// The fields that were anonymised in the row with this identity, up to now. `row` is a
  /// present or past form of that row; fields that it still has are left out.
  result<std::vector<std::string>> anonymised_in(const contracts::table& declared,
                                                 change_place identity, bytes_view row) const;
  /// The date before which the rows of the table retire (S42.2); empty if it has none.
  result<std::string> floor_of(const contracts::table& declared,
                               block_height height = UINT64_MAX) const;
  /// Converts rows to the form of the version in force, from the first one on. That runs code
  /// of the contract, so it stops after the gas of one operation. Returns how many it has
  /// converted; the caller must end its page there. Errors: damaged.
  template <class Row>
  result<std::size_t> convert_some(const contracts::table& declared, std::vector<Row>& rows,
                                   bytes Row::*key, block_height height = UINT64_MAX) const {
    const auto end_gas = conversion_gas_ + contracts::default_operation_gas;
    std::size_t count = 0;
    for (; count < rows.size() && conversion_gas_ < end_gas; ++count) {
      auto& each = rows[count];
      TALLYMESH_CHECK(convert(declared, each.*key, each.row, each.last, height));
    }
    return count;
  }
  /// After about a second of conversions, a query should end its page.
  bool may_convert_more() const { return conversion_gas_ < 1'000'000'000; }
  /// The clear value, which the audit log notes, or why it is unreadable. Never masked.
  value decrypt(const contracts::table& declared, const contracts::field& type, bytes_view key,
                const value& stored) const;
  /// contracts::visible_rows calls it. So must whoever reveals a row in another way.
  void note_row(const contracts::table& declared, bytes_view key) const override;
  /// The data key that opens this ciphertext. There is none unless it was given to the reader's
  /// party. For a guest, it must also have been given to this node.
  const std::optional<contracts::encryption::data_key>&
  data_key_of(bytes_view ciphertext) const;

private:
  query_context(const query_context& outer, std::vector<std::string> fields, bool is_logged)
      : node(outer.node), rules(outer.rules), reader(outer.reader),
        page_bytes(outer.page_bytes), shown_fields_(std::move(fields)), is_logged_(is_logged) {}

  value clear_value(const contracts::table& declared, const contracts::field& type,
                    bytes_view key, const value& stored) const;
  value shown_value(const contracts::table& declared, const contracts::field& type,
                    bytes_view key, const value& stored) const override;
  result<void> convert(const contracts::table& declared, bytes_view key, shared_bytes& row,
                       change_place last, block_height height) const;
  std::optional<account_id> author_of(change_place change) const override;
  std::optional<change_place> creation_of(const contracts::table& declared, bytes_view key,
                                          block_height height) const override;
  std::vector<change_place> rows_erased_by(const erasure_reach& order,
                                           const contracts::table& declared,
                                           bytes_view key) const override;
  std::optional<block_height> activation_of(const std::string& contract) const override;
  std::string book_readers() const override;
  std::shared_ptr<const contracts::contract> version_at(const std::string& name,
                                                        const receipt& executed) const override;
  /// Errors: not_found, if the contract did not exist yet; those of the ledger.
  result<digest> source_at(const std::string& name, const receipt& executed) const;

  const std::optional<std::vector<std::string>> shown_fields_; ///< none: all
  const bool is_logged_ = true;
  mutable std::map<contracts::encryption::key_id,
                   std::optional<contracts::encryption::data_key>>
      data_keys_;
  mutable std::optional<std::string> book_readers_;
  mutable contracts::engine code_; ///< compiles a contract when its first row is converted
  mutable std::uint64_t conversion_gas_ = 0;
};

/// What a screen shows in place of a clear value: see contracts::encryption::masked.
value masked_value(const contracts::field& type, const value& clear);

/// `parts`: a text for each field of the key. Errors: malformed.
result<bytes> encoded_key(const contracts::table& declared,
                          const std::vector<std::string>& parts);
/// Errors: damaged.
result<value_list> decoded_key(const contracts::table& declared, bytes_view key);
/// The same error as for a row that the reader may not see.
error no_such_row(const contracts::table& declared);

} // namespace tallymesh::gateway
