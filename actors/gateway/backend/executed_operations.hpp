// Finds the operation of a receipt, which only its batch holds. One query; one thread.
#pragma once

#include "actors/gateway/backend/backend.hpp"
#include "messages/protocol/batch.hpp"
#include "messages/results/receipt.hpp"

#include <map>

namespace tallymesh::gateway {

/// Fastest if the receipts come newest first.
class executed_operations {
public:
  executed_operations(const backend& node, std::size_t max_bytes)
      : node_(node), max_bytes_(max_bytes) {}

  /// Valid until the next call. Null if it cannot be read, or after `max_bytes` of batches.
  /// Throws request_failure if the archive fails.
  const operation* find(const receipt& executed);

private:
  struct opened_batch {
    batch_ptr batch;
    std::multimap<operation_id, std::size_t> positions;
  };
  batch_ptr read_batch(const receipt& executed, const batch_ptr& last);

  const backend& node_;
  const std::size_t max_bytes_;
  std::map<node_index, opened_batch> last_; ///< of each lane
  std::size_t read_bytes_ = 0;
};

} // namespace tallymesh::gateway
