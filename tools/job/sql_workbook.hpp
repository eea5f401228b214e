// Writes the result of a query as an XLSX workbook or a CSV file. It has no formulas, and
// rounds nothing. Main thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "tools/common/mesh.hpp"
#include "tools/sql/query.hpp"

namespace tallymesh::tally::job {

/// `layout`: the member `export` of the request; see README.md. `table`: null unless the result
/// is rows of it, which must be read back exactly. Temporary files go to the working directory.
/// Errors: storage; beyond_excel, if a sheet has no room for the rows or for a text.
result<void> write_result_workbook(const sql::query_result& answer, const json::value& layout,
                                   const contracts::table* table, bool is_chinese,
                                   const char* file);
/// The same columns, titles and labels, without warnings and facts.
result<void> write_result_csv(const sql::query_result& answer, const json::value& layout,
                              const contracts::table* table, const char* file);

} // namespace tallymesh::tally::job
