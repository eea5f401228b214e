// `retry --corrected`: sends a refused change after the application has corrected its row
// (R1.4). One thread.
//
// Suppose that the chain refuses a price of -5, and the application then sets it to 5. A plain
// retry fails again, and the correction waits behind the refused entry. To send both in one
// operation does not help either, because the chain checks each step. So we join the refused
// transaction with all that build on it. Nobody can see the values within one transaction, so
// we may then rewrite the entries of that row to have only its newest values.
#pragma once

#include "tools/sync/outbox/dependents.hpp"

namespace tallymesh::tally::sync {

/// Within a transaction. `failed`: a condition for the entries of failed transactions, which
/// the caller then retries. Returns the number of later transactions that they take along.
/// Errors: those of unfinished_transactions::join; also refused, if the application has changed
/// nothing.
result<std::uint64_t> take_corrections(local_database& local, const entry_decoder& decoder,
                                       const sql_fragment& failed);

} // namespace tallymesh::tally::sync
