#include "tools/tables/workbook_writer.hpp"

#include "contracts/rows/dates.hpp"
#include "tools/common/cli.hpp"

#include <boost/algorithm/string/replace.hpp>
#include <fstream>
#include <xlsxwriter.h>

namespace tallymesh::tally {

/// Spreadsheets read _x0041_ as A, unless its first character is written in that way too.
static std::string workbook_text(std::string_view text) {
  constexpr std::string_view underscore = "_x005F_";
  auto safe = printable_lines(text);
  for (std::size_t at = 0; (at = safe.find("_x", at)) != safe.npos; ++at)
    if (at + 6 < safe.size() && safe[at + 6] == '_') {
      safe.replace(at, 1, underscore);
      at += underscore.size() - 1;
    }
  boost::replace_all(safe, "\xEF\xBF\xBE", "_xFFFE_"); // XML forbids these two
  boost::replace_all(safe, "\xEF\xBF\xBF", "_xFFFF_");
  return safe;
}

error beyond_excel() {
  return {errc::too_large, "a sheet holds 1,048,576 rows, and a cell 32,767 characters",
          "beyond_excel"};
}

workbook_writer::sheet::sheet(workbook_writer& book, const std::string& name,
                              const std::vector<double>& widths)
    : book_(book), raw_(workbook_add_worksheet(book.raw_, name.c_str())),
      last_column_(static_cast<lxw_col_t>(widths.size() - 1)) {
  for (lxw_col_t i = 0; i < widths.size(); ++i)
    book_.record_error(worksheet_set_column(raw_, i, i, widths[i], nullptr));
  // Codes and long numbers are written as texts on purpose, so Excel must not flag them.
  worksheet_ignore_errors(raw_, LXW_IGNORE_NUMBER_STORED_AS_TEXT, "A1:XFD1048576");
}

void workbook_writer::sheet::text(std::string_view content) { write_text(content, nullptr); }

void workbook_writer::sheet::title(std::string_view content) {
  write_text(content, book_.bold_);
}

/// Spreadsheets keep 15 digits of a number, and show up to 30 decimals.
void workbook_writer::sheet::number(const std::string& digits, std::string pattern) {
  constexpr std::size_t exact_digits = 15, max_decimals = 30;
  const auto point = digits.find('.');
  const auto decimals = point == digits.npos ? 0 : digits.size() - point - 1;
  const auto significant =
      std::string_view(digits).substr(std::min(digits.find_first_not_of("-0."), digits.size()));
  const std::size_t points = significant.find('.') != significant.npos ? 1 : 0;
  if (significant.size() - points > exact_digits || decimals > max_decimals)
    return text(digits);
  if (decimals > 0) pattern.append(".").append(decimals, '0');
  write_number(std::strtod(digits.c_str(), nullptr), book_.number_format(pattern));
}

void workbook_writer::sheet::line_number(std::size_t line) {
  write_number(static_cast<double>(line), book_.left_);
}

/// Spreadsheets count days since 1899-12-30, and disagree about those before March 1900.
bool workbook_writer::sheet::moment(const std::string& clock, const std::string& pattern) {
  constexpr double day_ms = 86'400'000, days_until_1970 = 25'569;
  const auto ms = contracts::datetime_from_text(clock + "Z");
  if (!ms || clock < "1900-03") return false;
  write_number(days_until_1970 + static_cast<double>(*ms) / day_ms,
               book_.number_format(pattern));
  return true;
}

void workbook_writer::sheet::begin_table(std::size_t rows) {
  worksheet_freeze_panes(raw_, row_, 0);
  book_.record_error(worksheet_autofilter(
      raw_, row_ - 1, 0, static_cast<lxw_row_t>(row_ - 1 + rows), last_column_));
}

void workbook_writer::sheet::write_text(std::string_view content, lxw_format* format) {
  book_.record_error(
      worksheet_write_string(raw_, row_, column_++, workbook_text(content).c_str(), format));
}

void workbook_writer::sheet::write_number(double content, lxw_format* format) {
  book_.record_error(worksheet_write_number(raw_, row_, column_++, content, format));
}

result<void> workbook_writer::write(const std::string& file, const char* temporary_directory,
                                    const std::function<void(workbook_writer&)>& fill) {
  lxw_workbook_options options{};
  options.constant_memory = LXW_TRUE;
  options.tmpdir = const_cast<char*>(temporary_directory);
  // If the library cannot create the file, it prints an error of its own. So we try that first.
  auto* const raw = std::ofstream(file) ? workbook_new_opt(file.c_str(), &options) : nullptr;
  if (raw == nullptr) return make_error(errc::storage, "cannot write " + file);
  workbook_writer book(raw);
  fill(book);
  book.record_error(workbook_close(raw));
  if (book.failure_ == LXW_NO_ERROR) return {};
  if (book.failure_ == LXW_ERROR_MAX_STRING_LENGTH_EXCEEDED) return beyond_excel();
  return make_error(errc::storage, "cannot write " + file + ": "
                                       + lxw_strerror(static_cast<lxw_error>(book.failure_)));
}

workbook_writer::workbook_writer(lxw_workbook* raw)
    : raw_(raw), bold_(workbook_add_format(raw)), left_(workbook_add_format(raw)) {
  format_set_bold(bold_);
  format_set_align(left_, LXW_ALIGN_LEFT);
}

lxw_format* workbook_writer::number_format(const std::string& pattern) {
  auto& format = number_formats_[pattern];
  if (format == nullptr) {
    format = workbook_add_format(raw_);
    format_set_num_format(format, pattern.c_str());
  }
  return format;
}

void workbook_writer::record_error(int outcome) {
  if (failure_ == LXW_NO_ERROR) failure_ = outcome;
}

} // namespace tallymesh::tally
