// Passes on the records of a file with names of columns, and leaves out its other lines:
// comments, repeated headers and footers. It reads ahead only where a row may be among the last
// ones, so it also works on a stream. README.md has the rules. One thread.
#pragma once

#include "tools/tables/source/footers.hpp"

#include <deque>
#include <functional>

namespace tallymesh::tally {

class record_filter {
public:
  /// Reads the next row of the file; false at its end.
  using row_input = std::function<result<bool>(text::text_row&)>;

  /// `file`: for messages. `footers`: nothing if all lines but comments are records.
  record_filter(std::string file, configs::table_layout layout,
                std::optional<footer_finder> footers);

  /// False at the end of the file. A row that may be a footer has a problem. Errors: those of
  /// `read`; malformed if a header has the columns in another order.
  result<bool> next(text::text_row& out, const row_input& read);
  const footer_list& left_out() const { return left_out_; }

private:
  /// A row that owns its cells. Moving it keeps them valid.
  struct held_row {
    explicit held_row(const text::text_row& original);
    std::vector<std::string> texts;
    text::text_row row;
  };

  result<bool> read_row(text::text_row& out, const row_input& read);
  result<std::size_t> count_rows_below(text::text_row& row, const row_input& read);
  result<footer_finder::row_place> place_of(text::text_row& row, const row_input& read);

  std::string file_;
  configs::table_layout layout_;
  std::optional<footer_finder> footers_;
  /// Owns the cells of the row that `next` is judging or has returned. Nothing as long as these
  /// cells are still those of the reader.
  std::optional<held_row> current_;
  std::deque<held_row> ahead_;
  bool is_at_end_ = false;
  footer_list left_out_;
};

} // namespace tallymesh::tally
