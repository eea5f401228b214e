#include "messages/results/erasure.hpp"

#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>

namespace tallymesh {

bool erasure_reach::covers(change_place place, change_place created) const {
  return place < before
         && (is_earlier_key ? created == identity
                            : !std::ranges::binary_search(spared, created));
}

digest erasure_digest(const erasure& x) { return hash(digest_kind::erasure, encode(x)); }

signed_item attest(const credentials& signer, const erasure& x) {
  return signer.make(item_kind::erasure, x.height, erasure_digest(x));
}

bool check(const erasure& x, node_index signer, const signature& signature,
           const credentials& keys) {
  return keys.check({item_kind::erasure, signer, x.height, erasure_digest(x), signature});
}

TALLYMESH_ENCODING(erasure);
TALLYMESH_ENCODING(erasure_reach);

} // namespace tallymesh
