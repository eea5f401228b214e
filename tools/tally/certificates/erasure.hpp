// Erasure certificates: JSON files with the orders of one operation, and what the nodes have
// signed about them. A gateway writes them, and anyone who has the genesis file can verify
// them. Pure; any thread.
#pragma once

#include "contracts/builtin/erasure_places.hpp"
#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

struct proven_erasure {
  erasure order;
  std::optional<proof_basis> basis; ///< none until a voter has signed; nothing is proven then
};

/// The verified content of a certificate.
struct erasure_certificate {
  std::vector<proven_erasure> erasures;
  contracts::erasure::place_list places;
};

/// Fails if any part is invalid, left out or added, except that a signature which is left out
/// makes the certificate wait. Errors: malformed, conflict (another mesh or history),
/// bad_signature, forbidden and too_large (see read_signers).
result<erasure_certificate> check_certificate(const json::value& file,
                                              const trust_anchor& anchor);

} // namespace tallymesh::tally
