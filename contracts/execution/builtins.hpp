// The interface of built-in contracts. Their tables and actions are declared in a contract file
// like any other's, but the actions run in C++. contracts/builtin implements it, so that this
// folder does not depend on that one. Any thread.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "contracts/rows/row.hpp"
#include "contracts/rows/table_source.hpp"

#include <span>

namespace tallymesh::contracts {

class transaction;

struct builtin {
  std::string_view name;
  std::string_view source; ///< the contract file; its actions have no `run`
  /// Runs an action. Rights are checked and the arguments match the declared params.
  result<void, refusal> (*perform)(transaction& tx, std::string_view action,
                                   const value_map& arguments) = nullptr;
  /// Called before a row of any contract is stored, deleted or anonymised. It can refuse the
  /// change, or record it. It is not called when a row retires, or when a new version converts
  /// it or deletes it as invalid.
  result<void, refusal> (*guard)(transaction& tx, const table& where,
                                 const bytes& row_key) = nullptr;
  /// Called before a new version of any contract is activated. Errors: bad_config.
  result<void> (*check_upgrade)(const contract& now, const contract& candidate) = nullptr;
};

/// What built-in contracts do for other contracts. Null: not available.
struct native_effects {
  /// The native actions `distribute` and `erase` of every contract. They check rights.
  result<void, refusal> (*distribute)(transaction& tx, const contract& contract,
                                      const value_map& arguments) = nullptr;
  result<void, refusal> (*erase)(transaction& tx, const contract& contract,
                                 const value_map& arguments) = nullptr;
  /// ctx.settle, ctx.distribute and ctx.erase. `tx.facts().caller` is the running contract,
  /// which is responsible for checking rights.
  result<void, refusal> (*settle_for)(transaction& tx, std::string_view contract,
                                      const value_map& fields) = nullptr;
  result<void, refusal> (*distribute_for)(transaction& tx, const table& table,
                                          const value_list& key, const value_map& to) = nullptr;
  result<void, refusal> (*erase_for)(transaction& tx, const table& table, const value_list& key,
                                     std::string_view reason) = nullptr;
};
const native_effects& native();

/// All built-in contracts, in the same order on every node.
std::span<const builtin> builtins();
/// Null if no built-in contract has this name.
const builtin* find_builtin(std::string_view name);
/// Their declarations, for a contract_set. An error in one of them ends the process.
std::vector<contract_entry> builtin_entries();

} // namespace tallymesh::contracts
