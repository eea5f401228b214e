#include "tools/lab/chart.hpp"

#include "tools/common/cli.hpp"

#include <algorithm>
#include <cmath>
#include <fstream>

namespace tallymesh::tally {

namespace {

constexpr int chart_width = 1000, chart_height = 480;

struct axis {
  std::vector<double> ticks;
  double from, to; ///< pixels

  double at(double quantity) const {
    return from
           + (to - from) * std::log(quantity / ticks.front())
                 / std::log(ticks.back() / ticks.front());
  }
};

/// The numbers 1, 2, 5, 10, ... that enclose all values.
std::vector<double> round_ticks(const std::vector<double>& values) {
  const auto [lowest, highest] = std::ranges::minmax(values);
  std::vector<double> ticks;
  for (int power = -6; power < 12; ++power)
    for (const int digit : {1, 2, 5}) {
      const auto tick = digit * std::pow(10, power);
      // The axis begins with the last tick that is not above the lowest value.
      if (tick <= lowest) ticks.clear();
      ticks.push_back(tick);
      if (tick > 1.3 * highest) return ticks; // with room for notes
    }
  return ticks;
}

void draw_text(std::ostream& out, double x, double y, const std::string& text,
               const char* style = "") {
  out << "<text x='" << x << "' y='" << y << "' " << style << '>';
  for (const char each : text) {
    if (each == '<')
      out << "&lt;";
    else if (each == '&')
      out << "&amp;";
    else
      out << each;
  }
  out << "</text>\n";
}

void draw_line(std::ostream& out, const chart::line& line, const axis& x_axis,
               const axis& y_axis, double legend_y) {
  constexpr const char* colours[] = {"#0072b2", "#d55e00", "#009e73",
                                     "#cc79a7", "#e69f00", "#555"};
  const auto colour = colours[line.colour % std::size(colours)];
  // One path draws the sample of the line in the legend, and then the line itself.
  out << "<path fill='none' stroke-width='2' stroke='" << colour
      << (line.dashed ? "' stroke-dasharray='5 4" : "") << "' d='M" << x_axis.to + 40 << ' '
      << legend_y << "h24M";
  for (const auto& [a, b] : line.points)
    out << ' ' << x_axis.at(a) << ' ' << y_axis.at(b);
  out << "'/>\n";
  for (const auto& [a, b] : line.points)
    out << "<circle r='3.5' cx='" << x_axis.at(a) << "' cy='" << y_axis.at(b) << "' stroke='"
        << colour << "' fill='" << (line.dashed ? "white" : colour) << "'/>\n";
  // The first note begins at its point. Centred, it could run into the labels of the y axis.
  for (std::size_t i = 0; i < line.notes.size(); ++i)
    draw_text(out, x_axis.at(line.points[i].first), y_axis.at(line.points[i].second) - 8,
              line.notes[i], i == 0 ? "" : "text-anchor='middle'");
  draw_text(out, x_axis.to + 72, legend_y + 4, line.name);
}

void draw_chart(std::ostream& out, const chart& chart, double top) {
  std::vector<double> xs, ys;
  for (const auto& line : chart.lines)
    for (const auto& [a, b] : line.points) {
      xs.push_back(a);
      ys.push_back(b);
    }
  if (xs.empty()) return;
  const axis x_axis{chart.x_ticks.size() > 1 ? chart.x_ticks : round_ticks(xs), 80,
                    chart_width - 270};
  const axis y_axis{round_ticks(ys), top + chart_height - 55, top + 60};
  draw_text(out, x_axis.from, top + 26, chart.title, "font-size='16' font-weight='bold'");
  draw_text(out, x_axis.from, top + 48, chart.y_label);
  draw_text(out, (x_axis.from + x_axis.to) / 2, y_axis.from + 40, chart.x_label,
            "text-anchor='middle'");
  for (const auto tick : x_axis.ticks) {
    out << "<path stroke='#ddd' d='M" << x_axis.at(tick) << ' ' << y_axis.from << 'V'
        << y_axis.to << "'/>\n";
    draw_text(out, x_axis.at(tick), y_axis.from + 20, rounded(tick), "text-anchor='middle'");
  }
  for (const auto tick : y_axis.ticks) {
    out << "<path stroke='#ddd' d='M" << x_axis.from << ' ' << y_axis.at(tick) << 'H'
        << x_axis.to << "'/>\n";
    draw_text(out, x_axis.from - 8, y_axis.at(tick) + 4, rounded(tick), "text-anchor='end'");
  }
  for (std::size_t i = 0; i < chart.lines.size(); ++i)
    draw_line(out, chart.lines[i], x_axis, y_axis, y_axis.to + 10 + 22 * i);
}

} // namespace

std::string rounded(double number) {
  if (number >= 100) return grouped(std::llround(number));
  char text[32];
  std::snprintf(text, sizeof text, "%.3g", number);
  return text;
}

void write_svg(const std::string& file, const std::vector<chart>& charts) {
  std::ofstream out(file);
  out << "<svg xmlns='http://www.w3.org/2000/svg' width='" << chart_width << "' height='"
      << chart_height * charts.size() << "' font-family='sans-serif' font-size='12'>\n"
      << "<rect width='100%' height='100%' fill='white'/>\n";
  for (std::size_t i = 0; i < charts.size(); ++i)
    draw_chart(out, charts[i], i * chart_height);
  if (!(out << "</svg>" << std::endl)) throw std::runtime_error("cannot write " + file);
}

} // namespace tallymesh::tally
