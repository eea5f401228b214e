// Line charts with logarithmic axes, as SVG, for `tally bench` and `tally simulate scaling`.
// Any thread.
#pragma once

#include <string>
#include <vector>

namespace tallymesh::tally {

struct chart {
  struct line {
    std::string name;
    std::size_t colour = 0;
    bool dashed = false;
    std::vector<std::pair<double, double>> points; ///< positive
    std::vector<std::string> notes;                ///< written above the points
  };
  std::string title, x_label, y_label;
  std::vector<line> lines;
  std::vector<double> x_ticks; ///< ascending; empty: round numbers
};

/// Draws the charts one below the other. Throws if the file cannot be written.
void write_svg(const std::string& file, const std::vector<chart>& charts);
/// Formats as "0.0123", "12.3" or "12,345".
std::string rounded(double number);

} // namespace tallymesh::tally
