// The codes by which the console and the report word a fault in the reader's language. The
// readers of files set them. Pure functions; any thread.
#pragma once

#include "tools/job/compare/request.hpp"

namespace tallymesh::tally::job {

/// An error of the file that has no `reason` gets a general one.
error with_code(error failure);

/// The code of a reader, such as "not_a_number"; "unreadable" for an empty one.
std::string_view row_code(const std::string& code);
/// Empty if the fault is about the whole row.
std::string column_at_fault(const json::value& request, const row_difference& row);

/// The code of a difference, whatever its fields: its kind, "lost_zeros", or for an unreadable
/// row the code of the reader.
std::string_view code_of(const row_difference& row);

} // namespace tallymesh::tally::job
