// All that a node sends under its vote key has the same form, so any two contradicting
// signatures are evidence against it (rules S0, S18):
//   "tallymesh" | chain | epoch | kind | signer | position | digest
// Only attestations sign a text instead (proofs/signed_head.hpp). Value types; any thread.
#pragma once

#include "messages/base/digest.hpp"
#include "messages/base/keys.hpp"
#include "messages/encoding/encoding.hpp"

#include <functional>

namespace tallymesh {

using node_index = std::uint16_t; ///< the number that a node has for life, from 0 (S19)
using view_number = std::uint64_t;
using block_height = std::uint64_t;

enum class item_kind : std::uint8_t {
  batch = 1,       ///< position: sequence number in the signer's lane
  proposal = 2,    ///< position: view
  notarize = 3,    ///< position: view
  nullify = 4,     ///< position: view; the digest is zero
  finalize = 5,    ///< position: view
  attestation = 6, ///< position: height; the digest is the root of the log
  erasure = 7,     ///< position: height of the erasure; the digest is that of the erasure
  consistency = 8, ///< position: height; the digest is that of a certified_table
};
constexpr bool known(item_kind kind) {
  return kind >= item_kind::batch && kind <= item_kind::consistency;
}
std::string_view to_string(item_kind kind);

/// The mesh and the epoch in which a signature is valid.
struct signing_domain {
  digest chain;
  std::uint32_t epoch = 0;
  auto operator<=>(const signing_domain&) const = default;
};

struct signed_item {
  item_kind kind{};
  node_index signer = 0;
  std::uint64_t position = 0;
  digest subject;
  signature signed_by;

  template <class Archive>
  void serialize(Archive& a) {
    a(closed(kind), signer, position, subject, signed_by);
  }
  auto operator<=>(const signed_item&) const = default;
};

bytes signing_bytes(const signing_domain& domain, item_kind kind, node_index signer,
                    std::uint64_t position, const digest& subject);

/// Signs and verifies for a machine: with Ed25519 in a node, with a faster keyed hash in the
/// simulator.
struct credentials {
  node_index self = 0;
  signing_domain domain;
  std::function<signature(bytes_view)> sign;
  /// False for an unknown node.
  std::function<bool(node_index, bytes_view, const signature&)> verify;

  signed_item make(item_kind kind, std::uint64_t position, const digest& subject) const;
  bool check(const signed_item& item) const;
};

/// Ed25519 by `key`; `nodes[i]` is node i's public vote key.
credentials ed25519_credentials(node_index self, signing_domain domain, signing_key key,
                                std::vector<public_key> nodes);

/// Two contradicting items with the same signer (S18), in any order.
struct evidence {
  signed_item first, second;
  template <class Archive>
  void serialize(Archive& a) {
    a(first, second);
  }
  auto operator<=>(const evidence&) const = default;
};

/// True if no honest node signs both: two batches, proposals, notarize or finalize votes with
/// the same position and different digests; nullify and finalize in one view; notarize(d) and
/// finalize(d') in one view. Notarize and nullify in one view are allowed. Does not check the
/// signatures.
bool contradicts(const signed_item& a, const signed_item& b);

} // namespace tallymesh
