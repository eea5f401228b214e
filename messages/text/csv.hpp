// Reads CSV as people have it: separated by commas, semicolons, tabs or bars, with LF, CRLF or
// CR line ends. Quotes as in RFC 4180. One thread.
#pragma once

#include "messages/text/text_stream.hpp"

#include <array>
#include <deque>
#include <vector>

namespace tallymesh::text {

namespace row_limits {
constexpr std::size_t max_row_bytes = 256 * 1024; ///< limit of an operation
constexpr std::size_t max_fields = 1024;
} // namespace row_limits

/// In a text file, a NUL is padding or damage, or shows that the encoding is another one.
constexpr std::string_view nul_fault = "the line contains a NUL character";

/// The columns that `tally` adds to its own files. They are not part of the data.
inline bool is_remark(std::string_view column) {
  return column == "#line" || column == "#why" || column == "#changed_at"
         || column == "#changed_by";
}

/// What a workbook or a database knows about a cell, and the form that its text then has. The
/// notations of a mapping apply only to the first two.
enum class cell_type : std::uint8_t {
  untyped,        ///< as a person wrote it; if it is empty, the value may be missing
  text,           ///< of a database; an empty text is a value
  null,           ///< no value; the text is empty
  number,         ///< -1234.5: exact, without exponent and separators
  boolean,        ///< true or false
  bytes,          ///< in lower-case hexadecimal
  date,           ///< 2026-11-05
  local_datetime, ///< 2026-11-05T08:30:00, perhaps with a fraction; its time zone is unknown
  datetime,       ///< the same in UTC, with a Z at the end
  unreadable,     ///< the text says why. It refuses the row unless its column is ignored
  rounded,        ///< the same, for a number of which a spreadsheet may have lost digits
};
constexpr bool is_unreadable(cell_type type) {
  return type == cell_type::unreadable || type == cell_type::rounded;
}

/// A row of a table whose cells are text.
struct text_row {
  std::size_t line = 0;                ///< first line of the row, from 1
  std::vector<std::string_view> cells; ///< as the columns; valid until the next row is read
  std::string problem;                 ///< why the row is invalid
  std::vector<cell_type> types;        ///< as the cells; empty if all are untyped
  std::string_view problem_code{};     ///< for programs; it can be empty

  cell_type type(std::size_t column) const {
    return types.empty() ? cell_type::untyped : types[column];
  }
};

/// How a CSV file is written.
struct csv_form {
  char separator = ',';
  std::string line_end = "\r\n";
  std::string encoding{utf8};
  bool is_marked = false; ///< begins with a byte order mark
};

/// Why the first row of a table does not name its columns; empty if it does.
std::string column_fault(const text_row& names);

class csv_reader {
public:
  /// Reads the names of the columns, from this line on. Errors: those of next.
  static result<csv_reader> open(text_stream text, std::size_t header_line = 1);

  const std::vector<std::string>& columns() const { return columns_; }
  const std::string& encoding() const { return text_.encoding(); }
  csv_form form() const;
  /// False at the end of the file. Skips blank lines. An invalid row is no error: it has a
  /// `problem`, and the next row can be read. Errors: storage, too_large, malformed; then
  /// reading cannot continue.
  result<bool> next(text_row& out);

private:
  explicit csv_reader(text_stream text) : text_(std::move(text)) {}
  result<void> skip_to_header(std::size_t header_line);
  result<void> read_format();
  result<void> read_columns();
  void check(text_row& row) const;
  // These return a position in `text`, or npos if the row continues after it. `next` then reads
  // another block, and parses the row again from its start.
  std::size_t parse_row(std::string_view text, text_row& out);
  std::size_t parse_plain(std::string_view text, std::size_t start, text_row& out);
  std::size_t parse_quoted(std::string_view text, std::size_t opening_quote, text_row& out);
  std::size_t end_of_cell(std::string_view text, std::size_t start, text_row& out,
                          std::string_view problem) const;
  std::size_t after_line_end(std::string_view text, std::size_t at) const;

  text_stream text_;
  bool at_end_ = false;
  char separator_ = ',';
  char line_end_ = '\n'; ///< CR if that is all there is
  bool is_crlf_ = false;
  std::array<bool, 256> ends_{}; ///< bytes that can end a cell without quotes
  std::size_t line_ = 1;
  std::vector<std::string> columns_;
  std::deque<std::string> unescaped_; ///< the cells of this row that contained quotes
};

} // namespace tallymesh::text
