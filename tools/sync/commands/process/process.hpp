// `tally sync run`. The main thread sends the outbox and supervises two others, which apply
// blocks and compare tables. After an error all start again from what the database has stored.
//
// One attempt has one plan, which stays the same while its threads run. It takes the lock,
// checks that the database is no copy, sets up what is missing, registers the copy, and does
// the initial loads. Only then does it send and apply side by side. Each thread has its own
// connections.
//
// If a contract, a table or the file changes so that the plan no longer holds, the part that
// notices it returns the error expired, and the next attempt begins with a new plan. So a
// change of the schema, a lost connection and a crash all take the same path. Whatever must
// outlast an attempt has to be stored.
#pragma once

#include "tools/sync/commands/status/status.hpp"

namespace tallymesh::tally::sync {

/// Until SIGINT or SIGTERM. It follows changes of the file. Errors: only those that prevent the
/// first start and will not pass.
result<void> run_continuously(settings file);
/// Until the changes that both sides had at the start are exchanged. Errors: all.
result<status> run_once(settings file);

} // namespace tallymesh::tally::sync
