#include "messages/protocol/signed_item.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/proofs/signed_head.hpp"

namespace tallymesh {

std::string_view to_string(item_kind kind) {
  static constexpr std::string_view names[] = {"batch",   "proposal",   "notarize",
                                               "nullify", "finalize",   "attestation",
                                               "erasure", "consistency"};
  return known(kind) ? names[static_cast<std::size_t>(kind) - 1] : "unknown";
}

bytes signing_bytes(const signing_domain& domain, item_kind kind, node_index signer,
                    std::uint64_t position, const digest& subject) {
  if (kind == item_kind::attestation)
    return to_bytes(as_bytes(proofs::checkpoint_text(domain, position, subject)));
  static constexpr std::string_view tag = "tallymesh";
  encoding_writer writer;
  writer.raw(as_bytes(tag));
  writer(domain.chain, domain.epoch, static_cast<std::uint8_t>(kind), signer, position,
         subject);
  return writer.copy();
}

signed_item credentials::make(item_kind kind, std::uint64_t position,
                              const digest& subject) const {
  return {kind, self, position, subject,
          sign(signing_bytes(domain, kind, self, position, subject))};
}

bool credentials::check(const signed_item& item) const {
  return verify(item.signer,
                signing_bytes(domain, item.kind, item.signer, item.position, item.subject),
                item.signed_by);
}

credentials ed25519_credentials(node_index self, signing_domain domain, signing_key key,
                                std::vector<public_key> nodes) {
  return {self, domain, [key](bytes_view message) { return key.sign(message); },
          [nodes = std::move(nodes)](node_index signer, bytes_view message,
                                     const signature& signed_by) {
            return signer < nodes.size() && verify(nodes[signer], message, signed_by);
          }};
}

/// Whether two different digests of this kind for one position are evidence against their
/// signer.
static bool is_signed_once(item_kind kind) {
  return kind == item_kind::batch || kind == item_kind::proposal || kind == item_kind::notarize
         || kind == item_kind::finalize;
}

bool contradicts(const signed_item& a, const signed_item& b) {
  if (a.signer != b.signer || a.position != b.position) return false;
  const auto pair_of = [&](item_kind x, item_kind y) {
    return (a.kind == x && b.kind == y) || (a.kind == y && b.kind == x);
  };
  if (pair_of(item_kind::nullify, item_kind::finalize)) return true;
  if (a.subject == b.subject) return false;
  return (a.kind == b.kind && is_signed_once(a.kind))
         || pair_of(item_kind::notarize, item_kind::finalize);
}

TALLYMESH_ENCODING(signed_item);
TALLYMESH_ENCODING(evidence);

} // namespace tallymesh
