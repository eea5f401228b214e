#include "tools/job/compare/totals.hpp"

#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/reconcile/tolerance.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::tally::job {

namespace {

enum class selected { no, yes, unknown };

/// An integer is summed only if it is money, because others can be years or identifiers.
bool is_summed(const contracts::field& field) {
  if (field.kind != contracts::field_kind::int64) return field.is_exact_number();
  return !field.currency.empty() || !field.currency_in.empty();
}

/// The totals of one field.
struct currency_totals {
  /// If a field has more currencies, its column of currencies probably holds something else,
  /// and the field gets no totals.
  static constexpr std::size_t max_currencies = 200;

  const contracts::field* field = nullptr;
  std::map<std::string, field_total> by_currency{};
  std::size_t unassigned = 0; ///< rows of the file whose currency is not known

  bool has_too_many() const { return by_currency.size() > max_currencies; }
  field_total& in(const std::string& currency) {
    // These totals will be dropped, so any entry will do, and the map stops growing.
    if (has_too_many()) return by_currency.begin()->second;
    const column_sum zero{{0, field->scale}};
    return by_currency.try_emplace(currency, field_total{field->name, currency, zero, zero})
        .first->second;
  }
};

/// The currency of a row of the file, or nothing if it is not known. If the file has no column
/// for it and all rows on the chain have the same currency, we assume that one.
std::optional<std::string> currency_in_file(const compared_file& compared,
                                            const currency_totals& totals,
                                            const json::value& cells) {
  const auto& currency_field = totals.field->currency_in;
  if (currency_field.empty()) return totals.field->currency;
  if (member(cells, currency_field) != nullptr) return text_at(cells, currency_field);
  if (totals.by_currency.size() == 1
      && std::ranges::count(compared.outcome.not_in_file, currency_field) > 0)
    return totals.by_currency.begin()->first;
  return std::nullopt;
}

/// `row` lacks the fields whose cells cannot be read.
selected is_selected(const contracts::table& table, const value_map& where,
                     const json::value& row) {
  auto out = selected::yes;
  for (const auto& [name, expected] : where) {
    const auto* cell = member(row, name);
    if (cell != nullptr && cell->is_null()) return selected::no;
    const auto content =
        contracts::value_from_text(*table.find_field(name), text_at(row, name));
    if (cell == nullptr || !content)
      out = selected::unknown;
    else if (*content != expected)
      return selected::no;
  }
  return out;
}

result<void> add_file(const compared_file& compared, const value_map& where,
                      std::vector<currency_totals>& totals) {
  TALLYMESH_TRY(auto reader, row_reader::open(compared.request.source));
  progress bar("adding up the file", 0);
  for (std::uint64_t count = 0;; bar.update(++count)) {
    TALLYMESH_TRY(const auto row, reader.next());
    if (!row) return {};
    if (row->fault.code == unclear_footer
        || std::ranges::binary_search(compared.outcome.retired_lines, row->line))
      continue;
    TALLYMESH_TRY(const auto cells, parse_json(row->object));
    const auto selection = is_selected(compared.table.declared, where, cells);
    if (selection == selected::no) continue;
    const auto& table = compared.table.declared;
    const bool has_key = std::ranges::none_of(table.key, [&](auto number) {
      const auto* cell = member(cells, table.fields[number].name);
      return cell != nullptr && cell->is_null();
    });
    for (auto& total : totals) {
      // A blank cell is null, and adds nothing. A cell that cannot be read is absent.
      const auto* cell = member(cells, total.field->name);
      if (cell != nullptr && cell->is_null()) continue;
      const auto currency = currency_in_file(compared, total, cells);
      if (!currency)
        ++total.unassigned;
      else if (cell == nullptr || !has_key || selection == selected::unknown)
        ++total.in(*currency).yours.left_out;
      else
        total.in(*currency).yours.add(text_at(cells, total.field->name));
    }
  }
}

result<void> add_chain(const compared_file& compared, const value_map& where,
                       std::vector<currency_totals>& totals) {
  progress bar("adding up the table", 0);
  std::uint64_t count = 0;
  const auto add_page = [&](const table_page& page) -> result<void> {
    for (const auto& each : page.rows) {
      const auto row = contracts::stored_row(each.row);
      const auto holds = [&](const auto& condition) {
        const auto* content = find(row, condition.first);
        return content != nullptr && *content == condition.second;
      };
      if (!std::ranges::all_of(where, holds)) continue;
      // A hidden value is null and an encrypted one a marker; neither has the text of a number.
      for (auto& total : totals)
        if (const auto* content = find(row, total.field->name)) {
          const auto* currency = find(row, total.field->currency_in);
          total.in(currency ? currency->to_text() : total.field->currency)
              .chain.add(content->to_text());
        }
    }
    count += page.rows.size();
    bar.update(count);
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
  std::vector<currency_totals> totals;
  for (const auto* field : contracts::in_declared_order(table.fields))
    if (is_summed(*field) && std::ranges::count(table.key, field - table.fields.data()) == 0
        && std::ranges::count(compared.outcome.compared, field->name) > 0)
      totals.push_back({field});
  std::vector<field_total> listed;
  if (totals.empty()) return listed;
  value_map where; // the comparison has checked these fields
  for (const auto& [name, text] : compared.request.where) {
    TALLYMESH_TRY(auto expected_value,
                  contracts::value_from_text(*table.find_field(name), text));
    put(where, name, std::move(expected_value));
  }
  // The chain comes first, because `currency_in_file` looks at the currencies found there.
  TALLYMESH_CHECK(add_chain(compared, where, totals));
  TALLYMESH_CHECK(add_file(compared, where, totals));
  for (auto& each : totals) {
    // A field without any value still gets a total of 0.
    if (each.by_currency.empty()) each.in(each.field->currency);
    if (each.has_too_many()) continue;
    for (auto& [currency, total] : each.by_currency) {
      // A row of unknown currency could belong to any of the totals, so none is complete.
      total.yours.left_out += each.unassigned;
      listed.push_back(std::move(total));
    }
  }
  return listed;
}

} // namespace tallymesh::tally::job
