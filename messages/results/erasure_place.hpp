// One operation can erase several rows, and each has its own signatures. A certificate could
// then leave out some of them, and still look complete. So a node also signs the number of each
// erasure, whether it is the first or the last of its operation, and the `places` that its
// attestation names. Value type; any thread.
#pragma once

#include "messages/protocol/signed_item.hpp"

namespace tallymesh {

struct erasure_place {
  std::int64_t number = 0; ///< in erasure.erasures
  bool is_first = true, is_last = true;
  std::string places = {}; ///< of the attestation

  /// Returns keys whose signatures also cover this place.
  credentials bind(credentials keys) const {
    const auto text = std::string("erasure ") + (is_first ? "[" : "(") + std::to_string(number)
                      + (is_last ? "]" : ")");
    auto& chain = keys.domain.chain;
    chain = hash(digest_kind::record, {chain.raw, as_bytes(text), as_bytes(places)});
    return keys;
  }
};

} // namespace tallymesh
