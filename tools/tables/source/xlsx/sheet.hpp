// Streams the rows of a sheet, with the values of their cells, and knows which cells are merged
// with others. One thread.
//
// Only the first cell of a merged range has a value, so the others would pass for blank. Each
// range waits in `ahead_` until its first cell is read, and then moves to `begun_` with that
// value. A range whose first cell is blank never begins.
#pragma once

#include "tools/tables/source/xlsx/book.hpp"

#include <deque>

namespace tallymesh::tally::xlsx {

/// Such as "AB".
std::string column_letters(std::uint32_t column);

/// Rows and columns count from 1.
struct cell_place {
  std::uint32_t row = 0, column = 0;

  std::string name() const { return column_letters(column) + std::to_string(row); }
  auto operator<=>(const cell_place&) const = default;
};

struct cell_range {
  cell_place first, last;
};

struct sheet_row {
  std::uint32_t number = 0;
  std::map<std::uint32_t, cell_value> cells; ///< by column; without blank ones
  std::string problem;
};

class sheet_reader {
public:
  /// `parts` and `shared` must outlive it. Errors: those of next.
  static result<std::unique_ptr<sheet_reader>> open(const package& parts, const book& shared,
                                                    const std::string& part);
  explicit sheet_reader(const book& shared) : book_(shared) {}

  /// Call it before `next`. Reads the whole sheet once, because the list of merged cells
  /// follows the rows. Errors: those of next.
  result<void> read_merges(const package& parts, const std::string& part);
  /// Skips blank rows. Nothing at the end. Errors: malformed, too_large.
  result<std::optional<sheet_row>> next();

  /// Merged cells, or an array formula without a result.
  struct span {
    cell_range range;
    cell_value value; ///< of the first cell
    bool is_formula = false;
  };
  /// The span that covers this column of the last row, unless it begins there or is blank.
  const span* covering(std::uint32_t column) const;
  /// The last span that has begun in each column.
  const std::map<std::uint32_t, span>& spans() const { return begun_; }

private:
  struct stored_row {
    std::uint32_t number = 0;
    std::vector<std::pair<std::uint32_t, stored_cell>> cells;
    std::size_t bytes = 0;
    std::string problem;
  };
  void start(const element& tag);
  void start_cell(const element& tag);
  void end(std::string_view name);
  void end_cell();
  sheet_row resolve(const stored_row& stored);

  const book& book_;
  std::unique_ptr<xml_part> xml_;
  bool is_parsed_ = false;
  std::deque<stored_row> parsed_; ///< of the last block

  // What is being parsed
  stored_row row_;
  std::uint32_t last_row_ = 0, column_ = 0;
  stored_cell cell_;
  rich_text inlined_;
  std::optional<cell_range> formula_range_;

  std::map<cell_place, span> ahead_;    ///< by their first cell
  std::map<std::uint32_t, span> begun_; ///< by their first column
  std::uint32_t current_row_ = 0;
};

} // namespace tallymesh::tally::xlsx
