// K7: what a connector may have written instead of a large value.
//
// PostgreSQL's log lacks a large value that an update leaves as it is. The connector then
// writes a placeholder, which its settings can change, or NULL for a NUMERIC. No event shows
// that. But it happens only in columns that have had a large value, so the reader notes these.
// If it has not seen all rows, any column with a suitable type can be among them.
//
// Pure; any thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"

#include <set>

namespace tallymesh::tally::sync::debezium {

/// Adds the columns in which this row has a value that PostgreSQL may store apart.
void note_large_columns(const event& change, std::set<std::string>& large_columns);

/// Those of `large_columns` in which the event may have a placeholder that we do not know.
/// Null stands for all columns that can be large.
std::vector<std::string> possible_placeholders(const event& change,
                                               const std::set<std::string>* large_columns);
/// Those in which its NULL may stand for a number that has not changed.
std::vector<std::string> possibly_lost_numbers(const event& change,
                                               const std::set<std::string>* large_columns);

} // namespace tallymesh::tally::sync::debezium
