// Performs one action inside a transaction: finds the contract, checks rights, converts
// arguments, and runs the native, built-in or Lua action. Keeps the compiled programs of all
// contracts with code. Owned by the executor; one thread.
//
// An operation is one action, a set of rows for one table, or a transaction of several steps.
// The gateway has checked it already, but a faulty node can put anything into its batches. So
// the engine checks form, types and rights again, and answers with a refusal.
//
// The outcome is on the chain, and must not tell the author what it may not read. Say an
// account may store rows, but not see the field `salary`. If a store of the present value ended
// with `no_change`, the account could find a salary by trying. So such a store is written
// again, and a condition needs the right to see its fields.
//
// Between operations the engine keeps only the programs. They are a cache, so gas never depends
// on whether one is compiled already.
#pragma once

#include "contracts/execution/transaction.hpp"
#include "contracts/lua/program.hpp"
#include "messages/protocol/row_set.hpp"

namespace tallymesh::contracts {

/// Limit on nested calls between contracts.
constexpr int max_call_depth = 8;

class engine final : public code_runner {
public:
  explicit engine(vm_limits limits = {}) : limits_(limits) {}

  /// Compiles all contracts of the set and drops other programs. Not during an action. Errors:
  /// those of program::make.
  result<void> prepare(const contract_set& rules);
  /// Whether anything was compiled since `prepare`, perhaps for a version that was refused.
  bool has_more() const { return has_more_; }
  std::size_t held() const { return programs_.size(); } ///< compiled programs

  /// Performs an operation on behalf of `tx.facts()`, and returns what a Lua action returned.
  /// If it refuses, the caller must rewind the transaction. With an empty contract and
  /// transaction_action, it performs all steps. A set returns its refused rows.
  result<value, refusal> perform(transaction& tx, std::string_view contract_name,
                                 std::string_view action_name, const encoded_map& arguments);
  /// The same for an action that a contract calls.
  result<value, refusal> call(transaction& tx, std::string_view contract_name,
                              std::string_view action_name, const value_map& arguments);

  result<void> compile(const contract_entry& entry) override;
  result<void, refusal> check_row(transaction& tx, const table& where,
                                  const value_map& row) override;
  result<void, refusal> migrate(transaction& tx, const contract_entry& to) override;
  result<value_map, refusal> migrate_row(const contract_entry& version, const table& to,
                                         const value_map& row,
                                         std::uint64_t& gas_left) override;

private:
  result<const table*, refusal> table_of(transaction& tx, std::string_view contract_name,
                                         const row_set& set);
  result<value, refusal> perform_set(transaction& tx, std::string_view contract_name,
                                     row_set set);
  /// Performs several transactions of a user's database as one operation. A step can be a set
  /// of rows, and `order` says from which step the next row comes, and where each transaction
  /// ends. Constraints must hold at each end. The result marks the last change of each
  /// transaction.
  result<value, refusal> perform_in_order(transaction& tx,
                                          std::span<const operation_step> steps,
                                          std::span<const ordered_row> order);
  result<value, refusal> perform_one_of_many(transaction& tx, const operation_step& step,
                                             std::uint64_t long_work_gas);
  result<value, refusal> perform_steps(transaction& tx, const encoded_map& arguments);
  result<value, refusal> perform_step(transaction& tx, std::string_view contract_name,
                                      std::string_view action_name,
                                      const encoded_map& arguments);
  /// The checks that come before each action: the contract exists and is not frozen, the author
  /// has the scope, and no signature is missing.
  result<const contract_entry*, refusal> enter(transaction& tx, std::string_view contract_name,
                                               std::string_view action_name);
  result<value, refusal> run_action(transaction& tx, const contract_entry& entry,
                                    std::string_view action_name, const value_map& arguments);
  result<value, refusal> run_declared(transaction& tx, const contract_entry& contract,
                                      const action& action, const value_map& arguments);
  result<program*> program_of(const contract_entry& entry);

  vm_limits limits_;
  std::map<digest, std::unique_ptr<program>> programs_; ///< by the digest of the source
  bool has_more_ = false;
  int depth_ = 0;
  bool author_signed_ = false; ///< the operation's own contract requires a signature
};

/// Whose rights apply: the calling contract's, or else the author's.
actor acting(const call_facts& facts);

} // namespace tallymesh::contracts
