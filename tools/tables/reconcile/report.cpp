#include "tools/tables/reconcile/report.hpp"
#include "tools/common/cli.hpp"
#include "tools/tables/source/column_form.hpp"

#include <algorithm>
#include <map>
#include <ostream>

namespace tallymesh::tally {

namespace {

using kind = row_difference::kind;

std::string change_text(const chain_change& change) {
  return time_text(change.time_ms) + " by " + change.author;
}

} // namespace

std::string story_of(const row_difference& difference) {
  if (difference.outdated_since)
    return "right until " + time_text(difference.outdated_since->time_ms) + ", then "
           + (difference.outdated_since->action == "delete" ? "deleted" : "changed") + " by "
           + difference.outdated_since->author;
  if (!difference.problem.empty()) return difference.problem;
  if (difference.may_be_hidden) return "not among the rows that you may read";
  if (difference.type == kind::repeated) return "an earlier line has the same key";
  if (!difference.last)
    return difference.type == kind::only_yours && difference.is_explained
               ? "was never on the chain"
               : "";
  return difference.last->action + " " + change_text(*difference.last);
}

std::string_view title_of(kind type) {
  switch (type) {
  case kind::only_yours:
    return "only in yours";
  case kind::only_chain:
    return "only on the chain";
  case kind::different:
    return "different";
  case kind::repeated:
    return "key twice in yours";
  case kind::unreadable:
    return "cannot be read";
  }
  return "";
}

std::string cause_text(const row_difference& difference) {
  std::string cause_text;
  for (const auto& field : difference.fields)
    cause_text += (cause_text.empty() ? "" : "; ") + field.field + ": "
                  + std::string(to_string(field.why));
  if (!cause_text.empty()) return cause_text;
  // Only `name_lost_zeros` gives such a row a `problem`.
  const bool lost_zeros = difference.type == kind::only_yours && !difference.problem.empty();
  return std::string(title_of(difference.type))
         + (lost_zeros ? ", probably without leading zeros" : "");
}

std::vector<std::pair<std::string, cause_group>> causes_of(const reconcile_result& outcome,
                                                           const row_text& name_of) {
  std::map<std::string, cause_group> all;
  for (const auto& each : outcome.differences) {
    auto& into = all[name_of(each)];
    ++into.rows;
    into.outdated += each.outdated_since.has_value();
  }
  std::vector<std::pair<std::string, cause_group>> sorted(all.begin(), all.end());
  std::stable_sort(sorted.begin(), sorted.end(),
                   [](const auto& a, const auto& b) { return a.second.rows > b.second.rows; });
  return sorted;
}

std::vector<std::string> not_compared(const reconcile_result& outcome) {
  std::vector<std::string> names;
  for (const auto& each : outcome.hidden)
    names.push_back(each + " (you may not read it)");
  for (const auto& [field, rows] : outcome.hidden_in_rows)
    names.push_back(field + " (you may not read it in " + grouped(rows)
                    + (rows == 1 ? " row)" : " rows)"));
  for (const auto& each : outcome.ignored)
    names.push_back(each + " (ignored)");
  if (const auto rows = outcome.retired_lines.size(); rows > 0)
    names.push_back(grouped(rows) + (rows == 1 ? " row" : " rows") + " (retired on the chain)");
  return names;
}

std::string equal_rows_text(std::uint64_t equal, std::uint64_t yours, std::uint64_t chain) {
  return grouped(equal) + (equal == 1 ? " row is" : " rows are") + " equal, of "
         + grouped(yours) + " in yours and " + grouped(chain) + " on the chain";
}

std::string verdict_of(const reconcile_result& outcome) {
  const auto count = outcome.differences.size();
  const auto verdict =
      count == 0 ? "equal" : grouped(count) + (count == 1 ? " difference" : " differences");
  const auto rest = not_compared(outcome);
  return rest.empty() ? verdict : verdict + "; not compared: " + joined(rest);
}

json::value json_of(const value& field_value) {
  if (const auto why = unreadable_cause(field_value); !why.empty()) {
    json::object marker;
    marker[contracts::encryption::unreadable_member] = std::string(why);
    return json::value(std::move(marker));
  }
  if (const auto* number = field_value.as<std::int64_t>()) return *number;
  if (const auto* flag = field_value.as<bool>()) return *flag;
  return field_value.is_null() ? json::value() : json::value(field_value.to_text());
}

namespace {

cell cell_of(const value& field_value) {
  return field_value.is_null() ? cell::missing() : cell(field_value.to_text());
}

std::string table_and_height(const reconcile_result& outcome) {
  return outcome.table + " at height " + std::to_string(outcome.height)
         + (outcome.time_ms == 0 ? "" : " (" + time_text(outcome.time_ms) + ")");
}

/// The column "chain" has the value on the chain, and "on the chain" has the text of
/// `story_of`.
const std::vector<column> row_columns{{"key"},   {"line", /*right=*/true}, {"field"}, {"yours"},
                                      {"chain"}, {"on the chain"}};

/// One line for each field that differs, with the columns above.
std::vector<std::vector<cell>> lines_of(const row_difference& difference) {
  const cell key = difference.key.empty() ? cell::missing() : difference.key;
  const cell number = difference.line == 0 ? cell::missing() : std::to_string(difference.line);
  std::vector<std::vector<cell>> lines;
  for (const auto& each : difference.fields)
    lines.push_back({key, number, each.field, cell_of(each.local(each.yours)),
                     cell_of(each.local(each.chain)), story_of(difference)});
  if (lines.empty())
    lines.push_back(
        {key, number, std::string(title_of(difference.type)), "", "", story_of(difference)});
  return lines;
}

json::value json_of(const std::optional<chain_change>& change) {
  if (!change) return nullptr;
  return {{"height", change->height},
          {"time_ms", change->time_ms},
          {"author", change->author},
          {"action", change->action},
          {"operation", change->operation}};
}

std::string escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '&')
      out += "&amp;";
    else if (c == '<')
      out += "&lt;";
    else if (c == '"')
      out += "&quot;";
    else
      out += c;
  }
  return out;
}

/// For each field, the number of values that are the chain's with whitespace around them.
std::map<std::string, std::size_t> settled_by_trimming(const reconcile_result& outcome) {
  field_rule trimmed;
  trimmed.as = reading_as::text;
  trimmed.trim = true;
  std::map<std::string, std::size_t> counts;
  for (const auto& row : outcome.differences)
    for (const auto& field : row.fields)
      if (field.why == cause::whitespace
          && *read_value(trimmed, field.yours.to_text()) == field.chain.to_text())
        ++counts[field.field];
  return counts;
}

std::string html_row(const std::vector<cell>& cells, const char* tag = "td") {
  std::string out = "<tr>";
  for (const auto& each : cells)
    out += std::string("<") + tag + ">" + escaped(each.text) + "</" + tag + ">";
  return out + "</tr>\n";
}

} // namespace

void print_reconciliation(std::ostream& out, const reconcile_result& outcome,
                          std::size_t max_rows) {
  auto verdict_colour = colour::red;
  if (outcome.is_equal())
    verdict_colour = not_compared(outcome).empty() ? colour::green : colour::yellow;
  out << printable(outcome.source_name()) << " and " << printable(table_and_height(outcome))
      << ": " << painted(verdict_colour, printable(verdict_of(outcome))) << "\n"
      << equal_rows_text(outcome.equal, outcome.yours, outcome.chain) << '\n';
  if (!outcome.not_in_file.empty())
    out << "not compared, because the file lacks them: " << joined(outcome.not_in_file) << '\n';
  if (outcome.footers.count > 0) out << outcome.footers.summary() << '\n';
  if (outcome.is_equal()) return;
  std::vector<std::vector<cell>> causes, rows;
  for (const auto& [cause_text, group] : causes_of(outcome))
    causes.push_back({grouped(group.rows), grouped(group.outdated), cause_text});
  out << '\n';
  print_table(out, {{"rows", /*right=*/true}, {"outdated", /*right=*/true}, {"cause"}}, causes);
  for (const auto& [field, count] : settled_by_trimming(outcome))
    out << "`trim = true` for " << field << " in a mapping would settle " << grouped(count)
        << " of them\n";
  std::size_t shown = 0;
  for (const auto& each : outcome.differences) {
    if (shown == max_rows) break;
    ++shown;
    for (auto& line : lines_of(each))
      rows.push_back(std::move(line));
  }
  out << '\n';
  if (!rows.empty()) print_table(out, row_columns, rows);
  if (outcome.differences.size() > max_rows)
    out << "and " << grouped(outcome.differences.size() - max_rows)
        << " more; --report FILE writes all of them\n";
}

json::value summary_json(const reconcile_result& outcome) {
  json::array causes;
  for (const auto& [cause_text, group] : causes_of(outcome))
    causes.push_back(
        {{"cause", cause_text}, {"rows", group.rows}, {"outdated", group.outdated}});
  const auto names = [](const std::vector<std::string>& list) {
    return json::array(list.begin(), list.end());
  };
  return {{"table", outcome.table},
          {"file", outcome.file},
          {"sheet", outcome.sheet},
          {"footers", outcome.footers.to_json()},
          {"height", outcome.height},
          {"time_ms", outcome.time_ms},
          {"verdict", outcome.is_equal() ? "equal" : "different"},
          {"yours", outcome.yours},
          {"chain", outcome.chain},
          {"equal", outcome.equal},
          {"retired", outcome.retired_lines.size()},
          {"compared", names(outcome.compared)},
          {"not_in_file", names(outcome.not_in_file)},
          {"hidden", names(outcome.hidden)},
          {"hidden_in_rows",
           json::object(outcome.hidden_in_rows.begin(), outcome.hidden_in_rows.end())},
          {"ignored", names(outcome.ignored)},
          {"different", outcome.differences.size()},
          {"causes", std::move(causes)}};
}

json::value as_json(const reconcile_result& outcome) {
  json::array rows;
  for (const auto& difference : outcome.differences) {
    json::array fields;
    for (const auto& field : difference.fields)
      fields.push_back({{"field", field.field},
                        {"yours", json_of(field.yours)},
                        {"chain", json_of(field.chain)},
                        {"cause", to_string(field.why)}});
    rows.push_back({{"what", title_of(difference.type)},
                    {"key", difference.key},
                    {"line", difference.line},
                    {"fields", std::move(fields)},
                    {"problem", difference.problem},
                    {"last", json_of(difference.last)},
                    {"outdated_since", json_of(difference.outdated_since)}});
  }
  auto out = summary_json(outcome);
  out.get_object()["differences"] = std::move(rows);
  return out;
}

std::string as_csv(const reconcile_result& outcome) {
  std::vector<std::vector<cell>> rows;
  for (const auto& each : outcome.differences)
    for (auto& line : lines_of(each))
      rows.push_back(std::move(line));
  return csv_text(row_columns, rows);
}

std::string as_html(const reconcile_result& outcome) {
  std::string out =
      "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\n<title>"
      + escaped(outcome.table + ": " + verdict_of(outcome))
      + "</title>\n<style>body{font:15px/1.5 system-ui,sans-serif;margin:2em "
        "auto;max-width:70em;"
        "padding:0 1em}table{border-collapse:collapse;margin:1em 0}th,td{border:1px solid #ccc;"
        "padding:.3em .7em;text-align:left;vertical-align:top}th{background:#f3f3f3}"
        "@media(prefers-color-scheme:dark){body{background:#181818;color:#ddd}th{background:"
        "#2a2a2a}th,td{border-color:#444}}</style>\n<h1>"
      + escaped(outcome.table + ": " + verdict_of(outcome)) + "</h1>\n<p>"
      + escaped(outcome.source_name()) + " and " + escaped(table_and_height(outcome)) + ". "
      + equal_rows_text(outcome.equal, outcome.yours, outcome.chain) + ".</p>\n";
  if (!outcome.not_in_file.empty())
    out += "<p>Not compared, because the file lacks them: "
           + escaped(joined(outcome.not_in_file)) + ".</p>\n";
  if (outcome.footers.count > 0) out += "<p>" + escaped(outcome.footers.summary()) + ".</p>\n";
  if (outcome.is_equal()) return out;
  out += "<h2>Causes</h2>\n<table>" + html_row({"rows", "outdated", "cause"}, "th");
  for (const auto& [cause_text, group] : causes_of(outcome))
    out += html_row({grouped(group.rows), grouped(group.outdated), cause_text});
  out += "</table>\n<h2>Rows</h2>\n<table>"
         + html_row({"key", "line", "field", "yours", "chain", "on the chain"}, "th");
  for (const auto& each : outcome.differences)
    for (const auto& line : lines_of(each))
      out += html_row(line);
  return out + "</table>\n</html>\n";
}

} // namespace tallymesh::tally
