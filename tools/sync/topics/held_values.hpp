// Turns the columns of Kafka's events into steps for the chain, and sends the rows that were
// held back with their values (K7). Errors are those of the state file, the gateway and the
// reading connection. One thread.
#pragma once

#include "tools/sync/log/streamer_driver.hpp"

namespace tallymesh::tally::sync {

/// `columns`, `old_key`: as in debezium::event. Only an insert can take the key of an erased
/// row. `row_id`: for a table without a key.
streaming::logged_change store_of_event(const table_binding& binding, value_map columns,
                                        bool is_insert, const value_map& old_key,
                                        const std::string& row_id);
streaming::logged_change delete_of_event(const table_binding& binding, const value_map& key);

/// Gives the streamer the held rows of the state file, and carries out discards.
result<void> read_held_values(const plan& planned, local_database& local, chain_view& chain,
                              streaming::streamer& machine);

/// Sends the held rows that are due, as a repair with this number. The streamer must be
/// drained.
result<void> send_held_values(const plan& planned, local_database& local, chain_view& chain,
                              streamer_driver& sender, std::uint64_t number);

} // namespace tallymesh::tally::sync
