// What a node says about a table as it was after one block. The signatures of several nodes
// on the same statement form a certificate of consistency. Value types; any thread.
#pragma once

#include "messages/protocol/signed_item.hpp"

#include <string>

namespace tallymesh {

struct certified_table {
  std::string table; ///< "contract.table"
  block_height height = 0;
  digest block;             ///< at this height
  std::int64_t time_ms = 0; ///< the block's
  std::uint64_t records = 0;
  digest content;    ///< salted, so that nobody can test guesses of the rows
  std::string order; ///< the id of the operation that has ordered the certificate
  block_height order_height = 0;
  digest salt_digest; ///< identifies the secret in `content`
  /// The first values of the keys of the certified rows, separated by commas. Empty: all rows.
  std::string prefix = {};

  template <class Archive>
  void serialize(Archive& a) {
    a(table, height, block, time_ms, records, content, order, order_height, salt_digest,
      prefix);
  }
  bool operator==(const certified_table&) const = default;
};

/// The digest of all rows, for one order of a certificate. A plain digest would let its
/// receiver test guesses of the rows. `salt` prevents that for outsiders, but the account that
/// orders knows it, and may not read erased rows and removed fields. So the digest also covers
/// `secret`, which only nodes know.
digest salted_content(const signature& secret, std::string_view order, bytes_view salt,
                      const digest& rows);

signed_item attest(const credentials& signer, const certified_table& table);
/// `keys`: of any node of the mesh.
bool check(const certified_table& table, node_index signer, const signature& signature,
           const credentials& keys);

} // namespace tallymesh
