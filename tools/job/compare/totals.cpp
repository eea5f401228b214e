#include "tools/job/compare/totals.hpp"

#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/reconcile/tolerance.hpp"

#include <algorithm>
#include <boost/algorithm/string/predicate.hpp>

namespace tallymesh::tally::job {

namespace {

enum class selected { no, yes, unknown };

/// The values of the fields with "currency" in their names.
class currencies {
public:
  void add(std::string_view field, std::string_view text) {
    if (text.empty() || !boost::icontains(field, "currency")) return;
    are_mixed_ |= first_.emplace(field, text).first->second != text;
  }
  bool are_mixed() const { return are_mixed_; }

private:
  std::map<std::string, std::string> first_;
  bool are_mixed_ = false;
};

/// `row` lacks the fields whose cells cannot be read.
selected is_selected(const contracts::table& table, const value_map& where,
                     const json::value& row) {
  auto out = selected::yes;
  for (const auto& [name, expected] : where) {
    const auto* cell = member(row, name);
    if (cell != nullptr && cell->is_null()) return selected::no;
    const auto held = contracts::value_from_text(*table.find_field(name), text_at(row, name));
    if (cell == nullptr || !held)
      out = selected::unknown;
    else if (*held != expected)
      return selected::no;
  }
  return out;
}

result<void> add_file(const compared_file& compared, const value_map& where,
                      std::vector<field_total>& totals, currencies& seen) {
  TALLYMESH_TRY(auto reader, row_reader::open(compared.request.source));
  progress bar("adding up the file", 0);
  for (std::uint64_t count = 0;; bar.update(++count)) {
    TALLYMESH_TRY(const auto row, reader.next());
    if (!row) return {};
    TALLYMESH_TRY(const auto cells, parse_json(row->object));
    const auto selection = is_selected(compared.table.declared, where, cells);
    if (selection == selected::no) continue;
    const auto& table = compared.table.declared;
    for (const auto& field : table.fields)
      seen.add(field.name, text_at(cells, field.name));
    const bool has_key = std::ranges::none_of(table.key, [&](auto number) {
      const auto* cell = member(cells, table.fields[number].name);
      return cell != nullptr && cell->is_null();
    });
    for (auto& total : totals)
      if (const auto* cell = member(cells, total.field);
          cell == nullptr || !has_key || selection == selected::unknown)
        ++total.yours.left_out;
      else if (!cell->is_null())
        total.yours.add(text_at(cells, total.field));
  }
}

result<void> add_chain(const compared_file& compared, const value_map& where,
                       std::vector<field_total>& totals, currencies& seen) {
  progress bar("adding up the table", 0);
  std::uint64_t count = 0;
  const auto add_page = [&](const table_page& page) -> result<void> {
    for (const auto& each : page.rows) {
      const auto row = contracts::stored_row(each.row);
      const auto holds = [&](const auto& condition) {
        const auto* held = find(row, condition.first);
        return held != nullptr && *held == condition.second;
      };
      if (!std::ranges::all_of(where, holds)) continue;
      for (const auto& [name, held] : row)
        if (const auto* text = held.as<std::string>()) seen.add(name, *text);
      // A hidden value is null and an encrypted one a marker; neither has the text of a number.
      for (auto& total : totals)
        if (const auto* held = find(row, total.field)) total.chain.add(held->to_text());
    }
    bar.update(count += page.rows.size());
    return {};
  };
  client::connection client(compared.table.node.target);
  TALLYMESH_CHECK(
      read_snapshot(client, compared.outcome.table, compared.outcome.height, add_page));
  return {};
}

} // namespace

void column_sum::add(std::string_view text) {
  const auto amount = is_decimal_text(text) ? sql::number::from_text(text) : std::nullopt;
  if (const auto next = amount ? sql::add(sum, *amount) : std::nullopt)
    sum = *next;
  else
    ++left_out;
}

std::optional<sql::number> field_total::difference() const {
  if (yours.left_out + chain.left_out > 0) return std::nullopt;
  return sql::subtract(yours.sum, chain.sum);
}

result<std::vector<field_total>> totals_of(const compared_file& compared) {
  const auto& table = compared.table.declared;
  std::vector<field_total> totals;
  for (const auto* field : contracts::in_declared_order(table.fields))
    if (field->is_exact_number() && field->kind != contracts::field_kind::int64
        && std::ranges::count(table.key, field - table.fields.data()) == 0
        && std::ranges::count(compared.outcome.compared, field->name) > 0)
      totals.push_back({field->name, {{0, field->scale}}, {{0, field->scale}}});
  if (totals.empty()) return totals;
  value_map where; // the comparison has checked these fields
  for (const auto& [name, text] : compared.request.where) {
    TALLYMESH_TRY(auto wanted, contracts::value_from_text(*table.find_field(name), text));
    put(where, name, std::move(wanted));
  }
  currencies seen;
  TALLYMESH_CHECK(add_file(compared, where, totals, seen));
  TALLYMESH_CHECK(add_chain(compared, where, totals, seen));
  if (seen.are_mixed()) totals.clear();
  return totals;
}

} // namespace tallymesh::tally::job
