// Output of `tally`: tables for terminals and spreadsheets, colours, and progress on stderr.
// Replaces control characters in all text for terminals. Main thread only.
#pragma once

#include "messages/base/result.hpp"

#include "messages/text/duration.hpp"

#include <chrono>
#include <cstdint>
#include <iosfwd>
#include <streambuf>
#include <string>
#include <string_view>
#include <vector>

namespace tallymesh::cli {

/// Replaces control characters and invalid UTF-8.
std::string printable(std::string_view text);
/// The same, but keeps tabs and line ends.
std::string printable_lines(std::string_view text);
/// Escapes characters in JSON that could control a terminal.
std::string harmless_json(std::string_view text);

/// While it lives, and if the stream is a terminal, passes all output through
/// `printable_lines`, except the colours of `painted`. It covers a missing call of `printable`.
class terminal_filter : public std::streambuf {
public:
  terminal_filter(std::ostream& stream, int descriptor);
  ~terminal_filter() override;

private:
  std::streamsize xsputn(const char* data, std::streamsize size) override;
  int overflow(int byte) override;
  int sync() override { return target_->pubsync(); }

  std::ostream& stream_;
  std::streambuf* const target_;
};

/// Width in terminal columns; a Chinese character takes two.
std::size_t display_width(std::string_view text);

enum class colour { none, green, red, yellow, bold };
/// Adds the colour if standard output is a terminal and NO_COLOR is not set.
std::string painted(colour with, std::string_view text);

enum class output_format { table, json, csv };

struct column {
  std::string title;
  bool right = false; ///< align right, for numbers
};
struct cell {
  std::string text;
  colour with = colour::none;
  bool is_missing = false; ///< "-" in a table, empty in CSV
  cell(std::string x, colour c = colour::none) : text(std::move(x)), with(c) {}
  cell(const char* x, colour c = colour::none) : text(x), with(c) {}
  static cell missing();
};
void print_table(std::ostream& out, const std::vector<column>& columns,
                 const std::vector<std::vector<cell>>& rows,
                 output_format as = output_format::table);

/// A CSV file for spreadsheets. Begins with a byte order mark, so that they read Chinese text.
std::string csv_text(const std::vector<column>& columns,
                     const std::vector<std::vector<cell>>& rows);
/// A printable cell. Texts that a spreadsheet would run as formulas get an apostrophe in front.
std::string spreadsheet_cell(std::string_view text);
/// `text` as a cell of a CSV file, unchanged, in quotes if necessary.
std::string csv_cell(std::string_view text, char separator = ',');

/// Joins names by ", ".
std::string joined(const std::vector<std::string>& names);
/// Formats 1234567 as "1,234,567".
std::string grouped(std::uint64_t number);
/// "1.5 MiB".
std::string bytes_text(std::int64_t bytes);
/// Reads a size such as "500MiB", from 1 B to 1 PiB. Errors: malformed.
result<std::int64_t> bytes_in(std::string_view text);
using text::duration_text;
/// The zone in which times are shown and filters are read: that of --zone, or of this machine.
const std::string& zone();
/// Before any thread starts. `name`: see configs::is_time_zone.
void set_zone(std::string name);
/// Formats milliseconds since 1970 as "2026-11-24 14:05:18 +08:00"; "-" for 0.
std::string time_text(std::int64_t ms);
/// The value of a datetime as "2026-11-24T14:05:18.000+08:00", which is the same value for a
/// node. It stays in UTC if it has no such form in the zone.
std::string local_datetime(const std::string& utc);

/// A progress bar on a terminal, otherwise a line every five seconds. Shows nothing during the
/// first second.
class progress {
public:
  /// `total`: 0 if not known.
  progress(std::string label, std::uint64_t total);
  ~progress();
  progress(const progress&) = delete;
  progress& operator=(const progress&) = delete;

  /// Can be called often; it redraws at most every 100 ms.
  void update(std::uint64_t done, std::string_view note = "");
  /// Removes the bar.
  void finish();

private:
  using clock = std::chrono::steady_clock;
  std::string label_;
  std::uint64_t total_;
  bool terminal_;
  bool drawn_ = false;
  clock::time_point started_, next_;
};

} // namespace tallymesh::cli
