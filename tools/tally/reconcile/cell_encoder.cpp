#include "tools/tally/reconcile/cell_encoder.hpp"

#include <algorithm>

namespace tallymesh::tally {

cell_encoder::cell_encoder(const contracts::table& of, const row_reader& from)
    : of_(of), is_mapped_(!from.has_blank_cells()), rules_(from.rules()),
      converted_(rules_.size()) {
  std::ranges::sort(rules_, {}, [](const bound_rule& x) { return x.rule.field; });
  for (const auto& each : rules_) {
    const auto& field = *of.find_field(each.rule.field);
    part_.fields.push_back(field);
    given_.push_back({field.name, {}});
  }
}

bool cell_encoder::read(std::size_t field, const text::text_row& row) {
  const auto& declared = part_.fields[field];
  const auto& rule = rules_[field].rule;
  auto& out = given_[field].what;
  auto& held = converted_[field];
  auto cell =
      rule.column.empty() ? std::string_view(rule.constant) : row.cells[rules_[field].column];
  if (cell.empty()) {
    out = {};
    return !rule.column.empty() && rule.blank_is_missing;
  }
  if (is_mapped_) {
    auto mapped = configs::read_value(rule, cell);
    if (!mapped || mapped->empty() || cell.find_first_not_of(" \t\r\n\u3000") == cell.npos)
      return false;
    cell = held.data.emplace<std::string>(std::move(*mapped));
  } else if (configs::is_rounded_number(cell)) {
    return false;
  }
  out = cell;
  if (declared.kind == contracts::field_kind::text) return true;
  auto typed = contracts::value_from_text(declared, cell);
  if (!typed) return false;
  out = held = std::move(*typed);
  return true;
}

std::optional<cell_encoder::encoded> cell_encoder::operator()(const text::text_row& row) {
  if (!row.problem.empty()) return std::nullopt;
  for (std::size_t i = 0; i < rules_.size(); ++i)
    if (!read(i, row)) return std::nullopt;
  auto key = contracts::key_of(of_, contracts::given_row(given_));
  contracts::row_merge made(part_);
  if (!key || !made.apply(given_, std::nullopt)) return std::nullopt;
  return encoded{std::move(*key), made.take()};
}

} // namespace tallymesh::tally
