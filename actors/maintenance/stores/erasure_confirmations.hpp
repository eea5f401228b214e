// Finds the erasures that this node has carried out, and has not confirmed yet. On the
// maintenance actor's thread.
//
// A confirmation is a signed statement that the data is gone, so it must never come early. An
// order is confirmed only when all of this holds:
// - A rewrite has covered it (`cleared_through`).
// - Each copy that this node answers for has confirmed it.
// - The node's files have no deferred operation that names the row. Such an operation keeps its
//   arguments until it is refused, and a later rewrite removes them (S33.8).
//
// There can be very many open orders, so a search visits them in pages, and each only once. A
// page stays until the chain has its confirmations. An order that waits for a copy is passed
// over, and a second search finds it after that copy has confirmed. One that waits for a
// deferred operation goes into `postponed_`, which is checked each time.
#pragma once

#include "actors/maintenance/task.hpp"
#include "contracts/builtin/copies.hpp"

#include <set>

namespace tallymesh::maintenance {

/// The state of the copies and members that an order can wait for. When it changes, orders that
/// were passed over must be visited again.
struct awaited_copies {
  struct entry {
    contracts::erasure::copy copy;
    block_height last_order = 0; ///< later orders are up to the party's present host
    bool has_left = false;
    bool operator==(const entry&) const = default;
  };
  std::vector<entry> copies{};
  std::int64_t confirmations = 0; ///< of their parties, ever
  std::int64_t removed_nodes = 0;
  bool operator==(const awaited_copies&) const = default;
};

class erasure_confirmations {
public:
  erasure_confirmations();
  ~erasure_confirmations();

  /// As task::run, for the orders up to `cleared_through`.
  result<std::vector<pending_operation>> due(const node::context& context,
                                             block_height cleared_through, std::size_t limit);
  /// True until all open orders were checked since the last rewrite, and since the last change
  /// of `awaited_copies` that `due` has seen.
  bool is_searching(block_height cleared_through) const;
  /// Some orders wait for deferred operations, and so for a later rewrite.
  bool has_postponed() const { return !postponed_.empty(); }

private:
  class open_orders;
  result<void> turn_page(const node::context& context, block_height cleared_through,
                         std::size_t limit);

  std::unique_ptr<open_orders> open_;            ///< visits each order once
  std::vector<bytes> page_;                      ///< the orders that are being confirmed
  std::set<bytes> postponed_;                    ///< of earlier pages
  std::optional<block_height> searched_through_; ///< `open_` has no more up to this height
  std::unique_ptr<open_orders> again_;           ///< visits those that have waited; can be null
  block_height again_through_ = 0;
  std::optional<awaited_copies> awaited_, awaited_before_; ///< now, and when `again_` began
};

} // namespace tallymesh::maintenance
