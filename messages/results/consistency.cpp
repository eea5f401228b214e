#include "messages/results/consistency.hpp"

#include "messages/encoding/encoding_archive.hpp"

namespace tallymesh {

static digest digest_of(const certified_table& table) {
  return hash(digest_kind::consistency, encode(table));
}

digest salted_content(const signature& secret, std::string_view order, bytes_view salt,
                      const digest& rows) {
  return hash(digest_kind::consistency, {secret.raw, as_bytes(order), salt, rows.raw});
}

signed_item attest(const credentials& signer, const certified_table& table) {
  return signer.make(item_kind::consistency, table.height, digest_of(table));
}

bool check(const certified_table& table, node_index signer, const signature& signature,
           const credentials& keys) {
  return keys.check(
      {item_kind::consistency, signer, table.height, digest_of(table), signature});
}

TALLYMESH_ENCODING(certified_table);

} // namespace tallymesh
