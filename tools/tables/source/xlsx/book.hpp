// What the sheets of a workbook share: their names, the strings, the formats and the date
// system. All of it is in memory. One thread.
#pragma once

#include "tools/tables/source/xlsx/package.hpp"
#include "tools/tables/source/xlsx/values.hpp"

#include <map>

namespace tallymesh::tally::xlsx {

constexpr std::size_t max_shared_bytes = 256 << 20;

/// Joins the runs of a string, and leaves out how it is pronounced.
class rich_text {
public:
  void start(const element& tag);
  void add(std::string_view name, std::string_view piece);
  void end(std::string_view name);
  /// Returns the string, and begins a new one. A string that is longer than a row may be is
  /// cut, but stays above that limit, so that its row is still refused.
  std::string take() { return std::exchange(text_, {}); }

private:
  bool is_phonetic_ = false;
  std::string run_, text_;
};

/// The element `c` of a sheet.
struct stored_cell {
  std::string type, style;                   ///< the attributes t and s
  std::optional<std::string> value, inlined; ///< the elements v and is
  bool has_formula = false;
};

struct sheet_entry {
  std::string name;
  std::string part; ///< empty if it has no cells, such as a chart
  bool is_hidden = false;
};

class book {
public:
  /// Errors: malformed, too_large, unsupported (the format of another kind of spreadsheet).
  static result<book> read(const package& parts);

  /// The first visible sheet if `name` is empty. Errors: not_found.
  result<sheet_entry> find_sheet(const std::string& name) const;
  const std::vector<sheet_entry>& sheets() const { return sheets_; }
  /// For messages.
  std::string sheet_names() const;

  cell_value value(const stored_cell& cell) const;
  /// Whether the cell has a formula, but not its result.
  bool lacks_result(const stored_cell& cell) const;

private:
  result<void> read_sheets(xml_part& xml, const std::vector<relationship>& links);
  result<void> read_strings(xml_part& xml);
  result<void> read_styles(xml_part& xml);
  cell_value shared_string(std::string_view index) const;
  cell_value number(std::string_view stored, std::string_view style) const;

  std::vector<sheet_entry> sheets_;
  date_system dates_ = date_system::since_1900;
  bool needs_calculation_ = false;
  std::string strings_; ///< in one piece
  std::vector<std::uint32_t> string_ends_;
  std::map<std::uint32_t, number_format> formats_; ///< by ID
  std::vector<std::uint32_t> styles_;              ///< the ID of the format of each
};

} // namespace tallymesh::tally::xlsx
