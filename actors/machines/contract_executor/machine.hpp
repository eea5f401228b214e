// Executes the operations of a final block, with the same result on every node. Pure: it reads
// the tables through `tables` and writes to their overlay. Owned by the executor actor. The
// machine itself never changes, so any thread can call `execute` with tables of its own.
//
// The nodes agree only on the order of operations, and each computes the result by itself. If a
// result depended on anything else, such as the clock, a cache, or how much the node has stored
// already, the execution digests would differ and the node would halt. So time comes from the
// block, work is measured in gas, and checks run in a fixed order.
//
// Any node can put anything into its lane, so the executor trusts no check of a gateway. An
// ordered operation ends in one of four ways:
// - Skipped, without a receipt: its id is known, or nobody with the right to do so vouches for
//   it. A receipt would use up the id, so a faulty node could block an operation of another
//   node's account by ordering a forgery with its id first.
// - Deferred, without a receipt so far: its node has used its quota (quotas/scheduler.hpp).
// - Refused: it changes nothing, and its receipt has the reason.
// - Executed: it takes effect as a whole, and later operations see its writes.
//
// actors/contract_executor/README.md has the rules.
#pragma once

#include "actors/machines/contract_executor/receipt_set.hpp"
#include "actors/machines/quotas/scheduler.hpp"
#include "contracts/execution/engine.hpp"
#include "messages/protocol/block.hpp"
#include "messages/results/receipt.hpp"

#include <functional>
#include <map>

namespace tallymesh::contract_executor {

/// What the genesis defines.
struct genesis_facts {
  digest chain;
  contracts::mesh_facts mesh;
  std::vector<contracts::contract_entry> contracts;
};

/// Tables and contracts before the block.
struct tables {
  contracts::overlay& newer;
  const contracts::table_source& below;
  /// True if there is a receipt. Each account has its own ids.
  std::function<bool(const account_id& author, const operation_id&)> executed;
  contracts::engine& runs; ///< has the compiled contracts
  contracts::contract_set_ptr rules;
  /// A gas budget for all operations together, for a node that tests a contract. Null for
  /// blocks on the chain, where each operation has its own budget.
  std::uint64_t* purse = nullptr;
  /// Null: no operation is deferred, and no usage is recorded.
  quotas::scheduler* scheduler = nullptr;
};

struct executed_block {
  execution result;
  std::vector<index_change> indexes; ///< of all changes, in order
  contracts::contract_set_ptr rules; ///< in force after the block
  receipt_set ids{};                 ///< refers to the receipts of `result`
};

class machine {
public:
  /// Errors: those of contract_set::make.
  static result<machine> make(genesis_facts facts);

  /// `in_order`: the batches of the block, lane by lane in the order of the cut. `previous`:
  /// the execution digest of the previous height.
  ///
  /// If an operation with the same author and id was executed before, or if the node of the
  /// lane may not forward it, it gets no receipt, but it still has a position. A refused
  /// operation changes nothing. Operations see the writes of earlier ones. If several change
  /// one row, each change is recorded. The scheduler can defer operations to the end of this
  /// block or to a later one.
  executed_block execute(const sealed_block& block, const std::vector<batch_ptr>& in_order,
                         const digest& previous, const tables& tables) const;

  /// The contracts of the genesis and the built-in ones, and the accounts of the genesis. The
  /// tables of the contract `mesh` can replace them (rules_in_force).
  const contracts::contract_set_ptr& base() const { return base_; }

private:
  friend class block_run;
  machine() = default;

  digest chain_;
  contracts::contract_set_ptr base_;
};

} // namespace tallymesh::contract_executor
