// `tally sync run`. The main thread sends the outbox and supervises two others, which apply
// blocks and compare tables. After an error all start again from what the database has stored.
#pragma once

#include "tools/sync/commands/status/status.hpp"

namespace tallymesh::tally::sync {

/// Until SIGINT or SIGTERM. It follows changes of the file. Errors: only those that prevent the
/// first start and will not pass.
result<void> run_continuously(settings file);
/// Until the changes that both sides had at the start are exchanged. Errors: all.
result<status> run_once(settings file);

} // namespace tallymesh::tally::sync
