// Tries the set-up of a plan without leaving a trace (R8.8). The catalog tells only the
// obstacles that we know of; the server knows them all. One thread.
#pragma once

#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

/// Adds a problem to the plan if the server refuses a step, or would refuse the application's
/// writes afterwards. Errors: overloaded, if a table is locked.
result<void> try_set_up(const settings& file, local_database& local, plan& planned);

} // namespace tallymesh::tally::sync
