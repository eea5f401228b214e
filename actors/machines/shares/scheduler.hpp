// Shares execution between nodes and their accounts (S33): decides which ordered operations run
// in a block, and keeps the others until their turn. Pure, and the same on all nodes: it counts
// gas, bytes and block time. Owned by the executor; one thread.
#pragma once

#include "actors/machines/shares/budget.hpp"
#include "contracts/model/mesh_facts.hpp"
#include "messages/receipt.hpp"

#include <deque>
#include <functional>

namespace tallymesh::shares {

/// Every operation can use this much gas at once. Windows of lanes bound the sum (S32).
constexpr std::uint64_t base_gas = 16'000;
/// When a block has used this much beyond `base_gas`, it starts nothing that needs more.
constexpr std::uint64_t block_gas = 40'000'000;
/// Gas beyond `base_gas` for all nodes together, and for an account that is alone on the mesh.
constexpr std::uint64_t shared_gas_per_second = 200'000'000,
                        sole_gas_per_second = 1'000'000'000;

/// The place of an operation in a final batch.
struct ordered_operation {
  const sealed_batch& batch;
  std::uint32_t index;

  const operation& what() const { return batch.content.operations[index]; }
  /// As it counts for the budget.
  std::uint32_t size_bytes() const;
};

/// A copy, so that the rest of its batch does not stay in memory.
struct deferred_operation {
  operation what;
  account_id author;
  lane_tip batch;
  std::uint32_t index = 0, size_bytes = 0;
  digest request;
  std::uint64_t arrival = 0; ///< grows with each one
};

/// How much gas an operation may use now.
enum class grant : std::uint8_t { none, base, full };

class scheduler {
public:
  scheduler() = default;
  /// `stored`: the newest record of each node. `read` returns a final batch.
  scheduler(std::vector<node_usage> stored,
            const std::function<batch_ptr(const lane_tip&)>& read);

  /// `mesh` has the budgets for this block, and must stay valid until `end_block`.
  void begin_block(block_height height, std::int64_t time_ms,
                   const contracts::mesh_facts& mesh);
  /// Sets `usage` and `resume_after_ms`. `mesh`: after the block.
  void end_block(execution& result, const contracts::mesh_facts& mesh);

  // `author` is authenticated, and its account exists.

  /// For an operation that this block orders.
  grant grant_for(const account_id& author, const operation& what);
  void defer(const account_id& author, const ordered_operation& ordered);
  /// The deferred operation that runs next with all its gas; null if none may run now.
  const deferred_operation* next();
  /// How many operations of earlier blocks can run in one block.
  std::size_t max_resumed() const;
  /// Removes what `next` has returned.
  void remove(const deferred_operation& done, std::uint64_t gas);

  void charge_gas(const account_id& author, const operation& what, std::uint64_t gas);
  /// An empty name stands for the node itself.
  void charge_bytes(const account_id& author, std::uint64_t bytes);

  /// Whether `test` holds for any deferred operation whose arguments are erased.
  bool any_erased(const std::function<bool(const deferred_operation&)>& test) const;

private:
  struct queue {
    std::deque<deferred_operation> operations;
    std::uint64_t turn_gas = 0;
  };
  /// The queue of a node's reserved operations. No account has this name.
  static constexpr std::string_view reserved_queue = "";
  struct node_state {
    node_usage usage;
    std::map<std::string, queue, std::less<>> queues; ///< by account; none is empty
    std::map<std::string, account_usage, std::less<>> accounts;
  };

  static std::string_view queue_name(const account_id& author, const operation& what) {
    return is_reserved(what) ? reserved_queue : std::string_view(author.name);
  }
  balance balance_of(const node_state& node, const contracts::mesh_facts& mesh) const;
  node_state& active(node_index number);
  void enqueue(node_state& node, const account_id& author, const ordered_operation& ordered);
  const queue* next_queue(const node_state& node) const;
  void close_record(node_state& node);

  std::map<node_index, node_state> nodes_;
  std::set<node_index> waiting_; ///< nodes with a queue
  std::uint64_t arrivals_ = 0;
  std::size_t erased_ = 0; ///< deferred operations without their arguments

  // The current block.
  const contracts::mesh_facts* mesh_ = nullptr;
  std::int64_t time_ms_ = 0, clock_us_ = 0;
  std::uint64_t block_gas_used_ = 0;
  std::set<node_index> active_; ///< whose records have changed
  std::set<node_index> busy_;   ///< that wait, or use their share of gas
  std::set<node_index> recent_; ///< that have run an operation lately
};

} // namespace tallymesh::shares
