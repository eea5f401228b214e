// What this node has found in each proposed contract, from its verification until the chain has
// the verdict. The task runs many times meanwhile, and a verification takes seconds. So each
// proposal is verified once, or a few times if the process ends meanwhile. Owned by the task
// `verify_proposals`; one thread.
#pragma once

#include "actors/machines/maintenance/machine.hpp"
#include "actors/maintenance/proposals/begun_verifications.hpp"
#include "actors/maintenance/proposals/verification.hpp"
#include "actors/maintenance/turns.hpp"
#include "contracts/builtin/mesh/lifecycle.hpp"

namespace tallymesh::maintenance {

class candidates {
public:
  using waiting = contracts::lifecycle::waiting_proposal;
  using verify_function = std::function<findings(const waiting&)>; ///< verifies one proposal

  candidates(begun_verifications begun, verify_function verify)
      : begun_(std::move(begun)), verify_(std::move(verify)) {}

  /// `open`: the proposals that wait for this node's verdict. Verifies one more of them, in
  /// turns between the proposing nodes, and returns the verdicts on all that are verified, in
  /// their order. It is called again when a verdict is on the chain. Errors: storage.
  result<std::vector<pending_operation>> verdicts_on(const std::vector<waiting>& open);

private:
  result<findings> found_in(const waiting& proposal);
  result<void> forget_others(const std::vector<waiting>& open);

  begun_verifications begun_;
  verify_function verify_;
  turns turns_;
  std::map<std::string, findings> found_; ///< by proposal
};

} // namespace tallymesh::maintenance
