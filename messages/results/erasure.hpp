// An erasure: an order on the chain that all nodes delete the content of a row, and the
// signatures with which nodes confirm it. A certificate proves it to anyone who has genesis.
// Value types; any thread.
#pragma once

#include "messages/protocol/operation.hpp"
#include "messages/protocol/signed_item.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh {

struct erasure {
  operation_id id;    ///< of the operation that ordered it
  std::string node;   ///< of the author
  std::string author; ///< an account of `node`
  std::string table;  ///< "contract.table"
  bytes key;          ///< ordered encoding of the key's values
  std::string reason;
  block_height height = 0;
  std::uint32_t position = 0; ///< of the operation in its block
  std::int64_t time_ms = 0;   ///< the block's
  /// If `key` is an earlier key of the row: its change::created. Other rows that have had this
  /// key, or have it now, are not erased.
  std::optional<change_place> only_row = {};
  /// Otherwise: change::created of the rows that have left `key` for another one. Ascending.
  std::vector<change_place> spared = {};

  template <class Archive>
  void serialize(Archive& a) {
    a(id, node, author, table, key, reason, height, position, time_ms, only_row, spared);
  }
  bool operator==(const erasure&) const = default;
};

digest erasure_digest(const erasure& x);

/// Confirms that the signer's node no longer has the content of the row.
signed_item attest(const credentials& signer, const erasure& x);
bool check(const erasure& x, node_index signer, const signature& signature,
           const credentials& keys);

} // namespace tallymesh
