// A change of a contract that runs in steps (CONTRACTS.md): how far it is, and what
// its user can do. Works on proposals from `read_proposal`. Main thread.
#pragma once

#include "tools/common/operations.hpp"

namespace tallymesh::tally {

/// Adds these members to a proposal that has its verdicts, each only if it is known:
/// - `estimated_seconds`: the median of the nodes' estimates;
/// - `progress`: its row of `mesh.progress`, with `total_rows` and `remaining_ms` of the phase;
/// - `invalid_rows`: its first rows of `mesh.invalid_rows` that the account may read.
result<void> add_steps(client::connection& client, json::value& proposal);

/// Whether nodes still run steps for it. They do so even after it was accepted or refused.
bool runs_steps(const json::value& proposal);
/// Whether its steps have stopped until rows are corrected.
bool waits_for_rows(const json::value& proposal);
/// Such as "building crm.customers: 400,000 of 1,000,000 rows, 40 %, about 12.0 s left". Empty
/// unless it runs steps.
std::string steps_text(const json::value& proposal);
/// Which version applies during the present phase. Empty unless it runs steps.
std::string phase_meaning(const json::value& proposal);

} // namespace tallymesh::tally
