#include "tools/tables/source/xlsx/reader.hpp"

#include "tools/tables/source/xlsx/sheet.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally::xlsx {

namespace {

constexpr std::size_t inspected_rows = 30;

/// A single wide row may be a footer. So the width of the table is the largest number of cells
/// that two consecutive rows both reach. If that is less than two, the widest row counts.
std::size_t table_width(const std::vector<sheet_row>& first) {
  std::size_t width = 0, widest = 0, previous = 0;
  for (const auto& row : first) {
    width = std::max(width, std::min(row.cells.size(), previous));
    previous = row.cells.size();
    widest = std::max(widest, row.cells.size());
  }
  return width < 2 ? widest : width;
}

/// The most of these headings that one row has. A repeated one counts once.
std::size_t known_headings(const std::vector<sheet_row>& first,
                           const std::vector<std::string>& headings) {
  std::size_t most = 0;
  for (const auto& row : first) {
    std::set<std::string_view> missing(headings.begin(), headings.end());
    std::size_t found = 0;
    for (const auto& each : row.cells)
      found += missing.erase(each.second.text);
    most = std::max(most, found);
  }
  return most;
}

} // namespace

struct table_reader::state {
  std::string name;
  package parts;
  xlsx::book book;
  sheet_choice sheet;
  std::unique_ptr<sheet_reader> rows;
  std::vector<std::string> columns;
  std::vector<std::uint32_t> places; ///< of the columns in the sheet, ascending
  std::vector<cell_value> cells;     ///< of the last row

  result<void> open(const std::string& file);
  result<sheet_entry> choose_sheet() const;
  result<std::vector<sheet_row>> first_rows(const std::string& part, std::size_t after) const;
  result<std::size_t> find_header(const std::vector<sheet_row>& first) const;
  result<sheet_row> read_header();
  result<void> name_columns(sheet_row header, const std::vector<sheet_row>& below);
  cell_value take_cell(sheet_row& row, std::uint32_t column) const;

  /// For messages.
  std::string place(std::uint32_t row, std::uint32_t column) const {
    return "sheet " + sheet.name + ", cell " + cell_place{row, column}.name() + ": ";
  }
  error header_error(const std::string& reason) const {
    return error{errc::malformed,
                 reason + "; name the row with the field names with --header-row", "no_header"};
  }
  error in_file(const error& why) const {
    return error{why.code, name + ": " + why.context,
                 why.reason.empty() && why.code != errc::storage ? "damaged_workbook"
                                                                 : why.reason};
  }
};

result<void> table_reader::state::open(const std::string& file) {
  TALLYMESH_TRY(parts, package::open(file));
  TALLYMESH_TRY(book, xlsx::book::read(parts));
  TALLYMESH_TRY(const auto entry, choose_sheet());
  sheet.name = entry.name;
  if (sheet.header_row == 0) {
    TALLYMESH_TRY(const auto first, first_rows(entry.part, 0));
    TALLYMESH_TRY(sheet.header_row, find_header(first));
  }
  TALLYMESH_TRY(const auto below, first_rows(entry.part, sheet.header_row));
  TALLYMESH_TRY(rows, sheet_reader::open(parts, book, entry.part));
  TALLYMESH_CHECK(rows->read_merges(parts, entry.part));
  TALLYMESH_TRY(auto header, read_header());
  return name_columns(std::move(header), below);
}

/// Skips sheets that lack the headings, summaries, which lack the key, and templates, which
/// lack rows. If none has the headings, skips covers: short sheets of at most two columns
/// before a wider one.
result<sheet_entry> table_reader::state::choose_sheet() const {
  constexpr std::size_t max_sheets = 16, max_cover_width = 2;
  auto visible = book.sheets();
  std::erase_if(visible, [](const auto& each) { return each.is_hidden || each.part.empty(); });
  if (!sheet.name.empty() || visible.size() < 2) return book.find_sheet(sheet.name);
  visible.resize(std::min(visible.size(), max_sheets));
  std::vector<std::size_t> matches, widths;
  std::vector<std::pair<std::size_t, bool>> ranks;
  for (const auto& each : visible) {
    auto first = first_rows(each.part, 0);
    // Only damage in the first sheet is an error. Any other damaged sheet counts as empty.
    if (!first && matches.empty()) return first.error();
    if (!first) first = std::vector<sheet_row>();
    matches.push_back(known_headings(*first, sheet.headings));
    // In a template, the header is the last row. So a sheet has rows if its last inspected row
    // has fewer of the headings than its best one.
    const bool has_rows =
        !first->empty() && known_headings({first->back()}, sheet.headings) < matches.back();
    ranks.emplace_back(known_headings(*first, sheet.key_headings), has_rows);
    const bool is_long = first->size() == inspected_rows;
    // All sheets that are no covers get the same width, so that the first of them is chosen.
    widths.push_back(std::min(is_long ? SIZE_MAX : table_width(*first), max_cover_width + 1));
  }
  // The candidates have more than half as many of the headings as the best sheet. Among them,
  // the headings of the key decide, then whether there are rows, and then the order.
  const auto most = std::ranges::max(matches);
  std::optional<std::size_t> best;
  for (std::size_t i = 0; i < visible.size(); ++i)
    if (2 * matches[i] > most && (!best || ranks[i] > ranks[*best])) best = i;
  if (best) return visible[*best];
  return visible[static_cast<std::size_t>(std::ranges::max_element(widths) - widths.begin())];
}

result<std::vector<sheet_row>> table_reader::state::first_rows(const std::string& part,
                                                               std::size_t after) const {
  TALLYMESH_TRY(const auto start, sheet_reader::open(parts, book, part));
  std::vector<sheet_row> out;
  while (out.size() < inspected_rows) {
    TALLYMESH_TRY(auto row, start->next());
    if (!row) break;
    if (row->number > after) out.push_back(std::move(*row));
  }
  return out;
}

/// Titles above a table are narrow: they have at most half as many cells as the table.
result<std::size_t>
table_reader::state::find_header(const std::vector<sheet_row>& first) const {
  const auto width = table_width(first);
  if (first.empty())
    return error{errc::malformed,
                 "the sheet " + sheet.name
                     + " is empty; choose one with --sheet: " + book.sheet_names(),
                 "no_sheet"};
  const auto header = std::ranges::find_if(
      first, [&](const auto& row) { return 2 * row.cells.size() > width || width == 0; });
  if (header == first.begin()) return header->number;
  // Rows are left out only if the one after them looks like names.
  for (const auto& [column, cell] : header->cells)
    if (cell.type != text::cell_type::untyped)
      return header_error("sheet " + sheet.name + ": row " + std::to_string(first[0].number)
                          + " has too few names for the table, and row "
                          + std::to_string(header->number) + " holds more than texts");
  return header->number;
}

result<sheet_row> table_reader::state::read_header() {
  std::optional<sheet_row> row;
  do {
    TALLYMESH_TRY(row, rows->next());
  } while (row && row->number < sheet.header_row);
  const auto in_row =
      "sheet " + sheet.name + ", row " + std::to_string(sheet.header_row) + ": ";
  if (!row || row->number != sheet.header_row) return header_error(in_row + "the row is empty");
  if (!row->problem.empty()) return header_error(in_row + row->problem);
  // In a header of several rows, names are merged down to the last one.
  for (const auto& [column, merged] : rows->spans())
    if (merged.range.last.row >= row->number) row->cells.emplace(column, merged.value);
  return std::move(*row);
}

/// A blank or repeated name gets the letters of its column, so that a mapping can name it.
result<void> table_reader::state::name_columns(sheet_row header,
                                               const std::vector<sheet_row>& below) {
  std::map<std::uint32_t, std::size_t> filled; // a note beside the table is not a column
  for (const auto& row : below)
    for (const auto& [column, cell] : row.cells) {
      ++filled[column];
      // A column without a name belongs to the table if most of the first rows have a cell in
      // it.
      if (2 * filled[column] > below.size()) header.cells.try_emplace(column);
    }
  if (header.cells.size() > text::row_limits::max_fields)
    return error{errc::too_large, "sheet " + sheet.name + ": more than 1024 fields",
                 "unreadable_file"};
  std::map<std::string, std::size_t> uses;
  for (const auto& [column, cell] : header.cells)
    ++uses[cell.text];
  for (const auto& [column, cell] : header.cells) {
    if (text::is_unreadable(cell.type))
      return header_error(place(header.number, column) + cell.text);
    auto& named = columns.emplace_back(cell.text);
    if (named.empty() || uses[named] > 1)
      named += (named.empty() ? "(" : " (") + column_letters(column) + ")";
    places.push_back(column);
  }
  text::text_row names;
  names.cells.assign(columns.begin(), columns.end());
  if (const auto fault = text::column_fault(names); !fault.empty())
    return header_error("sheet " + sheet.name + ", row " + std::to_string(header.number) + ": "
                        + fault);
  return {};
}

cell_value table_reader::state::take_cell(sheet_row& row, std::uint32_t column) const {
  auto extracted = row.cells.extract(column);
  auto value = extracted ? std::move(extracted.mapped()) : cell_value();
  // A merged name applies to each of its rows, but a merged amount to all of them together. We
  // cannot tell which it is, so a covered cell is unreadable unless it has that value itself. A
  // span can also be an array formula without a saved result; its cells then get the problem of
  // the first one.
  if (const auto* span = rows->covering(column); span && span->value != value)
    value = span->is_formula ? span->value
                             : unreadable("the cell is merged with " + span->range.first.name()
                                          + "; unmerge them and give each cell its own value");
  if (text::is_unreadable(value.type)) value.text.insert(0, place(row.number, column));
  return value;
}

table_reader::table_reader(std::unique_ptr<state> opened) : state_(std::move(opened)) {}
table_reader::table_reader(table_reader&&) noexcept = default;
table_reader& table_reader::operator=(table_reader&&) noexcept = default;
table_reader::~table_reader() = default;

result<table_reader> table_reader::open(const std::string& name, const std::string& file,
                                        const sheet_choice& wanted) {
  auto opened = std::make_unique<state>();
  opened->name = name;
  opened->sheet = wanted;
  if (const auto done = opened->open(file); !done) return opened->in_file(done.error());
  return table_reader(std::move(opened));
}

const sheet_choice& table_reader::sheet() const { return state_->sheet; }
const std::vector<std::string>& table_reader::columns() const { return state_->columns; }

result<bool> table_reader::next(text::text_row& out) {
  auto read = state_->rows->next();
  if (!read) return state_->in_file(read.error());
  if (!*read) return false;
  auto& row = **read;
  state_->cells.clear();
  for (const auto column : state_->places)
    state_->cells.push_back(state_->take_cell(row, column));
  out.line = row.number;
  out.cells.clear();
  out.types.clear();
  for (const auto& each : state_->cells) {
    out.cells.push_back(each.text);
    out.types.push_back(each.type);
  }
  out.problem.clear();
  // `take_cell` has removed the cells of the table from `row`, so any that are left lie beside
  // it. "bad_cell" is the code for that case; it means nothing if the row gets no problem.
  out.problem_code = row.problem.empty() ? "bad_cell" : "";
  if (!row.problem.empty())
    out.problem = "sheet " + state_->sheet.name + ": " + row.problem;
  else if (!row.cells.empty())
    out.problem = state_->place(row.number, row.cells.begin()->first)
                  + "the column has no name in row " + std::to_string(state_->sheet.header_row)
                  + "; give it one, or use --header-row";
  return true;
}

} // namespace tallymesh::tally::xlsx
