#include "tools/tables/reconcile/lost_zeros.hpp"

#include "tools/common/operations.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::tally {

namespace {

/// The length that all values of the field have, or 0.
std::size_t digits_of(const std::vector<api::row_entry>& rows, std::string_view field) {
  std::size_t digits = 0;
  for (const auto& each : rows) {
    const auto text = text_at(each.row.json, field);
    if (!configs::is_digits(text) || (digits > 0 && text.size() != digits)) return 0;
    digits = text.size();
  }
  return digits;
}

} // namespace

lost_zeros::lost_zeros(client::connection& client, const std::string& table) : table_(table) {
  constexpr std::size_t min_rows = 10;
  if (table.empty()) return;
  const auto all = client.tables();
  const auto sample = client.row_page(table, {{"limit", 1000}});
  if (!all || !sample || sample->rows.size() < min_rows) return;
  for (const auto& each : *all)
    if (each.table == table)
      for (const auto& name : each.key)
        if (const auto digits = digits_of(sample->rows, name); digits > 1)
          codes_.push_back({name, digits});
}

void lost_zeros::observe(const row_reader& rows, const input_row& row) {
  // The columns are known only from the reader, which first comes with this call.
  if (!is_bound_) {
    is_bound_ = true;
    for (const auto& each : rows.rules())
      for (auto& key_code : codes_)
        if (each.rule.field == key_code.field && !each.rule.column.empty() && !each.rule.values)
          key_code.column = each.column;
  }
  for (const auto& key_code : codes_) {
    // `column` is still SIZE_MAX if the field is not read directly from a column.
    if (key_code.column >= rows.cells().cells.size()) continue;
    const auto text = rows.cells().cells[key_code.column];
    if (text.size() >= key_code.digits || !configs::is_digits(text)) continue;
    ++found_;
    if (found_ > 1) continue; // only the first one is the example
    first_line_ = row.line;
    example_ = key_code.field + " is " + std::string(text) + ", and all codes of " + table_
               + " have " + std::to_string(key_code.digits) + " digits";
  }
}

std::string lost_zeros::warning() const {
  if (found_ == 0) return {};
  return grouped(found_) + " codes seem to have lost leading zeros, as in line "
         + std::to_string(first_line_) + ": " + example_;
}

void name_lost_zeros(reconcile_result& outcome) {
  using kind = row_difference::kind;
  std::map<std::string_view, const std::string*> on_chain;
  for (const auto& each : outcome.differences)
    if (each.type == kind::only_chain && configs::is_digits(each.key))
      on_chain.emplace(without_leading_zeros(each.key), &each.key);
  for (auto& each : outcome.differences) {
    if (each.type != kind::only_yours || !configs::is_digits(each.key)) continue;
    const auto found = on_chain.find(without_leading_zeros(each.key));
    if (found != on_chain.end() && found->second->size() > each.key.size())
      each.problem = "lost leading zeros? The chain has " + *found->second;
  }
}

} // namespace tallymesh::tally
