// The jobs behind "Compare a file" in the console. ../README.md describes their requests and
// results. Main thread.
#pragma once

#include "tools/job/job.hpp"

namespace tallymesh::tally::job {

/// The columns and first rows of the file, and how they would be read.
result<json::value> preview(const input& task);
/// The differences between file and table, or a report or corrections to download.
result<json::value> compare(const input& task);
/// Opens discrepancies for the differences.
result<json::value> ask(const input& task);
/// Lists what storing the file's values would change, or stores them.
result<json::value> store(const input& task);

} // namespace tallymesh::tally::job
