// The job `preview`: what a file contains, and how its columns would be read.
#include "messages/base/ascii.hpp"
#include "tools/job/compare/faults.hpp"
#include "tools/job/compare/handlers.hpp"
#include "tools/tables/source/archive.hpp"
#include "tools/tables/source/exports.hpp"
#include "tools/tables/source/mapping_guess.hpp"
#include "tools/tables/source/xlsx/book.hpp"

#include <algorithm>

namespace tallymesh::tally::job {

namespace {

using contracts::field_kind;

constexpr std::size_t shown_rows = 5, sampled_rows = 1000, max_shown_bytes = 200;
/// A choice can appear late in a sorted file.
constexpr std::size_t scanned_rows = 200'000, max_texts = contracts::max_choices;

struct column_sample {
  sampled_column cells;        ///< of the first rows, without blank ones
  std::set<std::string> texts; ///< the first different ones in all scanned rows
};

std::string shortened(std::string_view text) {
  return valid_utf8(text.substr(0, max_shown_bytes))
         + (text.size() > max_shown_bytes ? "…" : "");
}

/// Empty unless the file is a workbook. The visible sheets come first.
json::array sheet_names() {
  json::array names;
  const auto plain = plain_file_of(uploaded_file);
  if (!plain) return names;
  if (const auto parts = xlsx::package::open(plain->path))
    if (const auto book = xlsx::book::read(*parts))
      for (const bool hidden : {false, true})
        for (const auto& each : book->sheets())
          if (!each.part.empty() && each.is_hidden == hidden) names.emplace_back(each.name);
  return names;
}

/// The sheet that has the rows of this table, as `tally store` would choose it. Empty if there
/// is none.
std::string sheet_for(row_source source, const contracts::table& declared) {
  source.set_target(declared);
  const auto reader = row_reader::open(source);
  return reader ? reader->sheet_name() : "";
}

/// Adds the form of the file and its first rows to `out`.
result<std::vector<column_sample>> read_sample(const row_source& source, std::size_t max_rows,
                                               json::object& out) {
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  if (!reader.has_columns())
    return error{errc::unsupported, "expected a table, not JSON", "not_a_table"};
  std::vector<column_sample> columns;
  for (const auto& name : reader.columns())
    columns.push_back({{name, {}}, {}});
  json::array first;
  for (std::size_t count = 0; count < max_rows; ++count) {
    TALLYMESH_TRY(const bool more, reader.next_cells());
    if (!more) break;
    const auto& row = reader.cells();
    json::array cells;
    for (std::size_t i = 0; i < std::min(row.cells.size(), columns.size()); ++i) {
      const auto text = row.cells[i];
      const bool is_unreadable = text::is_unreadable(row.type(i));
      if (count < shown_rows) cells.emplace_back(shortened(is_unreadable ? "#" : text));
      if (!row.problem.empty() || configs::is_blank(text)) continue;
      auto& [sample, texts] = columns[i];
      if (count < sampled_rows)
        sample.values.push_back({sample.name, std::string(text), row.type(i)});
      if (!is_unreadable && texts.size() < max_texts && text.size() <= max_shown_bytes)
        texts.insert(unmarked_text(text).value_or(std::string(text)));
    }
    if (count < shown_rows) first.push_back({{"line", row.line}, {"cells", std::move(cells)}});
  }
  if (const auto name = reader.sheet_name(); !name.empty()) out["sheet"] = name;
  out["encoding"] = reader.encoding();
  out["columns"] = json::array(reader.columns().begin(), reader.columns().end());
  out["rows"] = std::move(first);
  return columns;
}

/// Without cells that fit no field, so that one of them does not spoil the guess.
sampled_column readable(sampled_column column) {
  std::erase_if(column.values, [](const named_cell& cell) {
    return text::is_unreadable(cell.type) || configs::is_rounded_number(cell.text);
  });
  return column;
}

configs::translation guess_flags(const std::set<std::string>& texts) {
  constexpr std::pair<std::string_view, std::string_view> words[] = {
      {"true", "false"}, {"是", "否"}, {"yes", "no"}, {"y", "n"}, {"1", "0"}};
  configs::translation out;
  for (const auto& text : texts) {
    auto lower = text;
    std::ranges::transform(lower, lower.begin(), [](char c) { return to_lower(c); });
    for (const auto& [yes, no] : words) {
      if (lower == yes || lower == no) out.emplace(text, lower == yes ? "true" : "false");
      // The file may have only one word of the pair, but a file of corrections can need both.
      if (text == yes) out.emplace(no, "false");
      if (text == no) out.emplace(yes, "true");
    }
  }
  return out;
}

configs::translation guess_choices(const contracts::table& table, const contracts::field& field,
                                   const std::set<std::string>& texts) {
  if (field.kind == field_kind::boolean) return guess_flags(texts);
  configs::translation out;
  for (const auto& text : texts)
    if (const auto guessed = rule_by_labels(table, field, {"", {{"", text}}}))
      out.insert(guessed->rule.values->begin(), guessed->rule.values->end());
  return out;
}

/// Keeps what the rule says, and adds each other text of the column, perhaps without a meaning.
json::array values_for(const json::value& rule, const contracts::table& table,
                       const contracts::field& field, const std::set<std::string>& texts) {
  configs::translation values;
  for (const auto& each : list_at(rule, "values"))
    values.emplace(text_at(each, "text"), text_at(each, "value"));
  // `merge` and `emplace` keep existing entries, so the rule goes before the guess.
  values.merge(guess_choices(table, field, texts));
  for (const auto& text : texts)
    values.emplace(text, "");
  json::array out;
  for (const auto& [text, meaning] : values)
    if (texts.contains(text) || !meaning.empty())
      out.push_back({{"text", text}, {"value", meaning}, {"in_file", texts.contains(text)}});
  return out;
}

/// Adds the notations that the rule does not have yet. An empty one is open: a person must
/// choose it.
void complete(json::value& rule, const contracts::table& table, const contracts::field& field,
              const column_sample& column) {
  const auto guessed = rule_for(field, readable(column.cells)).value_or(guessed_rule{});
  auto& members = rule.get_object();
  if (field.is_exact_number()) {
    // We choose the decimal point only if there is no doubt, and never the comma. A cell 13.005
    // among amounts with two decimals fits only with a decimal comma, as 13005, but it is more
    // likely a mistake. A cell 1.250 can fit both ways.
    members.emplace("decimal", guessed.rule.decimal_comma || !guessed.doubt.empty() ? "" : ".");
  } else if (field.is_date_or_time()) {
    // In the order of `configs::day_order`.
    constexpr const char* orders[] = {"ymd", "dmy", "mdy"};
    members.emplace("order", guessed.is_order_open
                                 ? ""
                                 : orders[static_cast<std::size_t>(guessed.rule.order)]);
    const auto named_zone = split_heading(column.cells.name).zone;
    if (field.kind == field_kind::datetime)
      members.emplace("zone", named_zone.empty() ? zone() : named_zone);
  } else if (field.kind == field_kind::one_of || field.kind == field_kind::boolean) {
    auto values = values_for(rule, table, field, column.texts);
    members["values"] = std::move(values);
  }
}

/// What the rule makes of the first cell, and of those in the sample that it cannot read.
json::object try_rule(const configs::field_rule& rule, const contracts::field& field,
                      const sampled_column& column) {
  json::object out;
  std::size_t unfit = 0;
  for (const auto& cell : column.values) {
    if (const auto read = read_as_field(rule, field, cell)) {
      if (out.contains("value")) continue;
      out["text"] = shortened(cell.text);
      out["value"] = read->as<bool>() ? json::value(*read->as<bool>())
                                      : json::value(shortened(read->to_text()));
    } else {
      ++unfit;
      if (unfit > 1) continue; // only the first one is shown
      // We read the cell again without the limits of the field, to tell a cell that cannot be
      // read from a value that does not fit.
      const auto text = read_cell({rule, 0}, field.kind, {0, {cell.text}, {}, {cell.type}});
      const bool is_unreadable = text::is_unreadable(cell.type);
      out["unfit_text"] = is_unreadable ? "#" : shortened(cell.text);
      out["unfit_code"] = text ? "does_not_fit" : row_code(text.error().reason);
    }
  }
  out["unfit"] = unfit;
  return out;
}

json::array guess_columns(const chosen_table& table,
                          const std::vector<column_sample>& columns) {
  std::vector<sampled_column> samples;
  for (const auto& each : columns)
    if (!text::is_remark(each.cells.name)) samples.push_back(readable(each.cells));
  client::connection client(table.node.target);
  const auto guess = guess_rules(table.declared, std::move(samples),
                                 read_known(client, table.declared.full_name));
  json::array rules;
  for (const auto& [guessed, remark] : guess.rules)
    rules.push_back({{"field", guessed.rule.field},
                     {"column", guessed.rule.column},
                     {"guessed", remark == guessed_remark}});
  return rules;
}

/// Leaves out rules for fields and columns that do not exist.
json::array rules_for(const json::value& request, const chosen_table& table,
                      const std::vector<column_sample>& columns) {
  auto requested_rules =
      member(request, "rules") ? list_at(request, "rules") : guess_columns(table, columns);
  json::array rules;
  std::set<std::string> used;
  for (auto& rule : requested_rules) {
    const auto* field = table.declared.find_field(text_at(rule, "field"));
    const auto column = std::ranges::find_if(
        columns, [&](const auto& x) { return x.cells.name == text_at(rule, "column"); });
    if (field == nullptr || column == columns.end() || !used.insert(field->name).second)
      continue;
    complete(rule, table.declared, *field, *column);
    const auto typed = rule_of(rule, *field);
    rule.get_object()["sample"] =
        typed ? try_rule(*typed, *field, column->cells) : json::object();
    rules.push_back(std::move(rule));
  }
  return rules;
}

} // namespace

result<json::value> preview(const input& task) {
  json::object out{{"sheets", sheet_names()}};
  std::optional<chosen_table> table;
  if (member(task.request, "table") != nullptr) {
    TALLYMESH_TRY(table, table_of(task));
  }
  auto source = source_of(task.request);
  if (table && source.sheet.empty() && out["sheets"].as_array().size() > 1)
    source.sheet = sheet_for(source, table->declared);
  const auto columns = read_sample(source, table ? scanned_rows : shown_rows, out);
  if (!columns) { // another sheet may help, so the browser still needs their names
    const auto failure = with_code(columns.error());
    out["fault"] = {{"code", failure.name()}, {"detail", valid_utf8(failure.context)}};
  } else if (table) {
    out["rules"] = rules_for(task.request, *table, *columns);
  }
  return json::value(std::move(out));
}

} // namespace tallymesh::tally::job
