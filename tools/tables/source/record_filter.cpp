#include "tools/tables/source/record_filter.hpp"

#include <algorithm>

namespace tallymesh::tally {

record_filter::held_row::held_row(const text::text_row& original)
    : texts(original.cells.begin(), original.cells.end()), row(original) {
  row.cells.assign(texts.begin(), texts.end());
}

record_filter::record_filter(std::string file, configs::table_layout layout,
                             std::optional<footer_finder> footers)
    : file_(std::move(file)), layout_(std::move(layout)), footers_(std::move(footers)) {}

/// Skips comments, and removes marks.
result<bool> record_filter::read_row(text::text_row& out, const row_input& read) {
  while (!is_at_end_) {
    TALLYMESH_TRY(const bool any, read(out));
    is_at_end_ = !any;
    if (is_at_end_) break;
    const bool is_comment = !layout_.comment.empty() && !out.cells.empty()
                            && !text::is_unreadable(out.type(0))
                            && out.cells[0].starts_with(layout_.comment);
    if (!is_comment) {
      for (std::size_t i = 0; !layout_.mark.empty() && i < out.cells.size(); ++i)
        if (out.type(i) == text::cell_type::untyped)
          out.cells[i] = layout_.unmarked(out.cells[i]);
      return true;
    }
    // The CSV reader knows nothing of comments. A quote in one can make it read the next lines
    // into a cell, and these records would be lost with the comment. Only a row without types
    // comes from a text file.
    const auto has_line_end = [](auto cell) { return cell.find_first_of("\r\n") != cell.npos; };
    if (out.types.empty() && std::ranges::any_of(out.cells, has_line_end)) {
      out.problem =
          "a quote in this comment makes the next lines a part of it; remove the quote";
      out.problem_code = {};
      return true;
    }
    left_out_.add(out, /*is_total=*/false);
  }
  return false;
}

/// Reads ahead, and counts the rows until the end of the file or the next header, but no
/// further than a footer can reach. Reading makes the cells of `row` invalid, so it first gets
/// a copy of them.
result<std::size_t> record_filter::count_rows_below(text::text_row& row,
                                                    const row_input& read) {
  if (!current_) row = current_.emplace(row).row;
  const auto max_rows = std::max(layout_.footer_rows, footer_finder::max_undeclared_rows);
  for (std::size_t count = 0; count < max_rows; ++count) {
    if (count == ahead_.size()) {
      text::text_row below;
      TALLYMESH_TRY(const bool any, read_row(below, read));
      if (!any) return count;
      ahead_.emplace_back(below);
    }
    if (footers_->is_header(ahead_[count].row)) return count;
  }
  return max_rows;
}

result<footer_finder::row_place> record_filter::place_of(text::text_row& row,
                                                         const row_input& read) {
  using row_place = footer_finder::row_place;
  const bool has_totals = footers_->has_totals(row);
  // Reading ahead copies rows, so it is done only if this row could be part of a footer.
  if (layout_.footer_rows == 0 && !has_totals) return row_place::among_records;
  TALLYMESH_TRY(const auto below, count_rows_below(row, read));
  if (below < layout_.footer_rows) return row_place::declared_footer;
  const auto is_record = [&](const held_row& held) {
    return footers_->resembles_records(held.row);
  };
  const bool is_last =
      has_totals && below < footer_finder::max_undeclared_rows
      && std::none_of(ahead_.begin(), ahead_.begin() + static_cast<int>(below), is_record);
  return is_last ? row_place::last_with_totals : row_place::among_records;
}

result<bool> record_filter::next(text::text_row& out, const row_input& read) {
  for (;;) {
    if (ahead_.empty()) {
      current_.reset();
      TALLYMESH_TRY(const bool any, read_row(out, read));
      if (!any) return false;
    } else {
      out = current_.emplace(std::move(ahead_.front())).row;
      ahead_.pop_front();
    }
    if (!footers_) return true;
    if (footers_->is_reordered_header(out))
      return make_error(
          errc::malformed,
          file_ + ":" + std::to_string(out.line)
              + ": this header has the columns in another order than the first; "
                "split the file here, or read it as a record with --keep-footers");
    TALLYMESH_TRY(const auto at, place_of(out, read));
    const auto role = footers_->take(out, at);
    if (role == footer_finder::role::record || role == footer_finder::role::unclear)
      return true;
    left_out_.add(out, role == footer_finder::role::total);
  }
}

} // namespace tallymesh::tally
