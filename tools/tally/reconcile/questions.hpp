// Opens discrepancies for what `tally reconcile` has found: one for each cause and asked node.
// Main thread.
#pragma once

#include "tools/tally/reconcile/reconciliation.hpp"

namespace tallymesh::tally {

struct question_options {
  std::string node;       ///< empty: for each row, the node that has changed it
  std::uint64_t days = 0; ///< until the answer is due; 0: no deadline
  bool attaches_values = false;
};

/// Says on standard error what it has opened, and why it has not asked about other rows.
/// Errors: those of perform; conflict if the chain refuses a discrepancy or a value.
result<void> open_discrepancies(const gateway& own_node, const reconcile_result& compared,
                                const question_options& options);

} // namespace tallymesh::tally
