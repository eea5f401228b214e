// Tables without a key (R7.5). Their rows have no identity, so equal rows are counted. Errors
// are those of the database and the gateway. One thread.
#pragma once

#include "tools/sync/model/table_diff.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The local rows that the chain should have after a block.
struct sent_rows {
  row_counts counts;
  std::set<row_key> open{}; ///< rows of the chain that are in the outbox or the inbox
  std::uint64_t height = 0;
};

/// `head`: for a table that does not receive.
result<sent_rows> read_sent_rows(const table_binding& binding, local_database& local,
                                 std::uint64_t head);

/// Each row of a load gets a new `row_id`, so the chain cannot recognise one that it has. If
/// two databases begin with the same rows, it would get them all twice. So for each row of the
/// chain, this takes an equal one out of the initial load.
result<void> match_initial_loads(const plan& planned, local_database& local, chain_view& chain);

} // namespace tallymesh::tally::sync
