// Turns the columns of Kafka's events into changes for the streamer. They keep these columns,
// because Kafka cannot be asked for a row again (K7). Pure; any thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"
#include "tools/sync/sources/changes.hpp"

namespace tallymesh::tally::sync {

/// The row_key::hex of a change whose key cannot be read.
inline const std::string unreadable_key = "?";

/// `columns`, `old_key`: as in debezium::event. Only an insert can take the key of an erased
/// row. `row_id`: for a table without a key.
streaming::logged_change store_of_event(const table_binding& binding, value_map columns,
                                        bool is_insert, const value_map& old_key,
                                        const std::string& row_id);
streaming::logged_change delete_of_event(const table_binding& binding, const value_map& key);

/// R3.1: an event can be older than the plan, and columns can have swapped their names since.
/// This removes the values that it has in the place of a column that is not shared.
void drop_misplaced_values(const table_binding& binding, debezium::event& change);

/// K12: it stands for all events of a table that is or was blocked, so their transactions are
/// held as one group. It is never sent. `columns` only tell what refers to the row (R7.2).
streaming::logged_change change_of_blocked_table(const table_binding& binding,
                                                 const value_map& columns);
/// R4.9: makes its transaction wait for a repair, which looks for erased rows in it.
streaming::logged_change change_of_lost_rows(const table_binding& binding);

/// As change_source::read_held wants it. Nothing if the row is gone.
std::optional<streaming::logged_change>
store_of_held(const table_binding& binding, const row_key& key, const streaming::held_row& row);

} // namespace tallymesh::tally::sync
