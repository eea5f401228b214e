// Turns the rows of a log and of snapshots into changes for the streamer. Pure; any thread.
#pragma once

#include "tools/sync/machines/streaming/held_rows.hpp"
#include "tools/sync/planning/plan.hpp"

namespace tallymesh::tally::sync {

/// A store of the row. Only an insert may take the key of an erased row (L7), so an update gets
/// a condition: "not_erased", or "present" if it lacks values and so cannot create the row.
streaming::logged_change store_of(const table_binding& binding, row_image row, bool is_insert);
streaming::logged_change delete_of(const table_binding& binding, const row_key& key,
                                   const value_map& row);
/// The row of `store` comes from this key.
streaming::logged_change as_rekey(const table_binding& binding, streaming::logged_change store,
                                  const row_key& old_key);
/// L2: for when the log does not say which rows have changed. Only a repair can send it.
streaming::logged_change change_of_all_rows(const table_binding& binding, bool is_truncate);

/// `planned` must outlive it.
streaming::link_reader links_in(const plan& planned);

} // namespace tallymesh::tally::sync
