// The budget of bytes of a node (S34), as the executor charges it and the mempool enforces it.
// Pure functions; any thread.
//
// Every node stores what any node orders. Without a budget, one member could fill the disks of
// all others with valid operations. So each node has three amounts of bytes:
// - The budget, which is refilled within a day. Its accounts share it.
// - The reserve, which pays when the budget is used up, and is refilled first. Only votes,
//   checkpoints and answers may start then. So a node can still vote for a larger budget.
// - Prepaid bytes, which others have paid for the answers that they ask of this node (S34.5).
//
// The cost of an operation is known only after it has run, so the use can exceed an amount. The
// node then waits longer for the refill. No block is needed for a refill: a `node_usage` record
// has the use at one time, and `balance` computes it for any later time.
#pragma once

#include "contracts/model/mesh_facts.hpp"
#include "messages/results/usage.hpp"

namespace tallymesh::quotas {

/// What a node can use beyond its budget, for the operations that `is_reserved` selects.
constexpr std::uint64_t reserve_bytes = 16 << 20;
/// The part of the reserve that checkpoints and answers can use. The rest stays for votes.
constexpr std::uint64_t task_reserve_bytes = 4 << 20;
/// Budgets are refilled in steps, so that not each block resumes a single operation.
constexpr std::int64_t refill_step_ms = 10'000;

// What the stores need besides operations and rows, roughly.
constexpr std::uint64_t batch_overhead_bytes = 2048; ///< includes a block with its certificate
constexpr std::uint64_t receipt_bytes = 160;
constexpr std::uint64_t change_overhead_bytes = 64;

/// An index entry counts twice, because random inserts leave the pages of a B-tree half full.
constexpr std::uint64_t entry_overhead_bytes = 16, entry_factor = 2;

/// S34.5: what a node sends by itself because another operation has asked for it.
bool is_answer(const operation& operation);

/// The account of a node in which the author's use is counted. `origin`: the node that has
/// accepted the operation.
///
/// A hosted party counts as one account of `origin`, named "@" and the party's number, so more
/// accounts gain it no turns. Usually `origin` is its host. If the author is a guest of another
/// node, that node pays, because the host can neither choose such nodes nor slow them down.
account_id quota_account(const account_id& author, node_index origin,
                         const contracts::mesh_facts& mesh);
/// The same when it is known which node pays.
account_id quota_account(const account_id& author, node_index payer);
/// The party for which such a name stands; nothing for an account of the node itself.
std::optional<node_index> hosted_party_of(std::string_view quota_name);
/// Of the result of `quota_account`.
contracts::account_limits limits_of(const account_id& payer, const contracts::mesh_facts& mesh);
/// Who pays the bytes of an operation: `usual`, which is the quota account of its author, or
/// that of the account for which the node shares a data key.
account_id payer_of(const operation& operation, const account_id& usual,
                    const contracts::mesh_facts& mesh);

/// What a node and its accounts have used of its budget, at one time.
class balance {
public:
  /// `usage` after the refill up to `time_ms`. `mesh` must outlive the balance.
  balance(const node_usage& usage, const contracts::mesh_facts& mesh, std::int64_t time_ms);

  std::uint64_t budget_left() const { return budget - std::min(budget, budget_used); }
  std::uint64_t reserve_left() const {
    return reserve_bytes - std::min(reserve_bytes, reserve_used);
  }
  bool allows_reserved() const { return budget_left() > 0 || reserve_left() > 0; }
  /// S34.4: whether the operation may run from the reserve. Votes always may. Checkpoints and
  /// answers may only while they take nothing from the room for votes. Only for operations of
  /// the node's own accounts.
  bool is_reserved(const operation& operation) const;
  /// What the node can still add to the chain, by any operations.
  std::uint64_t room() const;

  // `account` is from the same record.
  std::uint64_t used_by(const account_usage& account) const;
  /// S34.3: whether the account may start an operation, after `pending_bytes` more. Without a
  /// limit of its own, it must leave as much of the budget free as it has used.
  bool allows(const account_usage& account, std::uint64_t pending_bytes = 0) const;

  /// How long to wait before `allows` or `allows_reserved` is asked again; 0 if it holds now.
  /// It can still be false then, because no wait exceeds a day, and because `wait_ms` waits
  /// only for the node while its budget is used up.
  std::int64_t wait_ms(const account_usage& account) const;
  std::int64_t reserved_wait_ms() const;

  std::uint64_t budget, budget_used, reserve_used, prepaid; ///< bytes

private:
  std::optional<std::uint64_t> limit_of(const account_usage& account) const;
  std::uint64_t refill(std::uint64_t bytes_per_day) const;
  std::int64_t time_to_refill_ms(std::uint64_t bytes, std::uint64_t bytes_per_day) const;

  const contracts::mesh_facts& mesh_;
  node_index node_;
  std::int64_t since_ms_, time_ms_;
  std::uint64_t account_bytes_per_day_; ///< the refill of an account without a limit
};

} // namespace tallymesh::quotas
