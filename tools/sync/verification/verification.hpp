// R6.1: when a table is compared with the chain, and what its state remembers of the result.
// Errors are those of the database, the source and the gateway. One thread.
//
// A change can bypass the capture, as while a trigger is dropped, and then no queue shows that
// the copies differ. So whatever could have allowed that leaves a suspicion in the table's
// state, and only a comparison or a person ends it. Differences that a person has accepted are
// remembered as digests, so that they are not reported again, while new ones are.
#pragma once

#include "tools/sync/erasure/erased_rows.hpp"
#include "tools/sync/targets/tables/comparison.hpp"

namespace tallymesh::tally::sync {

/// Compares all rows, also those that are sent from a log. The table then counts as verified,
/// or as different. A suspected table stays unverified while rows are left that no comparison
/// has reached.
result<comparison> compare_and_record(const table_binding& binding, const plan& planned,
                                      local_database& local, chain_view& chain,
                                      comparison_options options);

/// The tables that are to be compared now. `retry_ms`: the pause before a table that has
/// differed is compared again. If changes are stuck, it also applies to a table in which rows
/// were skipped.
std::vector<const table_binding*> tables_to_compare(const settings& file, const plan& planned,
                                                    const sync_state& state,
                                                    std::uint64_t retry_ms, bool is_stuck);

/// Empty if the table can be compared.
std::string why_incomparable(const table_binding& binding);

/// R4.9: a person accepts the table as it is, so its erasures in the stages `open` and `lost`,
/// and those in `stage`, count as kept.
result<void> give_up_erasures(local_database& local, const std::string& table,
                              erasure_stage stage);

} // namespace tallymesh::tally::sync
