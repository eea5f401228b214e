// R3.1: lets the values show that a table's shared columns are still the same ones, after a
// change of its definition that the database cannot explain. Errors are those of the database
// and the gateway. One thread.
#pragma once

#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// Call it after rows were read by the names of their columns, and before they are stored for
/// sending. Errors: also expired, if a table with local columns has changed since the plan.
result<void> check_shapes(const plan& planned, local_database& local);

/// Examines the tables that send, have local columns, and have a new definition. Call it while
/// nothing is sent. `report` gets the number of rows so far, and returns false to stop. Errors:
/// also expired, if it has stopped, or if a table must now wait for a person.
result<void> confirm_definitions(const plan& planned, local_database& local, chain_view& chain,
                                 const std::function<bool(std::uint64_t)>& report);

} // namespace tallymesh::tally::sync
