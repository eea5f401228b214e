// Writes steps as operations for the gateway, and reads its answers. Pure; any thread.
#pragma once

#include "messages/api/operations.hpp"
#include "tools/sync/machines/sending/sender.hpp"

namespace tallymesh::tally::sync {

/// A JSON array; empty without steps.
std::string steps_text(const std::vector<step>& steps);
/// A line for POST /v1/operations. `is_load`: receivers may apply its rows one by one.
std::string operation_text(const std::string& id, const std::vector<const step*>& steps,
                           bool is_load = false);
/// The same for entries that have their id and their steps. `instance`: of the database.
std::string operation_text(const unit& entries, const std::string& instance);

/// A line with several transactions. Deletes from one table, and stores of the same fields
/// without additions, go into one set, which names table and fields only once. So the line also
/// has an `order`: for each transaction, the set from which each of its rows comes. `whole`:
/// see whole_of.
std::string ordered_text(const std::string& id,
                         const std::vector<std::vector<const step*>>& transactions,
                         const std::string& whole);

sending::receipt receipt_in(const api::result_line& response);

} // namespace tallymesh::tally::sync
