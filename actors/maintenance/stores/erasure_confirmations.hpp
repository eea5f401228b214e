// Finds the erasures that this node has carried out, and has not confirmed yet. On the
// maintenance actor's thread.
#pragma once

#include "actors/maintenance/duty.hpp"

#include <set>

namespace tallymesh::maintenance {

/// If this synchronisation reads a table, the node confirms an erasure after it.
struct local_sync {
  std::string name; ///< "erp/sync" of the node itself, "erp@mall/sync" of another party
  std::string tables, kept, signed_off_by;
  block_height erased_through = 0;
  block_height last_order = UINT64_MAX; ///< later orders are up to the party's present host
  bool has_left = false;                ///< it cannot report, so it is named but not awaited
  bool operator==(const local_sync&) const = default;
};

class erasure_confirmations {
public:
  erasure_confirmations();
  ~erasure_confirmations();

  /// As duty::look, for the orders up to `cleared_through`.
  result<std::vector<owed>> due(const node::context& context, block_height cleared_through,
                                std::size_t limit);
  /// True until all open orders were checked since the last rewrite, or change of nodes or of
  /// the synchronisations that this node waits for.
  bool is_searching(const node::context& context, block_height cleared_through) const;
  /// Some orders wait for deferred operations, and so for a later rewrite.
  bool has_postponed() const { return !postponed_.empty(); }

private:
  class open_orders;
  std::unique_ptr<open_orders> open_;
  std::vector<bytes> page_;                      ///< the orders that are being confirmed
  std::set<bytes> postponed_;                    ///< of earlier pages
  std::optional<block_height> searched_through_; ///< `open_` has no more up to this height
  // When `open_` began:
  std::ptrdiff_t removed_nodes_ = 0;
  std::vector<local_sync> syncs_;
};

} // namespace tallymesh::maintenance
