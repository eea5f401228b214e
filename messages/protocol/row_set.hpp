// A row set: a store or a delete of many rows of one table, with the names of the fields once.
// Its arguments are "table", "atomic" and "independent", perhaps "expect", and either "fields"
// and "rows", or "keys". It is a step only in a transaction with an "order", which
// carries many transactions of a database at the price of sets. Pure; any thread.
//
// An *order* lists the rows of all steps in the sequence in which they are executed, and marks
// where each of the database's transactions ends. So rows of one table can share a set,
// although rows of other tables come between them.
#pragma once

#include "messages/protocol/operation.hpp"

namespace tallymesh {

constexpr std::size_t max_set_rows = 1000;
/// The detail in the receipt of a set whose rows do not belong together.
inline constexpr std::string_view independent_rows = "independent";

/// Refers to the arguments.
struct row_set {
  std::string_view table;
  std::vector<std::string_view> fields; ///< of a store, in the order of its values
  /// Encoded. A list has the values of a row or a key. A map has "result" and "detail": why the
  /// gateway has refused this row.
  std::vector<bytes_view> rows;
  std::vector<bytes_view> conditions; ///< encoded; none, one for all rows, or one for each
  bool is_atomic = true, is_independent = false;

  /// Empty if the row has none.
  bytes_view condition_of(std::size_t row) const;
};

/// The number of rows; 0 if this is no set. Checks nothing else.
std::size_t set_size(std::string_view action, const encoded_map& arguments);
inline bool is_row_set(const operation& operation) {
  return set_size(operation.action, operation.arguments) > 0;
}
/// For quotas, each row of a set or an order counts as an operation (S32.1, S33.2). At least 1.
std::size_t rows_in(const operation& operation);

/// Nothing if this is no set, or a malformed one.
std::optional<row_set> row_set_of(std::string_view action, const encoded_map& arguments);

/// An entry of an order: the next row of a set, or a step that is no set.
struct ordered_row {
  std::uint16_t step = 0; ///< from 0
  bool ends_transaction = false;
};
/// The argument "order". There are at most max_set_rows.
bytes encode_order(std::span<const ordered_row> order);
/// Empty unless these arguments of a transaction have an order, and it is valid for `steps`.
std::vector<ordered_row> order_of(const encoded_map& arguments,
                                  std::span<const operation_step> steps);
/// The number of its entries; 0 if there is none. Checks nothing else.
std::size_t order_size(const encoded_map& arguments);

/// A transaction with an order returns {"ends": bytes}, with a bit for each of its changes.
/// It is set for the last change of each transaction in it.
void mark_end(bytes& ends, std::size_t change);
bool is_end(bytes_view ends, std::size_t change);
/// The detail in its receipt, unless that has `part_detail`.
inline constexpr std::string_view ordered_detail = "ordered";

/// A set that is not atomic returns {"refused": [{"result", "detail", "rows"}]}. `returned` is
/// null at first. `row`: from 1, ascending.
void add_refused_row(value& returned, std::size_t row, std::string_view result,
                     std::string_view detail);
/// Ascending, from 1.
std::vector<std::size_t> refused_rows(const value& returned);

} // namespace tallymesh
