// What the files of `tally settle` share: options, and amounts as the contract `settlement` has
// them.
#pragma once

#include "tools/common/operations.hpp"

#include <map>

namespace tallymesh::tally {

struct settle_options {
  gateway_options where;
  /// `first`, `second` and `third` take the arguments whose meaning depends on the command.
  std::string currency, period, first, second, third;
  std::string reference, table, key, corrects, revision;
  std::uint64_t decimals = 2;
  bool has_currency = false; ///< the command is about exactly one currency
};
using settle_options_ptr = std::shared_ptr<settle_options>;

/// Connects to a node and formats amounts in their currencies.
class book_reader {
public:
  static result<book_reader> open(const settle_options& options);
  std::string money(const json::value& row, std::string_view field) const {
    return money_of(text_at(row, "currency"), text_at(row, field, "0"));
  }
  std::string money_of(const std::string& currency, const std::string& amount) const;
  std::string default_limit(const std::string& code) const;
  /// `requested`, or else the only currency. Errors: bad_config, if the mesh has several.
  result<std::string> one_currency(const std::string& requested) const;
  /// The statements between two parties, one for each currency in which they have settled.
  result<std::vector<json::value>> statements(const std::string& period, const std::string& one,
                                              const std::string& other);

  /// The account's party, if it reads only the rows that name this party. Otherwise empty.
  result<std::string> sole_party();

  client::connection client;

private:
  explicit book_reader(client::connection to) : client(std::move(to)) {}
  std::map<std::string, std::size_t> decimals_; ///< by currency
  std::map<std::string, std::string> limits_;   ///< the default of each currency
};

/// The rows in this currency. An empty one stands for all.
std::vector<json::value> in_currency(std::vector<json::value> rows,
                                     const std::string& currency);

/// Whether the account reads the balances, entries and statements of all parties.
result<bool> reads_all_books(client::connection& client);

exit_code no_statement(const std::string& a, const std::string& b,
                       const settle_options& options);

void add_settle_queries(command& group); ///< balances, periods, statements ...

} // namespace tallymesh::tally
