#include "tools/tables/source/exports.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "messages/base/unicode.hpp"
#include "tools/cli/output.hpp"
#include "tools/tables/source/cells.hpp"

#include <algorithm>
#include <cstdio>
#include <map>

namespace tallymesh::tally {

namespace {

/// `prefix`: of the names in `labels`.
configs::translation names_by_label(const contracts::label_map& labels,
                                    const std::string& prefix,
                                    const std::vector<std::string>& names) {
  configs::translation out;
  std::map<std::string, std::set<std::string>> meanings;
  for (const auto& name : names) {
    meanings[plain_name(name)].insert(name);
    const auto found = labels.find(prefix + name);
    if (found == labels.end()) continue;
    for (const auto& [language, label] : found->second) {
      meanings[plain_name(label)].insert(name);
      out.emplace(label, name);
    }
  }
  // People write labels with other case and spacing, so two are the same if their plain names
  // are.
  std::erase_if(out,
                [&](const auto& each) { return meanings[plain_name(each.first)].size() > 1; });
  return out;
}

std::vector<std::size_t> key_columns_among(const std::vector<std::string>& names,
                                           const contracts::table& table) {
  std::vector<std::size_t> out;
  for (const auto number : table.key)
    if (const auto name = std::ranges::find(names, table.fields[number].name);
        name != names.end())
      out.push_back(static_cast<std::size_t>(name - names.begin()));
  return out;
}

} // namespace

std::optional<std::string> unmarked_text(std::string_view content) {
  if (content.starts_with('\'')) {
    const auto rest = content.substr(1);
    // An export puts an apostrophe only before a text that a spreadsheet would run as a
    // formula. The two cells differ exactly for such a text. Any other apostrophe belongs to
    // the value.
    if (cli::spreadsheet_cell(rest) == cli::csv_cell(cli::printable_lines(rest)))
      return std::nullopt;
    return std::string(rest);
  }
  if (!content.starts_with(text_mark)) return std::nullopt;
  std::string out;
  for (auto at = text_mark.size(); at < content.size(); ++at) {
    const auto byte = content[at] == '%' ? from_hex(content.substr(at + 1, 2)) : std::nullopt;
    const bool is_escape = byte && byte->size() == 1;
    out += is_escape ? static_cast<char>(byte->front()) : content[at];
    at += is_escape ? 2 : 0;
  }
  return is_utf8(out) ? std::optional(std::move(out)) : std::nullopt;
}

/// We do not know with which mapping the export will be read. So the footer_finder gets no
/// rules, and no column counts as used. It then takes at least as many rows for totals as any
/// reader does.
export_marker::export_marker(const contracts::table& table,
                             const std::vector<std::string>& names, bool is_for_people)
    : table_(table), is_for_people_(is_for_people),
      footers_(names, {}, key_columns_among(names, table)) {
  using contracts::field_kind;
  for (const auto& name : names) {
    // The fields of an earlier version are not sorted.
    const auto found = std::ranges::find(table.fields, name, &contracts::field::name);
    const auto* field = found == table.fields.end() ? nullptr : &*found;
    const bool has_texts =
        field != nullptr
        && (field->kind == field_kind::text || field->kind == field_kind::one_of
            || field->kind == field_kind::bytes || field->kind == field_kind::json);
    fields_.push_back(has_texts ? field : nullptr);
  }
}

/// Whether a reader would refuse this text without the mark, or read another value from it.
bool export_marker::is_misread(const contracts::field& field,
                               const std::string& content) const {
  if (content.empty())
    return field.takes_blank_as_null() || field.kind != contracts::field_kind::text
           || std::ranges::count(table_.key, &field - table_.fields.data()) > 0;
  return configs::is_blank(content) || configs::is_rounded_number(content)
         || content == unreadable_mark || unmarked_text(content)
         || (is_for_people_ ? find_unsafe(content) : content.find('\0')) != content.npos;
}

static std::string with_text_mark(std::string_view content) {
  std::string out(text_mark);
  while (!content.empty()) {
    const auto [code, size] = first_code_point(content);
    const auto character = content.substr(0, std::max<std::size_t>(size, 1));
    content.remove_prefix(character.size());
    if (code != '%' && !is_unsafe(code)) {
      out += character;
      continue;
    }
    for (const unsigned char byte : character) {
      char escape[4];
      std::snprintf(escape, sizeof escape, "%%%02x", byte);
      out += escape;
    }
  }
  return out;
}

/// A reader must get each record back, also one that looks like a total or a footer. So the
/// export goes through a footer_finder of its own. Where that would not see a record, a cell
/// gets the mark, which hides its word and tells the reader that the row is a record.
void export_marker::mark(std::vector<std::optional<std::string>>& cells, bool is_last) {
  text::text_row row;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    if (cells[i] && fields_[i] && is_misread(*fields_[i], *cells[i]))
      cells[i] = with_text_mark(*cells[i]);
    row.cells.push_back(cells[i] ? std::string_view(*cells[i]) : "");
  }
  const auto mark_cell = [&](std::size_t at) {
    if (at < cells.size() && !row.cells[at].starts_with(text_mark))
      row.cells[at] = cells[at].emplace(with_text_mark(row.cells[at]));
  };
  // Once a label is marked, another cell can become the label. So this repeats, at most once
  // for each cell.
  for (std::size_t i = 0; i < cells.size() && !footers_.is_record(row); ++i)
    mark_cell(footer_finder::label_cell(row));
  // A reader refuses a row with the sums of those above if it is among the last rows and no
  // record follows it. A row with a mark counts as a record, so it is enough to mark the last.
  if (footers_.has_totals(row)) footer_rows_left_ = footer_finder::max_undeclared_rows;
  if (is_last && footer_rows_left_ > 0) {
    std::size_t at = 0; // a text, if there is one, so that a spreadsheet can still add numbers
    while (at < cells.size() && !(cells[at] && fields_[at]))
      ++at;
    mark_cell(at < cells.size() ? at : footer_finder::label_cell(row));
  }
  if (footer_rows_left_ > 0) --footer_rows_left_;
  footers_.take(row);
}

zoned_heading split_heading(const std::string& heading) {
  const auto open = heading.rfind(" (");
  if (open == heading.npos || !heading.ends_with(')')) return {heading, ""};
  auto name = heading.substr(open + 2, heading.size() - open - 3);
  if (!configs::is_time_zone(name)) return {heading, ""};
  return {heading.substr(0, open), std::move(name)};
}

std::string plain_name(std::string_view name) {
  std::string out;
  for (const char c : name)
    if (std::string_view(" _-.").find(c) == std::string_view::npos) out += to_lower(c);
  return out;
}

configs::translation fields_by_label(const contracts::label_map& labels,
                                     const std::vector<contracts::field>& fields) {
  std::vector<std::string> names;
  for (const auto& each : fields)
    names.push_back(each.name);
  return names_by_label(labels, "", names);
}

configs::translation values_by_label(const contracts::label_map& labels,
                                     const contracts::field& field) {
  if (field.kind == contracts::field_kind::boolean)
    return {{"Yes", "true"}, {"No", "false"}, {"是", "true"}, {"否", "false"}};
  return names_by_label(labels, field.name + ".", field.choices);
}

} // namespace tallymesh::tally
