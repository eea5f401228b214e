// Reads a whole table as it was after one block. One thread for each connection.
#pragma once

#include "contracts/access/principal.hpp"
#include "contracts/model/contract.hpp"
#include "messages/results/table_page.hpp"
#include "tools/common/mesh.hpp"

namespace tallymesh::tally {

/// Calls `visit` with each page, in key order. Returns the height that was read: `height`, or
/// the newest one. Errors: those of client::connection and decode, and of `visit`; forbidden,
/// not_found.
result<block_height> read_snapshot(client::connection& client, const std::string& table,
                                   std::optional<block_height> height,
                                   const std::function<result<void>(const table_page&)>& visit,
                                   bool with_last_change = false);

/// The date before which the rows of the table retire, at `height` or now. Empty if it has
/// none. Errors: those of client::connection.
result<std::string> floor_at(client::connection& client, const contracts::table& table,
                             std::optional<block_height> height);

/// For people, behind a row: "(version 1; withheld: discount)".
std::string form_text(const api::earlier_form& form);

/// A table as an earlier version of its contract has declared it.
struct earlier_table {
  api::earlier_form form;
  /// Has only its full name, fields and key. Renamed fields have their present names, as in the
  /// rows, so the fields are not sorted.
  contracts::table declared;

  /// In declared order, without the withheld ones.
  std::vector<const contracts::field*> readable_fields() const;
  /// One sentence for a person.
  std::string description() const;
};
/// None if the present declaration describes the rows at this height. Errors: those of
/// client::connection; conflict, if the rows had the fields of two versions.
result<std::optional<earlier_table>>
table_at(client::connection& client, const contracts::table& present, block_height height);
/// For comparing the rows at this height with values in their present form. Errors: those of
/// client::connection; conflict.
result<void> check_same_meaning(client::connection& client, const std::string& table,
                                block_height height);

/// What the client's account does not see of a table. In a snapshot, a hidden field is null.
/// An encrypted field counts as hidden too where it cannot be decrypted for the account. A
/// snapshot then has a marker in its place, and not null.
struct hidden_parts {
  contracts::principal reader;
  std::vector<std::string> in_all_rows;
  std::vector<std::string> in_rows_of_others; ///< fields that it sees only in some of its rows

  bool is_partly_hidden(std::string_view field) const;
  bool is_always_visible(std::string_view field) const;
};
/// Errors: those of client::connection.
result<hidden_parts> hidden_parts_of(client::connection& client, const contracts::table& table);

} // namespace tallymesh::tally
