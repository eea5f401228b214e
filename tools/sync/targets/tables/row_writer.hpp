// Locks and writes rows of the application's tables for the applier, within a transaction of a
// replica. Errors are those of the database. One thread.
#pragma once

#include "tools/sync/targets/tables/replica.hpp"

namespace tallymesh::tally::sync {

/// Waits for no lock. A row that another transaction has locked is reported as such.
result<std::map<row_key, applying::local_row>>
lock_local_rows(local_database& local, const plan& planned, const applying::lock_rows& request);

/// Tries to lock it, and waits as long as replica::with_limited_waits allows.
result<void> wait_for_row(replica& transaction, const plan& planned, const row_key& key);

/// R2.2 to R2.5, and R4.1. Also takes back what earlier statements of the transaction have made
/// triggers write. `height`: of the copies. `table`: instead of the one that receives.
result<applying::rows_written> write_local_rows(replica& transaction, const plan& planned,
                                                std::span<const applying::row_write> writes,
                                                std::uint64_t height,
                                                const table_binding* table = nullptr);

/// The rows that go or change with the referenced rows of the inbox, if a person confirms it.
/// Changes nothing.
result<std::uint64_t> count_dependents(local_database& local, const plan& planned);

} // namespace tallymesh::tally::sync
