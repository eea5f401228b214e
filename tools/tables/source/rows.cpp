#include "tools/tables/source/rows.hpp"

#include "configs/mapping/amounts.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/archive.hpp"
#include "tools/tables/source/exports.hpp"

#include <algorithm>
#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <cerrno>
#include <cstring>
#include <fstream>

namespace tallymesh::tally {

static std::string file_name(const row_source& source) {
  return source.file == "-" ? "standard input" : source.file;
}

/// Whether rows are read as they arrive, without first scanning the whole input.
static bool is_streamed(const row_source& source) {
  return source.file == "-" && !source.encoding.empty() && source.format != "xlsx";
}

/// The name of the file without directories. For an archive, it is the name of the packed file.
static result<std::string> base_name(const row_source& source) {
  if (source.file.empty() || is_streamed(source)) return source.file;
  TALLYMESH_TRY(auto plain, plain_file_of(source.file));
  return std::move(plain.name);
}

/// Takes the format from --format, else from the name, else from the first character.
static result<row_format> format_of(const row_source& source, const std::string& name,
                                    const text::text_stream& text) {
  const auto is = [&](std::string_view format) {
    return source.format.empty() ? boost::iends_with(name, "." + std::string(format))
                                 : source.format == format;
  };
  if (is("csv")) return row_format::csv;
  if (is("ndjson") || is("jsonl")) return row_format::ndjson;
  if (is("json")) return row_format::json;
  if (!source.format.empty())
    return make_error(errc::bad_config,
                      "--format is " + source.format + ", expected csv, ndjson, json or xlsx");
  // `start` ends with the first character that is not whitespace, or is empty.
  const auto start = text.ahead().substr(0, text.ahead().find_first_not_of(" \t\r\n") + 1);
  if (start.ends_with('<')) // many programs export a web page and call it .xls
    return text.failure(errc::unsupported, 1,
                        "this is HTML or XML; open it in a spreadsheet and save it as .xlsx or "
                        "as CSV",
                        "not_a_table");
  if (start.ends_with('{')) return row_format::ndjson;
  return start.ends_with('[') ? row_format::json : row_format::csv;
}

/// Looks at the first bytes. Errors: unsupported for other files that are known not to be text.
static result<bool> is_workbook(const row_source& source) {
  if (is_streamed(source)) return false;
  TALLYMESH_TRY(const auto plain, plain_file_of(source.file));
  TALLYMESH_TRY(const auto file, text::open_bytes(plain.path));
  constexpr std::size_t tar_signature_at = 257;
  std::array<char, tar_signature_at + 8> first{};
  TALLYMESH_TRY(const auto size, file(0, first));
  const std::string_view start(first.data(), size);
  constexpr std::array<const char*, 3> others[] = {
      {"\xD0\xCF\x11\xE0\xA1\xB1", "old_workbook",
       "this is an old workbook (.xls), or one with a password; save it as .xlsx without a "
       "password, or as CSV"},
      {"\x1F\x8B", "not_a_table", "this is an archive in an archive; unpack it first"},
      {"%PDF-", "not_a_table", "this is a PDF document; export the table as .xlsx or as CSV"}};
  for (const auto& [signature, reason, advice] : others)
    if (start.starts_with(signature))
      return error{errc::unsupported, file_name(source) + ": " + advice, reason};
  const auto tar_signature = start.substr(std::min(tar_signature_at, size));
  // A text can have "ustar" at this place too, but no NUL behind it.
  if (tar_signature.starts_with("ustar") && tar_signature.find('\0') != start.npos)
    return error{errc::unsupported,
                 file_name(source) + ": this is a tar archive; unpack it first", "not_a_table"};
  return source.format == "xlsx" || start.starts_with("PK\x03\x04");
}

static result<text::text_stream> open_text(const row_source& source) {
  if (!source.sheet.empty())
    return error{errc::bad_config,
                 "--sheet needs a workbook, and " + file_name(source) + " is read as text",
                 "no_sheet"};
  auto file = text::byte_source();
  if (is_streamed(source)) {
    file = text::standard_input();
  } else {
    TALLYMESH_TRY(const auto plain, plain_file_of(source.file));
    TALLYMESH_TRY(file, text::open_bytes(plain.path));
  }
  TALLYMESH_TRY(auto text,
                text::text_stream::open(file_name(source), std::move(file), source.encoding));
  TALLYMESH_CHECK(text.more());
  if (text.ahead().starts_with("PK\x03\x04") || text.ahead().starts_with("\x1F\x8B"))
    return text.failure(errc::unsupported, 1,
                        "this is a workbook or an archive, which cannot be read as text; "
                        "leave out --encoding",
                        "unclear_encoding");
  return text;
}

result<table_reader> open_table(text::text_stream text, row_format format,
                                std::size_t header_line) {
  if (format != row_format::csv)
    return table_reader(json_reader(std::move(text), format == row_format::ndjson));
  TALLYMESH_TRY(auto csv, text::csv_reader::open(std::move(text), header_line));
  return table_reader(std::move(csv));
}

/// The headings by which the sheet with the data is recognised: all of a mapping, or else those
/// of `fields`.
static std::vector<std::string> headings_for(const row_source& source, const mapping* map,
                                             const std::vector<contracts::field>& fields) {
  std::vector<std::string> out;
  for (const auto& each : source.rules)
    out.push_back(each.column);
  for (std::size_t i = 0; map != nullptr && i < map->rules().size(); ++i)
    out.push_back(map->rules()[i].rule.column);
  if (!out.empty()) return out;
  for (const auto& each : fields)
    out.push_back(each.name);
  for (const auto& each : fields_by_label(source.labels, fields))
    out.push_back(each.first);
  return out;
}

/// The number of the first line that is neither blank nor a comment.
static std::size_t line_after_comments(std::string_view start, std::string_view comment) {
  for (std::size_t line = 1;; ++line) {
    const auto end = start.find_first_of("\r\n");
    if (end == start.npos || (end > 0 && !start.starts_with(comment))) return line;
    start.remove_prefix(end + (start.substr(end).starts_with("\r\n") ? 2 : 1));
  }
}

static result<table_reader> open_table(const row_source& source, const mapping* map = nullptr) {
  const bool is_query = !source.query.connection.empty() || !source.query.sql.empty();
  const bool has_file = !source.file.empty();
  const bool is_half_a_query = source.query.connection.empty() != source.query.sql.empty();
  if (is_query == has_file || is_half_a_query)
    return make_error(errc::bad_config, "expected either FILE, or --db with --query");
  if (is_query) {
    TALLYMESH_TRY(auto rows, query_reader::open(source.query));
    return table_reader(std::move(rows));
  }
  TALLYMESH_TRY(const bool has_sheets, is_workbook(source));
  if (has_sheets) {
    TALLYMESH_TRY(const auto plain, plain_file_of(source.file));
    const xlsx::sheet_choice choice{source.sheet, source.header_row,
                                    headings_for(source, map, source.fields),
                                    headings_for(source, map, source.key)};
    TALLYMESH_TRY(auto sheet, xlsx::table_reader::open(file_name(source), plain.path, choice));
    return table_reader(std::move(sheet));
  }
  TALLYMESH_TRY(auto text, open_text(source));
  TALLYMESH_TRY(const auto name, base_name(source));
  TALLYMESH_TRY(const auto format, format_of(source, name, text));
  if (format != row_format::csv && source.header_row > 0)
    return error{errc::bad_config, "--header-row needs a workbook or a CSV file", "no_header"};
  const bool skips_comments =
      source.header_row == 0 && map != nullptr && !map->layout().comment.empty();
  const auto header_row = skips_comments
                              ? line_after_comments(text.ahead(), map->layout().comment)
                              : source.header_row;
  // Columns that are aligned by spaces are tried only if neither --format nor the name of the
  // file says CSV.
  if (format == row_format::csv && source.format.empty() && !boost::iends_with(name, ".csv")
      && line_reader::has_aligned_names(text.ahead(), header_row)) {
    TALLYMESH_TRY(auto lines, line_reader::open_aligned(std::move(text), header_row));
    return table_reader(std::move(lines));
  }
  return open_table(std::move(text), format, header_row);
}

static result<row_reader> open_with_mapping(const row_source& source) {
  if (source.map.empty()) {
    TALLYMESH_TRY(auto rows, open_table(source));
    return row_reader::open(std::move(rows));
  }
  TALLYMESH_TRY(auto map, mapping::open(source.map));
  TALLYMESH_TRY(const auto name, base_name(source));
  if (const auto* form = map.use_for(name)) {
    TALLYMESH_TRY(auto text, open_text(source));
    return row_reader::open(table_reader(line_reader(std::move(text), *form)), std::move(map));
  }
  if (map.rules().empty())
    return make_error(errc::bad_config,
                      source.map + ": has no [fields], and no [[file]] for " + name);
  TALLYMESH_TRY(auto rows, open_table(source, &map));
  return row_reader::open(std::move(rows), std::move(map));
}

void row_source::set_target(const contracts::table& table) {
  fields = table.fields;
  labels = table.labels;
  key.clear();
  for (const auto number : table.key)
    key.push_back(table.fields[number]);
  // A file may still have a field under its old name, so each alias becomes a field of its own.
  // `find_field` needs the list sorted again.
  for (const auto& alias : table.aliases)
    if (const auto* field = table.find_renamed(alias.first))
      fields.emplace_back(*field).name = alias.first;
  std::ranges::sort(fields, {}, &contracts::field::name);
}

result<void> row_reader::bind(const std::vector<configs::field_rule>& rules) {
  is_mapped_ = true;
  rules_.clear();
  for (const auto& each : rules) {
    const auto column = std::ranges::find(columns_, each.column);
    if (column == columns_.end())
      return make_error(errc::bad_config,
                        "the data has no column " + configs::in_quotes(each.column));
    rules_.push_back({each, static_cast<std::size_t>(column - columns_.begin())});
  }
  targets_.resize(rules_.size());
  return {};
}

/// Gives a column the field whose label it has as its heading, as in the console's exports. The
/// heading of a datetime can end with a time zone: "Placed (Asia/Shanghai)". A field that
/// another column has already is not given twice.
void row_reader::bind_labels(const row_source& source) {
  const auto labelled = fields_by_label(source.labels, source.fields);
  const auto field_titled = [&](const std::string& title) {
    const auto found = labelled.find(title);
    return find_field(source.fields, found == labelled.end() ? title : found->second);
  };
  for (auto& each : rules_) {
    const auto heading = split_heading(each.rule.column);
    // Only a datetime has a zone in its heading. For other fields the parentheses belong to the
    // label, so the whole heading must match.
    const auto* field = field_titled(heading.title);
    if (field == nullptr || field->kind != contracts::field_kind::datetime)
      field = field_titled(each.rule.column);
    const auto is_taken = [&](const bound_rule& x) { return x.rule.field == field->name; };
    if (field == nullptr || std::ranges::any_of(rules_, is_taken)) continue;
    each.rule.field = field->name;
    each.rule.zone = heading.zone;
  }
}

void row_reader::bind_fields(const row_source& source) {
  for (std::size_t i = 0; i < rules_.size(); ++i)
    for (const auto& field : source.fields) {
      if (field.name != rules_[i].rule.field) continue;
      targets_[i].kind = field.kind;
      targets_[i].is_optional = field.takes_blank_as_null();
      targets_[i].currency = configs::symbol_of(field.currency);
      for (const auto& other : rules_)
        if (other.rule.field == field.currency_in) targets_[i].currency_rule = other;
      if (has_blank_cells())
        targets_[i].values_by_label = values_by_label(source.labels, field);
      if (std::holds_alternative<xlsx::table_reader>(rows_))
        drop_residues(rules_[i].rule, field);
    }
}

static std::vector<std::size_t> key_columns_of(const row_source& source,
                                               const std::vector<configs::bound_rule>& rules) {
  std::vector<std::size_t> out;
  for (const auto& each : rules)
    if (!each.rule.column.empty()
        && std::ranges::count(source.key, each.rule.field, &contracts::field::name) > 0)
      out.push_back(each.column);
  return out;
}

result<row_reader> row_reader::open(const row_source& source) {
  TALLYMESH_TRY(auto out, open_with_mapping(source));
  if (!source.rules.empty()) TALLYMESH_CHECK(out.bind(source.rules));
  if (out.has_blank_cells()) out.bind_labels(source);
  out.bind_fields(source);
  TALLYMESH_CHECK(out.filter_records(source));
  return out;
}

result<void> row_reader::filter_records(const row_source& source) {
  // Only a file with a line of names is filtered. JSON and queries have no totals or notes, and
  // `line_reader` itself checks the header and the trailer that a mapping describes.
  const auto* lines = std::get_if<line_reader>(&rows_);
  const bool has_header =
      has_columns() && !is_query() && (lines == nullptr || lines->is_aligned());
  if (source.footer_rows > 0 && source.keeps_footers)
    return make_error(errc::bad_config, "use either --footer-rows or --keep-footers");
  if (source.footer_rows > 0 && !has_header)
    return make_error(errc::bad_config, "--footer-rows needs a workbook or a CSV file");
  if (!has_header) return {};
  if (source.footer_rows > 0) layout_.footer_rows = source.footer_rows;
  std::optional<footer_finder> finder;
  std::vector<std::string> names;
  for (const auto& column : columns_)
    names.emplace_back(layout_.unmarked(column));
  if (!source.keeps_footers) finder.emplace(names, rules_, key_columns_of(source, rules_));
  filter_.emplace(file_name(source), layout_, std::move(finder));
  return {};
}

result<std::vector<std::pair<std::string, std::string>>>
conditions_of(const row_source& source) {
  if (source.map.empty()) return std::vector<std::pair<std::string, std::string>>();
  TALLYMESH_TRY(auto map, mapping::open(source.map));
  TALLYMESH_TRY(const auto name, base_name(source));
  const auto* form = map.use_for(name);
  if (form == nullptr) return std::vector<std::pair<std::string, std::string>>();
  return form->conditions(name);
}

result<row_reader> row_reader::open(table_reader rows, std::optional<mapping> map) {
  row_reader out(std::move(rows));
  std::visit(
      [&](const auto& format_reader) {
        if constexpr (requires { format_reader.columns(); })
          out.columns_ = format_reader.columns();
      },
      out.rows_);
  if (map && !out.has_columns())
    return error{errc::unsupported, "--map needs a table with columns, not JSON",
                 "not_a_table"};
  out.is_mapped_ = map.has_value();
  if (map) {
    TALLYMESH_CHECK(map->bind(out.columns_));
    out.rules_ = map->rules();
    out.layout_ = map->layout();
  }
  for (std::size_t i = 0; !map && i < out.columns_.size(); ++i)
    if (const auto& name = out.columns_[i]; !text::is_remark(name))
      out.rules_.push_back({{.field = name, .column = name}, i});
  out.targets_.resize(out.rules_.size());
  return out;
}

std::string row_reader::encoding() const {
  return std::visit([](const auto& x) -> std::string { return x.encoding(); }, rows_);
}

std::string row_reader::sheet_name() const {
  const auto* workbook = std::get_if<xlsx::table_reader>(&rows_);
  return workbook == nullptr ? "" : workbook->sheet().name;
}

std::string row_reader::sheet() const {
  const auto* workbook = std::get_if<xlsx::table_reader>(&rows_);
  if (workbook == nullptr) return {};
  const auto header_row = workbook->sheet().header_row;
  return "sheet " + sheet_name()
         + (header_row > 1 ? " from row " + std::to_string(header_row) : "");
}

result<std::optional<input_row>> row_reader::next() {
  if (auto* objects = std::get_if<json_reader>(&rows_)) {
    json_row found;
    TALLYMESH_TRY(const bool any, objects->next(found));
    if (!any) return std::optional<input_row>();
    input_row row{found.line, {}, std::move(found.problem)};
    if (row.problem.empty()) row.object = without_remarks(found.object);
    return std::optional(std::move(row));
  }
  TALLYMESH_TRY(const bool any, next_cells());
  if (!any) return std::optional<input_row>();
  return read(cells_);
}

/// A rule for numbers drops the currency symbol, so $5 and €5 would be stored as the same
/// amount. This refuses the row if a symbol is not the expected one: that of the row's currency
/// field, of the declaration, or else the first symbol in the column.
void row_reader::check_currencies() {
  for (std::size_t i = 0; i < rules_.size() && cells_.problem.empty(); ++i) {
    const auto& rule = rules_[i].rule;
    if (rule.as != configs::reading_as::number || rule.column.empty() || rule.values) continue;
    const auto symbol = configs::split_amount(cells_.cells[rules_[i].column]).currency;
    if (symbol.empty()) continue;
    auto& expected = targets_[i].currency;
    if (const auto& holder = targets_[i].currency_rule) {
      const auto code = read_cell(*holder, contracts::field_kind::text, cells_);
      expected = code && *code ? configs::symbol_of(**code) : std::string_view();
    }
    if (expected.empty()) expected = symbol;
    if (symbol == expected) continue;
    cells_.problem_code = "other_currency";
    cells_.problem = "column " + rule.column + ": the amount is in " + std::string(symbol)
                     + ", but its field or an earlier row is in " + std::string(expected)
                     + "; correct it, or use one file for each currency";
  }
}

result<bool> row_reader::next_cells() {
  const auto read_row = [this](text::text_row& row) {
    return std::visit(
        [&](auto& format_reader) -> result<bool> {
          if constexpr (requires { format_reader.next(row); }) return format_reader.next(row);
          return false;
        },
        rows_);
  };
  TALLYMESH_TRY(const bool any, filter_ ? filter_->next(cells_, read_row) : read_row(cells_));
  if (!any) return false;
  check_currencies();
  return true;
}

std::vector<std::string> row_reader::unused_columns() const {
  auto names = columns_;
  for (const auto& each : rules_)
    std::erase(names, each.rule.column);
  return names;
}

text::csv_form row_reader::form() const {
  if (const auto* csv = std::get_if<text::csv_reader>(&rows_)) return csv->form();
  text::csv_form out;
  out.is_marked = std::holds_alternative<xlsx::table_reader>(rows_); // for spreadsheets
  return out;
}

input_row row_reader::read(const text::text_row& cells) const {
  input_row row{.line = cells.line, .problem = cells.problem};
  if (!cells.problem.empty()) row.fault.code = cells.problem_code;
  // What may be a footer may also be a record, so a comparison needs its key.
  const bool is_complete =
      cells.problem.empty()
      || (cells.problem_code == unclear_footer && cells.cells.size() == columns_.size());
  for (std::size_t i = 0; i < rules_.size(); ++i) {
    const auto& [rule, column] = rules_[i];
    // Of an incomplete row, only the first cell is read. A separator too many or too few moves
    // all other cells into wrong columns.
    if (!is_complete && (column > 0 || cells.cells.empty() || !is_utf8(cells.cells[0])))
      continue;
    const auto& target = targets_[i];
    // Without a mapping, the field decides whether an empty cell is missing or an empty text.
    // So a blank cell is taken as it is, and an empty one then becomes null if its field is
    // optional. `value` is an error, null or a text.
    auto value = has_blank_cells() && configs::is_blank(cells.cells[column])
                     ? std::optional<std::string>(cells.cells[column])
                     : read_cell(rules_[i], target.kind, cells);
    if (has_blank_cells() && target.is_optional && cells.cells[column].empty()) value->reset();
    if (!value) {
      if (row.problem.empty()) {
        row.problem = "column " + rule.column + ": " + value.error().context;
        row.fault = {value.error().reason, rule.field};
      }
      continue;
    }
    if (*value)
      if (const auto found = target.values_by_label.find(**value);
          found != target.values_by_label.end())
        *value = found->second;
    row.object += row.object.empty() ? '{' : ',';
    configs::append_quoted(row.object, rule.field);
    row.object += ':';
    if (*value)
      configs::append_quoted(row.object, **value);
    else
      row.object += "null";
  }
  row.object += row.object.empty() ? "{}" : "}";
  return row;
}

result<row_count>
count_rows(const row_source& source,
           const std::function<void(const row_reader&, const input_row&)>& visit_row) {
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  for (row_count out{0, reader.encoding()};; ++out.rows) {
    TALLYMESH_TRY(const auto row, reader.next());
    if (!row) return out;
    if (visit_row && row->problem.empty()) visit_row(reader, *row);
  }
}

// --- refused rows

namespace {

using refused_rows = std::map<std::size_t, const refused_row*>; ///< by line

/// Whether the cells can differ from what the file has, because the row has too many or too few
/// of them, misplaced quotes, or too many bytes. That holds for each problem of the reader,
/// except those that concern the content of a cell.
bool has_damaged_cells(const text::text_row& row, std::size_t columns) {
  const bool concerns_content = row.problem_code == unclear_footer
                                || row.problem_code == "other_currency"
                                || row.problem_code == "bad_characters";
  return !row.problem.empty() && (row.cells.size() != columns || !concerns_content);
}

/// A copy has one cell for each column. So a row with damaged cells would look
/// valid there, and be stored with wrong values. To prevent this, we mark its end
/// as unreadable, including at least one cell that a rule reads. Returns the removed cells.
std::vector<std::string> mark_end_unreadable(const row_reader& reader,
                                             std::vector<std::string>& cells) {
  std::size_t last_read = 0;
  for (const auto& [rule, column] : reader.rules())
    if (!rule.column.empty()) last_read = std::max(last_read, column);
  const auto kept = std::min(last_read, cells.size());
  std::vector<std::string> removed(cells.begin() + static_cast<std::ptrdiff_t>(kept),
                                   cells.end());
  cells.resize(kept);
  cells.resize(reader.columns().size(), std::string(unreadable_mark));
  return removed;
}

result<void> copy_rows(row_reader& reader, const refused_rows& refused_by_line,
                       std::ostream& out) {
  out << "\xEF\xBB\xBF"; // spreadsheets need it to recognise UTF-8
  std::vector<std::size_t> copied_columns;
  for (std::size_t i = 0; i < reader.columns().size(); ++i) {
    if (text::is_remark(reader.columns()[i])) continue;
    copied_columns.push_back(i);
    out << csv_cell(reader.columns()[i]) << ',';
  }
  out << "#line,#why\r\n";
  for (;;) {
    TALLYMESH_TRY(const bool more, reader.next_cells());
    if (!more) return {};
    const auto found = refused_by_line.find(reader.cells().line);
    if (found == refused_by_line.end()) continue;
    auto cells = untyped_cells(reader.rules(), reader.cells());
    auto why = found->second->why;
    if (has_damaged_cells(reader.cells(), reader.columns().size()))
      if (const auto removed = mark_end_unreadable(reader, cells); !removed.empty())
        why += "; the marked cells stand for: " + boost::algorithm::join(removed, " | ");
    for (const auto i : copied_columns)
      out << (i < cells.size() ? csv_cell(cells[i]) : "") << ',';
    out << found->second->line << ',' << spreadsheet_cell(why) << "\r\n";
  }
}

result<void> copy_rows(json_reader& reader, const refused_rows& refused_by_line,
                       std::ostream& out) {
  json_row row;
  for (;;) {
    TALLYMESH_TRY(const bool more, reader.next(row));
    if (!more) return {};
    const auto found = refused_by_line.find(row.line);
    if (found == refused_by_line.end()) continue;
    // The remarks go before the members, so `rest` is the object without its opening brace. It
    // must fit into one line of NDJSON.
    auto rest = row.problem.empty() ? without_remarks(row.object) : "{}";
    rest.erase(0, rest.find('{') + 1);
    std::replace_if(
        rest.begin(), rest.end(), [](char c) { return c == '\n' || c == '\r'; }, ' ');
    const bool is_empty = rest.find_first_not_of(" \t") == rest.find('}');
    out << "{\"#line\":" << found->second->line
        << ",\"#why\":" << json_quoted(found->second->why) << (is_empty ? "" : ",") << rest
        << '\n';
  }
}

} // namespace

result<void> write_refused(const row_source& source, const std::vector<refused_row>& refused,
                           const std::string& to) {
  refused_rows refused_by_line;
  for (const auto& each : refused)
    refused_by_line.emplace(each.line, &each);
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  std::ofstream out(to, std::ios::binary);
  if (reader.has_columns()) {
    TALLYMESH_CHECK(copy_rows(reader, refused_by_line, out));
  } else {
    // `row_reader` does not give out its `json_reader`, so we open the source again.
    TALLYMESH_TRY(auto objects, open_table(source));
    TALLYMESH_CHECK(copy_rows(std::get<json_reader>(objects), refused_by_line, out));
  }
  if (!out.flush()) return make_error(errc::storage, to + ": " + std::strerror(errno));
  return {};
}

} // namespace tallymesh::tally
