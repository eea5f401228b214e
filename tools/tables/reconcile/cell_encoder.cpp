#include "tools/tables/reconcile/cell_encoder.hpp"

#include <algorithm>

namespace tallymesh::tally {

cell_encoder::cell_encoder(const contracts::table& table, const row_reader& reader)
    : table_(table), is_mapped_(!reader.has_blank_cells()), rules_(reader.rules()),
      converted_(rules_.size()) {
  // The fields of a table and those of a given row must both be sorted by name.
  std::ranges::sort(rules_, {}, [](const bound_rule& x) { return x.rule.field; });
  for (const auto& each : rules_) {
    const auto& field = *table.find_field(each.rule.field);
    part_.fields.emplace_back(field).is_encrypted = false; // gateways compare clear values
    given_.push_back({field.name, {}});
  }
}

/// Sets `given_[field]` from its cell. False if the row must go by way of JSON.
bool cell_encoder::read(std::size_t field, const text::text_row& row) {
  const auto& declared = part_.fields[field];
  const auto column = rules_[field].column;
  auto& out = given_[field].content;
  auto& buffer = converted_[field];
  std::string_view cell;
  out = {};
  // Without a mapping, the field decides whether an empty cell is missing or an empty text.
  if (!is_mapped_ && configs::is_blank(row.cells[column]))
    return row.cells[column].empty() && declared.takes_blank_as_null();
  if (!is_mapped_ && row.type(column) == text::cell_type::untyped) { // needs no copy
    cell = row.cells[column];
    // `read_cell` refuses a rounded number and #UNREADABLE, and removes #TEXT: and the
    // apostrophe before a formula. Cells that could be any of these are left to it.
    if (configs::is_rounded_number(cell) || cell[0] == '#' || cell[0] == '\'') return false;
  } else {
    auto read = read_cell(rules_[field], declared.kind, row);
    if (read && !*read) return true;
    if (!read || (*read)->empty()) return false;
    cell = buffer.data.emplace<std::string>(std::move(**read));
  }
  out = cell;
  if (declared.kind == contracts::field_kind::text) return true;
  auto typed = contracts::value_from_text(declared, cell);
  if (!typed) return false;
  buffer = std::move(*typed);
  out = buffer;
  return true;
}

std::optional<cell_encoder::encoded> cell_encoder::operator()(const text::text_row& row) {
  if (!row.problem.empty()) return std::nullopt;
  for (std::size_t i = 0; i < rules_.size(); ++i)
    if (!read(i, row)) return std::nullopt;
  auto key = contracts::key_of(table_, contracts::given_row(given_));
  contracts::row_merge merge(part_);
  if (!key || !merge.apply(given_, std::nullopt)) return std::nullopt;
  return encoded{std::move(*key), merge.take()};
}

} // namespace tallymesh::tally
