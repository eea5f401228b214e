// Opens discrepancies for what `tally reconcile` has found: one for each cause and asked node.
// Main thread.
#pragma once

#include "tools/tables/reconcile/reconciliation.hpp"

namespace tallymesh::tally {

struct question_options {
  std::string node;       ///< empty: for each row, the node that has changed it
  std::uint64_t days = 0; ///< until the answer is due; 0: no deadline
  bool attaches_values = false;
  /// If not empty, the same question of an account with this secret is asked only once.
  std::string secret = {};
};

struct opened_discrepancy {
  std::string id, node, cause;
  std::size_t rows = 0;
};

enum class not_asked : std::uint8_t { invalid, no_other_node, not_explained, rare_cause };

struct opened_discrepancies {
  std::vector<opened_discrepancy> all;
  std::map<not_asked, std::size_t> left_out; ///< rows
  std::size_t not_attached = 0;              ///< rows of which a value was not attached
};

/// Says on standard error what it has opened, and why it has not asked about other rows.
/// Errors: those of perform; conflict if the chain refuses a discrepancy or a value.
result<opened_discrepancies> open_discrepancies(const gateway& own_node,
                                                const reconcile_result& compared,
                                                const question_options& options);

} // namespace tallymesh::tally
