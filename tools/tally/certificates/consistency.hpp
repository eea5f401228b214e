// Certificates of consistency: JSON files with what each node has computed from a table as it
// was after one block, and its signature. Pure; any thread.
#pragma once

#include "messages/results/consistency.hpp"
#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

constexpr std::string_view consistency_kind = "tallymesh certificate of consistency";

/// `table`: table, block and order; `signatures`: rows of reconciliation.signatures. Leaves out
/// nodes whose signature is invalid. `members`: from fetch_signers. Errors: those of
/// read_signers.
result<std::string> consistency_certificate(const certified_table& table,
                                            const std::vector<json::value>& signatures,
                                            const json::value& members,
                                            const trust_anchor& anchor);

struct proven_consistency {
  certified_table table;           ///< as most voters have it
  std::vector<std::string> agreed; ///< nodes, by their numbers
  std::vector<std::string> differ;
  /// These nodes have used another secret, because a faulty leader has signed its block twice.
  std::vector<std::string> incomparable;
  std::vector<std::string> missing; ///< have not signed, or their keys do not count
  proof_basis basis;
  std::size_t voters_agreed = 0; ///< only proven ones
  bool is_quorum() const { return voters_agreed >= basis.quorum; }
};

/// Fails if a handover is invalid, or any other byte of the file was changed. Errors:
/// malformed, conflict (another mesh or history), bad_signature, forbidden and too_large (see
/// read_signers), not_found (no voter has signed).
result<proven_consistency> check_consistency(std::string_view file, const trust_anchor& anchor);

} // namespace tallymesh::tally
