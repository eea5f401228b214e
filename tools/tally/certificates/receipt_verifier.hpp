// The option --verify of commands that submit operations. Each receipt must have a proof, and
// the proof must be for the operation that was sent. One proof covers up to 1,000 receipts of a
// block. Any thread.
//
// Without it, a client believes its gateway. A faulty one could invent a receipt, or submit
// other arguments under the same id and return the genuine receipt of those. So before a
// request is sent, `expect` encodes its operations as the node should, and keeps their digests.
// Afterwards, `check` fetches the proofs, and compares them with these digests and with the
// receipts.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/tally/certificates/trust.hpp"

namespace tallymesh::tally {

struct verify_options {
  bool is_on = false;
  trust_options trust = {};

  void declare(command& to);
  /// For http_target::verifier; null without --verify. Errors: those of trust_options::load.
  result<std::shared_ptr<client::receipt_verifier>>
  make_verifier(const gateway_options& where) const;
};

} // namespace tallymesh::tally
