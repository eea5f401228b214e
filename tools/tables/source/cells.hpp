// What a cell means for a field: the rule of the mapping for what people wrote, and the type of
// the cell for what a workbook or a database knows. Pure functions; any thread.
#pragma once

#include "configs/mapping/mapping.hpp"
#include "contracts/model/contract.hpp"

namespace tallymesh::tally {

/// Stands for an unreadable cell in the files that tally writes. It is refused when it is read,
/// whereas an empty cell would remove the value.
constexpr std::string_view unreadable_mark = "#UNREADABLE";

/// The value as nodes take it in a JSON string; nothing if it is missing. `target`: the kind of
/// the field, if it is known. Errors: malformed, with the reason.
result<std::optional<std::string>> read_cell(const configs::bound_rule& bound,
                                             std::optional<contracts::field_kind> target,
                                             const text::text_row& row);

/// Makes the rule drop the residues that a spreadsheet leaves beyond the decimals of the field.
void drop_residues(configs::field_rule& rule, const contracts::field& target);

/// The cells for a CSV file from which the same rules read the same values.
std::vector<std::string> untyped_cells(const std::vector<configs::bound_rule>& rules,
                                       const text::text_row& row);

} // namespace tallymesh::tally
