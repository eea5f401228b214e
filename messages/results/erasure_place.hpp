// What a node signs together with an erasure: its place among those of its operation, so that a
// certificate cannot leave out some of the rows, and the places that it names. Value type; any
// thread.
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
