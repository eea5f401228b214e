// Shows the result of `tally reconcile`: on the terminal, as JSON, CSV or HTML. Pure functions;
// any thread.
#pragma once

#include "tools/tables/reconcile/reconciliation.hpp"

namespace tallymesh::tally {

/// "right until 2026-12-22 14:02:11, then changed by clerk@coop"
std::string story_of(const row_difference& difference);
/// "different", "only on the chain"
std::string_view title_of(row_difference::kind type);

/// "name: only the letter case differs"
std::string cause_text(const row_difference& difference);
/// The columns of the file that were not compared in all rows, each with the reason.
std::vector<std::string> not_compared(const reconcile_result& outcome);
/// "equal", "3 differences; not compared: price"
std::string verdict_of(const reconcile_result& outcome);
/// "3 rows are equal, of 4 in yours and 4 on the chain"
std::string equal_rows_text(std::uint64_t equal, std::uint64_t yours, std::uint64_t chain);

using row_text = std::function<std::string(const row_difference&)>;

struct cause_group {
  std::size_t rows = 0, outdated = 0;
};
/// Such as "name: only the letter case differs", with the number of rows; the most frequent
/// first.
std::vector<std::pair<std::string, cause_group>>
causes_of(const reconcile_result& outcome, const row_text& name_of = cause_text);

/// Causes first, then the first `max_rows` rows.
void print_reconciliation(std::ostream& out, const reconcile_result& outcome,
                          std::size_t max_rows);

/// Numbers and flags as such, all else as text.
json::value json_of(const value& field_value);
json::value as_json(const reconcile_result& outcome);
/// Without the rows.
json::value summary_json(const reconcile_result& outcome);
/// One line for each field that differs. Begins with a byte order mark, so that spreadsheets
/// read Chinese text.
std::string as_csv(const reconcile_result& outcome);
/// One page without scripts or other files.
std::string as_html(const reconcile_result& outcome);

} // namespace tallymesh::tally
