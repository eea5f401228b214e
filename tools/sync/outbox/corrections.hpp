// Sends a refused change after the application has corrected its row. The correction waits
// behind that change, and the chain would refuse the old value even within one operation. So
// the transaction is joined with all that build on it, and then nobody can see the values that
// the row had in between. They are replaced by its newest ones. One thread.
#pragma once

#include "tools/sync/outbox/dependents.hpp"

namespace tallymesh::tally::sync {

/// Within a transaction. `failed`: a condition for the entries of failed transactions, which
/// the caller then retries. Returns the number of later transactions that they take along.
/// Errors: those of unfinished_transactions::join; also refused, if the application has changed
/// nothing.
result<std::uint64_t> take_corrections(local_database& local, const entry_decoder& decoder,
                                       const std::string& failed);

} // namespace tallymesh::tally::sync
