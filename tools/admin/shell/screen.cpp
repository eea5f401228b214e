#include "tools/admin/shell/screen.hpp"

#include <algorithm>
#include <ostream>
#include <sys/ioctl.h>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

constexpr std::size_t column_gap = 2;        ///< spaces between columns, as in print_table
constexpr std::size_t min_column_width = 12; ///< minimum width of a shortened column

std::vector<std::size_t> widths_of(const std::vector<column>& columns,
                                   const std::vector<std::vector<cell>>& rows) {
  std::vector<std::size_t> out;
  for (const auto& each : columns)
    out.push_back(display_width(printable(each.title)));
  for (const auto& row : rows)
    for (std::size_t i = 0; i < row.size() && i < out.size(); ++i)
      out[i] = std::max(out[i], display_width(printable(row[i].text)));
  return out;
}

std::size_t total(const std::vector<std::size_t>& widths, std::size_t count) {
  std::size_t out = count > 0 ? column_gap * (count - 1) : 0;
  for (std::size_t i = 0; i < count; ++i)
    out += widths[i];
  return out;
}

/// Shortens `text` to `width` columns, ending in "...".
std::string cut_text(const std::string& text, std::size_t width) {
  auto out = printable(text);
  if (display_width(out) <= width) return out;
  constexpr std::string_view ellipsis = "...";
  std::size_t size = 0, columns = ellipsis.size();
  while (size < out.size()) {
    auto next = size + 1; // do not split UTF-8 characters
    while (next < out.size() && (static_cast<unsigned char>(out[next]) & 0xC0) == 0x80)
      ++next;
    columns += display_width(std::string_view(out).substr(size, next - size));
    if (columns > width) break;
    size = next;
  }
  out.resize(size);
  return out + std::string(ellipsis);
}

} // namespace

screen_size size_of_screen() {
  winsize window{};
  if (::isatty(STDOUT_FILENO) != 1 || ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) != 0)
    return {};
  return {window.ws_col, window.ws_row};
}

fitted_table fit(std::vector<column> columns, std::vector<std::vector<cell>> rows,
                 std::size_t width) {
  const auto widths = widths_of(columns, rows);
  auto shown = columns.size();
  // Drop columns from the right until the table fits, or until it is enough to shorten the last
  // one. A column that is aligned right has numbers, which would be wrong if shortened. A
  // `width` of 0 means that there is no terminal.
  while (width > 0 && shown > 1 && total(widths, shown) > width) {
    const auto start_of_last = total(widths, shown - 1) + column_gap;
    if (!columns[shown - 1].right && start_of_last + min_column_width <= width) {
      for (auto& row : rows)
        if (row.size() >= shown)
          row[shown - 1].text = cut_text(row[shown - 1].text, width - start_of_last);
      break;
    }
    --shown;
  }
  std::string left_out;
  for (std::size_t i = shown; i < columns.size(); ++i)
    left_out += (left_out.empty() ? "" : ", ") + columns[i].title;
  columns.erase(columns.begin() + static_cast<std::ptrdiff_t>(shown), columns.end());
  for (auto& row : rows)
    if (row.size() > shown)
      row.erase(row.begin() + static_cast<std::ptrdiff_t>(shown), row.end());
  return {std::move(columns), std::move(rows), std::move(left_out)};
}

void print_fitting(std::ostream& out, std::vector<column> columns,
                   std::vector<std::vector<cell>> rows) {
  const auto table = fit(std::move(columns), std::move(rows), size_of_screen().columns);
  print_table(out, table.columns, table.rows);
  if (!table.left_out.empty())
    out << "(hidden columns: " << table.left_out << "; use a wider terminal or -o json)\n";
}

} // namespace tallymesh::tally
