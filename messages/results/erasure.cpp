#include "messages/results/erasure.hpp"

#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>

namespace tallymesh {

bool erasure_reach::covers(change_place place, change_place created) const {
  return place < before
         && (is_earlier_key ? created == identity
                            : !std::ranges::binary_search(spared, created));
}

digest erasure_digest(const erasure& order) {
  return hash(digest_kind::erasure, encode(order));
}

signed_item attest(const credentials& signer, const erasure& order) {
  return signer.make(item_kind::erasure, order.height, erasure_digest(order));
}

bool check(const erasure& order, node_index signer, const signature& signature,
           const credentials& keys) {
  return keys.check(
      {item_kind::erasure, signer, order.height, erasure_digest(order), signature});
}

TALLYMESH_ENCODING(erasure);
TALLYMESH_ENCODING(erasure_reach);

} // namespace tallymesh
