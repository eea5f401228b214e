// Erasure certificates: JSON files with the erasure order and the signatures of the nodes that
// have erased the data. Anyone who has the genesis file can verify them. Pure; any thread.
#pragma once

#include "messages/results/erasure.hpp"
#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

/// Makes a certificate from the rows of erasure.erasures and erasure.attestations that belong
/// to one operation, and the result of fetch_signers. Leaves out signatures that cannot be
/// verified. Errors: not_found (the operation erased nothing), and those of read_signers.
result<json::value> certificate_of(const trust_anchor& anchor, const json::value& members,
                                   const std::vector<json::value>& orders,
                                   const std::vector<json::value>& attestations);

/// A synchronisation that has the table of an erasure.
struct erasing_sync {
  std::string node; ///< the first one that has named it
  /// "account/name" if it is the node's, or else "account@party/name". "+12": so many more.
  std::string name;
  bool is_done = true;
  std::string signed_off_by{}; ///< an administrator; it is not done then
  bool keeps_values =
      false; ///< it does not receive the table, so it is neither done nor awaited

  bool is_of_node() const { return name.find('@') == name.npos; }
};

/// The verified content of a certificate.
struct proven_erasure {
  erasure order;
  std::vector<std::string> erased_by; ///< nodes, by their numbers
  std::vector<std::string> missing;   ///< nodes that have not signed
  proof_basis basis;
  std::vector<std::string> fields{}; ///< if the row stays without them
  std::vector<erasing_sync> syncs{}; ///< of the nodes that have signed
};

/// Fails if any part is invalid, left out or added. Errors: malformed, conflict (another mesh
/// or history), bad_signature, forbidden (see read_signers), not_found (no voter has signed).
result<std::vector<proven_erasure>> check_certificate(const json::value& file,
                                                      const trust_anchor& anchor);
/// The orders in a result of `certificate_of` that nobody has signed. They prove nothing.
result<std::vector<proven_erasure>> unsigned_orders(const json::value& file,
                                                    const trust_anchor& anchor);

} // namespace tallymesh::tally
