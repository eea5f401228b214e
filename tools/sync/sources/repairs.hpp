// L5: makes the chain equal to the rows that a source shows. Errors are those of the source,
// the state and the gateway. One thread.
//
// The position has passed a held transaction, and tally_held has only its net effect on keys,
// so it cannot be replayed. But from a log, each row has one writer, so the local row is right.
// A repair therefore reads the rows of a group as they are at one position, and sends them.
//
// Each group that is due becomes one transaction. In an initial load, each stored row is a
// transaction, and the deletes of a table are one together. They go to the streamer like those
// of the log, so they can pause or be refused again. A repair that is interrupted begins again,
// so each step must allow for a chain that already has a part of it. machines/repair.hpp
// decides what is done to a row.
#pragma once

#include "tools/sync/sources/stream_sender.hpp"

namespace tallymesh::tally::sync {

/// Whether a group waits for nothing but a repair.
result<bool> has_due_groups(const plan& planned, local_database& local);

/// `sender` must be drained, and is so afterwards. Errors: also overloaded, if it is to be
/// repeated at another point.
result<void> repair_rows(const plan& planned, local_database& local, chain_view& chain,
                         held_store& held, change_source& log, stream_sender& sender,
                         const change_source::repair_point& point,
                         const load_progress& progress);

} // namespace tallymesh::tally::sync
