#include "tools/cli/output.hpp"

#include "configs/mapping/times.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/unicode.hpp"
#include "tools/cli/progress_listener.hpp"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <unistd.h>

namespace tallymesh::cli {

namespace {

/// Indexed by `colour`. The first code resets the colour.
constexpr std::string_view colour_codes[] = {"\033[0m", "\033[32m", "\033[31m", "\033[33m",
                                             "\033[1m"};

// An approximation of Unicode's East Asian Width, good enough to align columns.
bool is_wide(std::uint32_t code) {
  return (code >= 0x1100 && code <= 0x115F) || (code >= 0x2E80 && code <= 0xA4CF)
         || (code >= 0xAC00 && code <= 0xD7A3) || (code >= 0xF900 && code <= 0xFAFF)
         || (code >= 0xFE30 && code <= 0xFE6F) || (code >= 0xFF00 && code <= 0xFF60)
         || (code >= 0xFFE0 && code <= 0xFFE6) || (code >= 0x1F300 && code <= 0x1FAFF)
         || (code >= 0x20000 && code <= 0x3FFFD);
}

bool colours_wanted() {
  static const bool wanted = ::isatty(STDOUT_FILENO) == 1 && std::getenv("NO_COLOR") == nullptr;
  return wanted;
}

void clear_line() { std::fputs("\r\033[K", stderr); } // bypasses the terminal_filter

std::string padded(const std::string& text, std::size_t width, bool right, colour text_colour) {
  const std::string room(width - std::min(width, display_width(text)), ' ');
  return right ? room + painted(text_colour, text) : painted(text_colour, text) + room;
}

} // namespace

std::string printable(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const auto [code, size] = first_code_point(text);
    if (size == 0 || is_unsafe(code))
      out += size == 1 && (code == '\n' || code == '\t') ? " " : "\uFFFD";
    else
      out += text.substr(0, size);
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return out;
}

std::string printable_lines(std::string_view text) {
  std::string out;
  for (auto at = find_unsafe(text); at != text.npos; at = find_unsafe(text)) {
    out.append(text.substr(0, at)).append("\uFFFD");
    text.remove_prefix(at + std::max<std::size_t>(first_code_point(text.substr(at)).size, 1));
  }
  return out.append(text);
}

terminal_filter::terminal_filter(std::ostream& stream, int descriptor)
    : stream_(stream), target_(stream.rdbuf()) {
  if (::isatty(descriptor) == 1) stream_.rdbuf(this);
}

terminal_filter::~terminal_filter() { stream_.rdbuf(target_); }

std::streamsize terminal_filter::xsputn(const char* data, std::streamsize size) {
  std::string out;
  for (std::string_view rest(data, static_cast<std::size_t>(size)); !rest.empty();) {
    const auto* code = std::ranges::find_if(
        colour_codes, [&](std::string_view each) { return rest.starts_with(each); });
    const bool is_colour = code != std::end(colour_codes);
    // Anything else is filtered up to the next escape character, where a colour can begin. The
    // search starts at 1, because `rest` can itself begin with another escape sequence.
    const auto part = is_colour ? *code : rest.substr(0, rest.find('\033', 1));
    out += is_colour ? std::string(part) : printable_lines(part);
    rest.remove_prefix(part.size());
  }
  return target_->sputn(out.data(), std::ssize(out)) == std::ssize(out) ? size : 0;
}

int terminal_filter::overflow(int byte) {
  const auto text = static_cast<char>(byte);
  return byte == EOF || xsputn(&text, 1) == 1 ? 0 : EOF;
}

std::string harmless_json(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const auto [code, size] = first_code_point(text);
    if (size > 0 && code >= 0x20 && is_unsafe(code)) { // JSON already escapes smaller codes
      char escaped[16];
      std::snprintf(escaped, sizeof escaped, "\\u%04x", static_cast<unsigned>(code));
      out += escaped;
    } else {
      out += text.substr(0, std::max<std::size_t>(size, 1));
    }
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return out;
}

std::size_t display_width(std::string_view text) {
  std::size_t width = 0;
  while (!text.empty()) {
    const auto [code, size] = first_code_point(text);
    width += is_wide(code) ? 2 : 1;
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return width;
}

std::string painted(colour with, std::string_view text) {
  if (with == colour::none || !colours_wanted()) return std::string(text);
  return std::string(colour_codes[static_cast<int>(with)]).append(text).append(colour_codes[0]);
}

cell cell::missing() {
  cell out("-");
  out.is_missing = true;
  return out;
}

std::string csv_cell(std::string_view text, char separator) {
  if (text.find_first_of(",;\t\"\r\n") == text.npos && text.find(separator) == text.npos)
    return std::string(text);
  std::string out = "\"";
  for (const char c : text)
    out.append(c == '"' ? 2 : 1, c);
  return out += '"';
}

/// Whether a spreadsheet could run the text as a formula. -12.50 is a number.
static bool is_formula(std::string_view text) {
  constexpr std::string_view starts[] = {"=", "+", "-", "@", "＝", "＋", "－", "＠"};
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  const bool is_number = text.size() > 1 && text[0] == '-'
                         && text.find_first_not_of("0123456789.,", 1) == text.npos;
  return !is_number && std::any_of(std::begin(starts), std::end(starts), [&](const auto& each) {
    return text.starts_with(each);
  });
}

std::string spreadsheet_cell(std::string_view text) {
  return csv_cell((is_formula(text) ? "'" : "") + printable_lines(text));
}

std::string csv_text(const std::vector<column>& columns,
                     const std::vector<std::vector<cell>>& rows) {
  std::string out = "\xEF\xBB\xBF";
  const auto add = [&](std::string_view text, bool is_last) {
    out += spreadsheet_cell(text);
    out += is_last ? "\r\n" : ",";
  };
  for (const auto& each : columns)
    add(each.title, &each == &columns.back());
  for (const auto& row : rows)
    for (const auto& each : row)
      add(each.is_missing ? "" : each.text, &each == &row.back());
  return out;
}

void print_table(std::ostream& out, const std::vector<column>& columns,
                 const std::vector<std::vector<cell>>& rows, output_format as) {
  if (as == output_format::csv) {
    out << csv_text(columns, rows);
    return;
  }
  std::vector<std::vector<cell>> lines;
  auto& head = lines.emplace_back();
  for (const auto& each : columns)
    head.emplace_back(printable(each.title), colour::bold);
  for (const auto& row : rows) {
    auto& line = lines.emplace_back();
    for (const auto& each : row)
      line.emplace_back(printable(each.text), each.with);
  }
  std::vector<std::size_t> widths(columns.size(), 0);
  for (const auto& line : lines)
    for (std::size_t i = 0; i < line.size() && i < widths.size(); ++i)
      widths[i] = std::max(widths[i], display_width(line[i].text));
  for (const auto& line : lines) {
    std::string text;
    for (std::size_t i = 0; i < line.size() && i < widths.size(); ++i) {
      const bool last = i + 1 == line.size();
      // No trailing spaces: they would wrap on a narrow terminal.
      const auto width = last && !columns[i].right ? 0 : widths[i];
      text += padded(line[i].text, width, columns[i].right, line[i].with);
      if (!last) text += "  ";
    }
    out << text << '\n';
  }
}

std::string joined(const std::vector<std::string>& names) {
  std::string text;
  for (const auto& each : names)
    text += (text.empty() ? "" : ", ") + each;
  return text;
}

constexpr const char* byte_units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};

result<std::int64_t> bytes_in(std::string_view text) {
  constexpr std::int64_t max_bytes = std::int64_t{1} << 50;
  std::int64_t count = 0;
  std::string_view unit(std::from_chars(text.begin(), text.end(), count).ptr, text.end());
  if (unit.starts_with(' ')) unit.remove_prefix(1);
  const auto unit_entry = std::ranges::find(byte_units, unit);
  // Each unit is 2^10 times the one before it.
  const auto shift = 10 * (unit_entry - std::begin(byte_units));
  if (unit_entry != std::end(byte_units) && count > 0 && count <= max_bytes >> shift)
    return count << shift;
  return make_error(
      errc::malformed,
      "the size is " + printable(text.substr(0, 40))
          + ", expected a whole number with B, KiB, MiB, GiB or TiB, such as 500MiB");
}

std::string bytes_text(std::int64_t bytes) {
  auto size = static_cast<double>(bytes);
  std::size_t unit = 0;
  for (; size >= 1024 && unit + 1 < std::size(byte_units); size /= 1024)
    ++unit;
  char text[32];
  std::snprintf(text, sizeof text, unit == 0 ? "%.0f %s" : "%.1f %s", size, byte_units[unit]);
  return text;
}

std::string grouped(std::uint64_t number) {
  auto text = std::to_string(number);
  for (std::size_t at = text.size(); at > 3; at -= 3)
    text.insert(at - 3, 1, ',');
  return text;
}

/// The time zone of this machine. We prefer its name to its offset, because an offset is wrong
/// for a part of the year.
static std::string zone_of_machine() {
  std::error_code ignored;
  const char* const variable = std::getenv("TZ");
  std::string name =
      variable ? variable : std::filesystem::read_symlink("/etc/localtime", ignored).string();
  constexpr std::string_view folder = "zoneinfo/";
  if (const auto at = name.find(folder); at != name.npos) name.erase(0, at + folder.size());
  if (name.starts_with(':')) name.erase(0, 1);
  if (name.empty() && !variable) std::ifstream("/etc/timezone") >> name;
  if (!name.empty() && configs::is_time_zone(name)) return name;
  const std::time_t now = wall_clock_ms() / 1000;
  std::tm parts{};
  char offset[8];
  std::strftime(offset, sizeof offset, "%z", ::localtime_r(&now, &parts));
  return std::string(offset, 3) + ":" + std::string(offset + 3, 2);
}

static std::string& chosen_zone() {
  static auto name = zone_of_machine();
  return name;
}

const std::string& zone() { return chosen_zone(); }
void set_zone(std::string name) { chosen_zone() = std::move(name); }

std::string local_datetime(const std::string& utc) {
  const auto us = contracts::microseconds_from_text(utc);
  const auto seconds =
      std::chrono::floor<std::chrono::seconds>(std::chrono::microseconds(us.value_or(0)))
          .count();
  const int offset_s = us ? configs::utc_offset_s(zone(), seconds) : 0;
  const auto local_ms = (seconds + offset_s) * 1000;
  // The time stays in UTC if the offset is 0, or if the local form could not be read again.
  // That form has no place for seconds of the offset, which some zones had in the past, and the
  // offset can move a time out of the years 1 to 9999.
  if (offset_s == 0 || offset_s % 60 != 0 || local_ms < contracts::min_datetime_ms
      || local_ms > contracts::max_datetime_ms)
    return us ? contracts::without_zero_microseconds(utc) : utc;
  auto text = contracts::without_zero_microseconds(
      contracts::microseconds_text(*us + offset_s * std::int64_t{1'000'000}));
  // The sign replaces the final Z.
  text.back() = offset_s < 0 ? '-' : '+';
  // The offset is formatted as a time of 1970-01-01, of which we take HH:MM.
  return text + contracts::datetime_text(std::abs(offset_s) * 1000).substr(11, 5);
}

std::string time_text(std::int64_t ms) {
  if (ms <= 0 || ms > contracts::max_datetime_ms) return "-";
  const auto text = local_datetime(contracts::datetime_text(ms));
  // `text` is like "2026-11-24T14:05:18.000+08:00". We leave out the T and the milliseconds.
  return text.substr(0, 10) + " " + text.substr(11, 8) + " "
         + (text.ends_with('Z') ? "UTC" : text.substr(23));
}

static progress_listener listener_of_progress = nullptr;

void set_progress_listener(progress_listener listener) { listener_of_progress = listener; }

progress::progress(std::string label, std::uint64_t total)
    : label_(std::move(label)), total_(total), terminal_(::isatty(STDERR_FILENO) == 1),
      started_(clock::now()), next_(started_ + std::chrono::seconds(terminal_ ? 1 : 5)) {}

progress::~progress() { finish(); }

void progress::update(std::uint64_t done, std::string_view note) {
  const auto now = clock::now();
  // A listener replaces all output. It gets the first update at once, without the delay that
  // keeps short commands from showing a bar.
  if (listener_of_progress && (!drawn_ || now >= next_)) {
    drawn_ = true;
    next_ = now + std::chrono::milliseconds(100);
    listener_of_progress(label_, done, total_);
  }
  if (listener_of_progress || now < next_) return;
  next_ = now + std::chrono::milliseconds(terminal_ ? 100 : 5000);
  const auto seconds = std::chrono::duration<double>(now - started_).count();
  std::string text = label_ + " " + grouped(done);
  if (total_ > 0) {
    const auto share = std::min(1.0, static_cast<double>(done) / static_cast<double>(total_));
    constexpr std::size_t cells = 24;
    const auto full = static_cast<std::size_t>(share * cells);
    if (terminal_)
      text = label_ + " [" + std::string(full, '#') + std::string(cells - full, '.') + "] "
             + grouped(done);
    text +=
        " of " + grouped(total_) + ", " + std::to_string(static_cast<int>(share * 100)) + " %";
  }
  text += ", " + grouped(static_cast<std::uint64_t>(static_cast<double>(done) / seconds))
          + " a second";
  if (!note.empty()) text += ", " + printable(note);
  if (terminal_) clear_line();
  std::cerr << text << (terminal_ ? "" : "\n");
  drawn_ = true;
}

void progress::finish() {
  if (drawn_ && terminal_) clear_line();
  drawn_ = false;
}

} // namespace tallymesh::cli
