// The secret in the digests of tables that the gateway and the shell give out. Without it,
// someone who sees most of a table could guess the rest and check it against the digest.
// Errors are those of the ledger. Any thread.
#pragma once

#include "storage/ledger/ledger.hpp"

namespace tallymesh {

/// A signature that only nodes know: the leader's, of the newest block up to `height` that does
/// not close an epoch. Empty before the first block.
inline result<bytes> digest_salt(const storage::ledger& ledger, block_height height) {
  for (; height > 0; --height) {
    TALLYMESH_TRY(const auto stored, ledger.blocks.at(height));
    if (stored.block->content.closes) continue; // /v1/epochs publishes its signature
    const auto& raw = stored.block->signed_by.raw;
    return bytes(raw.begin(), raw.end());
  }
  return bytes();
}

} // namespace tallymesh
