// What the events of the chain mean for the tables of a database: the changes that the applier
// gets. Pure; any thread.
#pragma once

#include "tools/sync/machines/inbox.hpp"
#include "tools/sync/planning/plan.hpp"
#include "tools/sync/target.hpp"

namespace tallymesh::tally::sync {

/// Each returns nothing if the event changes no row of the table. `transaction` is the event's
/// author and operation.
std::optional<row_change> local_change_in(const table_binding& binding,
                                          const chain_event& event);
std::optional<row_change> mirrored_change_in(const table_binding& binding,
                                             const chain_event& event);

/// Appends the change of this event, with the name of its transaction. R2.7: if the event is in
/// a part of a large transaction, it also ties that part to the transaction's
/// row_kind::open_transaction, except for erasures and our own changes.
void append_change(std::vector<row_change>& changes, row_change change,
                   const chain_event& event);
/// R6.9: a delete and a store in one transaction leave the same row. If the values of the store
/// are erased, it yields no change, so the delete must not take effect either.
void take_back_erased_delete(std::vector<row_change>& changes, const table_binding& binding,
                             const chain_event& store);
/// R2.7: nothing unless the event ends a large transaction.
std::optional<row_change> end_in(const chain_event& event);

/// Whether a large transaction is still open after these changes.
bool leaves_transaction_open(std::span<const row_change> changes);

} // namespace tallymesh::tally::sync
