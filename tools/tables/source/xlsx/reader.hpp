// Reads a sheet of an XLSX workbook as a table: finds the names of the columns, and gives each
// cell below them with its type. README.md has the rules. One thread.
#pragma once

#include "messages/text/csv.hpp"

namespace tallymesh::tally::xlsx {

struct sheet_choice {
  std::string name;           ///< empty: the visible sheet that has the table
  std::size_t header_row = 0; ///< with the names of the columns, from 1; 0: it is searched
  std::vector<std::string> headings{};     ///< that the table may have, if they are known
  std::vector<std::string> key_headings{}; ///< those of them that it needs
};

class table_reader {
public:
  /// `name` is for messages. Errors: malformed, not_found (no such sheet), too_large,
  /// unsupported (the format of another kind of spreadsheet).
  static result<table_reader> open(const std::string& name, const std::string& file,
                                   const sheet_choice& wanted);
  table_reader(table_reader&&) noexcept;
  table_reader& operator=(table_reader&&) noexcept;
  ~table_reader();

  /// What is being read.
  const sheet_choice& sheet() const;
  const std::vector<std::string>& columns() const;
  std::string encoding() const { return std::string(text::utf8); }
  /// False at the end of the sheet. Skips blank rows. Errors as in csv_reader.
  result<bool> next(text::text_row& out);

private:
  struct state;
  explicit table_reader(std::unique_ptr<state> opened);

  std::unique_ptr<state> state_;
};

} // namespace tallymesh::tally::xlsx
