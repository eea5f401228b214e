#include "tools/tables/source/xlsx/book.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"

#include <algorithm>

namespace tallymesh::tally::xlsx {

using text::cell_type;

namespace {

constexpr std::size_t max_formats = 65'536;

/// The part that has this role, otherwise the one with the usual name. Empty if there is none.
std::string find_part(const package& parts, const std::vector<relationship>& links,
                      std::string_view type, const std::string& usual) {
  const auto link = std::ranges::find(links, type, &relationship::type);
  if (link != links.end() && parts.has(link->part)) return link->part;
  return parts.has(usual) ? usual : "";
}

result<std::string> find_main_part(const package& parts) {
  TALLYMESH_TRY(const auto links, parts.relationships(""));
  auto part = find_part(parts, links, "officeDocument", "xl/workbook.xml");
  const auto other_format = [](const std::string& format) {
    return error{errc::unsupported, "this is " + format + "; save it as .xlsx or as CSV",
                 "not_a_table"};
  };
  if (part.ends_with(".bin")) return other_format("a binary workbook (.xlsb)");
  if (!part.empty()) return part;
  if (parts.has("content.xml")) return other_format("an OpenDocument file (.ods)");
  return error{
      errc::malformed,
      "this is a ZIP archive, but not an XLSX workbook; unpack it, or pack only one file",
      "not_a_table"};
}

cell_value string_value(std::string text) {
  if (!is_utf8(text)) return unreadable("the text has an invalid character");
  return {cell_type::untyped, std::move(text)};
}

} // namespace

void rich_text::start(const element& tag) {
  if (tag.name == "rPh") is_phonetic_ = true;
}

void rich_text::add(std::string_view name, std::string_view piece) {
  constexpr auto max_run_bytes = 8 * text::row_limits::max_row_bytes; // an escape has 7 bytes
  if (name == "t" && !is_phonetic_ && run_.size() <= max_run_bytes) run_ += piece;
}

void rich_text::end(std::string_view name) {
  if (name == "rPh") is_phonetic_ = false;
  if (name != "t") return;
  if (text_.size() <= text::row_limits::max_row_bytes) text_ += unescaped(run_);
  run_.clear();
}

result<book> book::read(const package& parts) {
  book out;
  TALLYMESH_TRY(const auto main, find_main_part(parts));
  TALLYMESH_TRY(const auto links, parts.relationships(main));
  TALLYMESH_TRY(auto xml, parts.read(main, max_description_bytes));
  TALLYMESH_CHECK(out.read_sheets(*xml, links));
  if (const auto part = find_part(parts, links, "sharedStrings", "xl/sharedStrings.xml");
      !part.empty()) {
    // The strings need no limit here: `package` has one for each part, and `read_strings` for
    // the memory.
    TALLYMESH_TRY(xml, parts.read(part, UINT64_MAX));
    TALLYMESH_CHECK(out.read_strings(*xml));
  }
  if (const auto part = find_part(parts, links, "styles", "xl/styles.xml"); !part.empty()) {
    TALLYMESH_TRY(xml, parts.read(part, max_description_bytes));
    TALLYMESH_CHECK(out.read_styles(*xml));
  }
  // A cell without a style has style 0, so that one must exist. Format 0 is General.
  if (out.styles_.empty()) out.styles_.push_back(0);
  for (const auto id : out.styles_)
    if (!out.formats_.contains(id)) out.formats_.emplace(id, number_format::built_in(id));
  return out;
}

result<void> book::read_sheets(xml_part& xml, const std::vector<relationship>& links) {
  std::map<std::string_view, std::string_view> worksheets;
  for (const auto& each : links)
    if (each.type == "worksheet") worksheets.emplace(each.id, each.part);
  xml.on_start = [&](const element& tag) {
    if (tag.name == "workbookPr" && tag.flag("date1904")) dates_ = date_system::since_1904;
    if (tag.name == "calcPr")
      needs_calculation_ =
          tag.flag("fullCalcOnLoad")
          || (!tag.attribute("calcCompleted").empty() && !tag.flag("calcCompleted"));
    if (tag.name != "sheet") return;
    const auto link = worksheets.extract(tag.attribute("id"));
    const auto state = tag.attribute("state");
    auto name = unescaped(tag.attribute("name"));
    constexpr std::size_t max_name_bytes = 255; // spreadsheets allow 31 characters
    if (name.size() > max_name_bytes || !is_utf8(name))
      return xml.stop(errc::malformed, "a sheet has an invalid name");
    sheets_.push_back({std::move(name), std::string(link ? link.mapped() : ""),
                       state == "hidden" || state == "veryHidden"});
  };
  TALLYMESH_CHECK(xml.parse_all());
  if (sheets_.empty()) return make_error(errc::malformed, "this is not an XLSX workbook");
  return {};
}

result<void> book::read_strings(xml_part& xml) {
  rich_text string;
  xml.on_start = [&](const element& tag) { string.start(tag); };
  xml.on_text = [&](auto name, auto piece) { string.add(name, piece); };
  xml.on_end = [&](std::string_view name) {
    string.end(name);
    if (name != "si") return;
    strings_ += string.take();
    string_ends_.push_back(static_cast<std::uint32_t>(strings_.size()));
    if (strings_.size() + string_ends_.size() * sizeof(std::uint32_t) > max_shared_bytes)
      xml.stop(errc::too_large, "the workbook has more than 256 MiB of texts",
               "unpacks_too_large");
  };
  return xml.parse_all();
}

result<void> book::read_styles(xml_part& xml) {
  xml.on_start = [&](const element& tag) {
    const auto id = parse_number<std::uint32_t>(tag.attribute("numFmtId")).value_or(0);
    // Conditional formats and named styles have elements with the same names.
    if (tag.name == "numFmt" && tag.parent == "numFmts")
      formats_.insert_or_assign(id, number_format(unescaped(tag.attribute("formatCode"))));
    if (tag.name == "xf" && tag.parent == "cellXfs") styles_.push_back(id);
    if (formats_.size() > max_formats || styles_.size() > 16 * max_formats)
      xml.stop(errc::too_large, "the workbook has too many formats");
  };
  return xml.parse_all();
}

result<sheet_entry> book::find_sheet(const std::string& name) const {
  for (const auto& each : sheets_)
    if (!each.part.empty() && (name.empty() ? !each.is_hidden : each.name == name)) return each;
  return error{errc::not_found,
               "there is no " + (name.empty() ? "visible sheet" : "sheet " + name)
                   + " with cells; choose one with --sheet: " + sheet_names(),
               "no_sheet"};
}

std::string book::sheet_names() const {
  constexpr std::size_t max_bytes = 500;
  std::string out;
  for (const auto& each : sheets_) {
    if (each.part.empty()) continue;
    if (out.size() > max_bytes) return out + ", ...";
    out += (out.empty() ? "" : ", ") + each.name + (each.is_hidden ? " (hidden)" : "");
  }
  return out;
}

bool book::lacks_result(const stored_cell& cell) const {
  if (!cell.has_formula || cell.inlined) return false;
  if (!cell.value) return true;
  // Libraries that cannot calculate write 0 or an empty text, and ask the spreadsheet to do it.
  const auto stored = trim(*cell.value);
  if (cell.type == "str") return needs_calculation_ && cell.value->empty();
  // In a cell of the type "s", 0 is not a result but the index of a shared string.
  return stored.empty()
         || (needs_calculation_ && cell.type != "s" && parse_number<double>(stored) == 0.0);
}

cell_value book::value(const stored_cell& cell) const {
  if (lacks_result(cell))
    return unreadable("the formula was never calculated; open the workbook in a spreadsheet, "
                      "calculate and save it");
  const auto& type = cell.type;
  if (cell.inlined && (type == "inlineStr" || !cell.value)) return string_value(*cell.inlined);
  if (!cell.value) return {};
  if (type == "str" || type == "inlineStr") return string_value(unescaped(*cell.value));
  const auto stored = trim(*cell.value);
  if (type == "e") {
    const bool is_code = stored.size() <= 20;
    return unreadable("the cell holds "
                      + (is_code ? "the error " + std::string(stored) : "an error"));
  }
  if (stored.empty()) return {};
  if (type == "s") return shared_string(stored);
  if (type == "n" || type.empty()) return number(stored, cell.style);
  if (type == "d") return iso_time_value(stored);
  if (type == "b" && (stored == "1" || stored == "true")) return {cell_type::boolean, "true"};
  if (type == "b" && (stored == "0" || stored == "false")) return {cell_type::boolean, "false"};
  return unreadable("the cell has an unknown type, or a value that does not fit its type");
}

cell_value book::shared_string(std::string_view index) const {
  const auto i = parse_number<std::size_t>(index);
  if (!i || *i >= string_ends_.size())
    return unreadable("the cell refers to a text that does not exist");
  const auto start = *i == 0 ? 0 : string_ends_[*i - 1];
  return string_value(strings_.substr(start, string_ends_[*i] - start));
}

cell_value book::number(std::string_view stored, std::string_view style) const {
  const auto i = parse_number<std::size_t>(style.empty() ? "0" : style);
  if (!i || *i >= styles_.size())
    return unreadable("the format of the cell is missing, so it may be a number or a date");
  return number_value(stored, formats_.at(styles_[*i]), dates_);
}

} // namespace tallymesh::tally::xlsx
