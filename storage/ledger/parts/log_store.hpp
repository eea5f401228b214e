// The part of the ledger that has the tree over all execution digests (S37): ../../README.md,
// "The log".
#pragma once

#include "messages/proofs/signed_head.hpp"
#include "storage/ledger/parts/ledger_part.hpp"

namespace tallymesh::storage {

class log_store : ledger_part {
public:
  using ledger_part::ledger_part;

  /// The root of the tree over the execution digests up to `height`, which is at least 1.
  result<digest> root(block_height height) const;
  /// From the block at `height` to the root at `head_height`.
  result<std::vector<digest>> path(block_height height, block_height head_height) const;
  /// Null if none was stored.
  result<proofs::head_ptr> signed_head() const;
  result<void> set_signed_head(const proofs::signed_head& newest);
};

} // namespace tallymesh::storage
