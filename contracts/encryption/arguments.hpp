// Finds the values of encrypted fields in the arguments of an operation. Gateways, clients and
// the engine all use it, so they agree on the place of each value. Pure; any thread.
#pragma once

#include "contracts/encryption/cipher.hpp"
#include "messages/protocol/operation.hpp"

namespace tallymesh::contracts::encryption {

/// Refers to the arguments and to their contract.
struct argument {
  const contracts::table* table;
  const encrypted_field* column;
  bytes row_key;
  value* content;          ///< clear, or a ciphertext; never null
  std::string_view member; ///< "row" or "expect"; empty for a parameter
  std::string_view name;
  std::size_t step = 0;                    ///< of a transaction, from 1
  std::size_t set_row = 0, set_column = 0; ///< in a row set, from 1; no column in "expect"

  const field& type() const { return table->fields[column->number]; }
  place place_on(const digest& chain) const {
    return {chain, table->full_name, type().name, row_key};
  }
  /// Null unless `content` has the form of a ciphertext.
  const bytes* ciphertext() const;
  /// Where it is in the operation's JSON (RFC 6901), such as "/arguments/row/phone".
  std::string pointer() const;
};

/// Returns null if there is no such contract.
using contract_finder = std::function<const contract*(std::string_view name)>;

/// In the order of their execution. The arguments can be malformed. Values whose row has no
/// valid key are left out.
std::vector<argument> find_arguments(const contract_finder& find_contract,
                                     std::string_view contract, std::string_view action,
                                     value_map& arguments);

/// The first values of a row's key, which name its scope.
bytes scope_key_of(const table& declared, bytes_view row_key);
/// The reverse, for `has_reader`. An earlier version can have had fewer such fields.
value_map owners_of_scope(const table& declared, bytes_view scope_key);

/// Why `next` cannot replace `now`; nothing if it can. No node can convert encrypted values.
std::optional<std::string> upgrade_failed_precondition(const contract& now,
                                                       const contract& next);

} // namespace tallymesh::contracts::encryption
