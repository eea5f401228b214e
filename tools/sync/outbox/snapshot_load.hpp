// R7.8: the initial load of a table from a snapshot of the database. Only rows that the chain
// does not take at once go to the outbox. One thread, which starts others for its requests.
#pragma once

#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// Loads a table that is in sending_phase::snapshot, and ends that phase. Its parents must be
/// loaded before, and no pending entry may be sent meanwhile. `report` gets the number of rows
/// that were read, and returns false to stop. Returns how many the chain has now. Errors: those
/// of the database; expired, if it was stopped or holds up the application. It can then be
/// repeated.
result<std::uint64_t> load_from_snapshot(const settings& file, const plan& planned,
                                         const table_binding& binding, local_database& local,
                                         const std::function<bool(std::uint64_t)>& report);

} // namespace tallymesh::tally::sync
