// R7.10: finds the changes that break a key which the file declares and no index enforces.
//
// The chain has one row for each key. If two local rows have the same, a change of one would
// overwrite or delete what the chain has of the other. A trigger cannot find this out: it sees
// no concurrent insert, and its query would lock rows of the application. So the sender counts
// the rows that have the key now, and takes back the later entries of the outbox. That gives
// the number of rows before and after each transaction. One thread.
#pragma once

#include "tools/sync/machines/sending/sender.hpp"
#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

/// Sets entry::problem where a key had several rows before or after the entry's transaction.
/// Not within a transaction.
result<void> refuse_duplicates(local_database& local, const plan& planned,
                               sending::window_read& window);

} // namespace tallymesh::tally::sync
