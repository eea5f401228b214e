#include "messages/text/csv.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::text {

namespace {

/// The row continues after the text that has been read.
constexpr std::size_t incomplete = std::string_view::npos;

void note(text_row& row, std::string_view problem) {
  if (row.problem.empty()) row.problem = problem;
}

void add_cell(text_row& row, std::string_view cell) {
  if (row.cells.size() < row_limits::max_fields)
    row.cells.push_back(cell);
  else
    note(row, "more than 1024 fields");
}

} // namespace

std::string column_fault(const text_row& names) {
  std::set<std::string_view> seen;
  for (const auto each : names.cells) {
    if (each.empty() || each.size() > 255 || !is_utf8(each))
      return "invalid field name in column " + std::to_string(seen.size() + 1)
             + ", expected 1 to 255 bytes of UTF-8";
    if (!seen.insert(each).second) return "the field " + std::string(each) + " appears twice";
  }
  return {};
}

result<csv_reader> csv_reader::open(text_stream text, std::size_t header_line) {
  csv_reader out(std::move(text));
  TALLYMESH_CHECK(out.skip_to_header(header_line));
  TALLYMESH_CHECK(out.read_format());
  TALLYMESH_CHECK(out.read_columns());
  return out;
}

csv_form csv_reader::form() const {
  return {separator_, is_crlf_ ? "\r\n" : std::string(1, line_end_), text_.encoding(),
          text_.is_marked()};
}

/// Skips blank lines too, because the separator is taken from the next line.
result<void> csv_reader::skip_to_header(std::size_t header_line) {
  for (char last = 0;;) {
    if (text_.ahead().empty()) {
      TALLYMESH_TRY(const bool more, text_.more());
      if (!more) return {};
      continue;
    }
    const char c = text_.ahead().front();
    if (c != '\r' && c != '\n' && line_ >= header_line) return {};
    if (c == '\r' || (c == '\n' && last != '\r')) ++line_;
    last = c;
    text_.skip(1);
  }
}

/// Finds the separator and the line end in the first line. Skips a line such as "sep=;".
result<void> csv_reader::read_format() {
  constexpr std::string_view separators = ",;\t|^~\x01\x1F";
  constexpr std::size_t usual = 3; // the others count only if none of these is there
  std::array<std::size_t, separators.size()> counts{};
  bool quoted = false;
  std::size_t end = 0;
  for (;; ++end) {
    // We keep three bytes ahead, because the longest usual line end is "\r\r\n".
    while (!at_end_ && text_.ahead().size() < end + 3) {
      TALLYMESH_TRY(const bool more, text_.more());
      at_end_ = !more;
    }
    const auto text = text_.ahead();
    if (end == text.size() || end > row_limits::max_row_bytes) break;
    if (text[end] == '"') quoted = !quoted;
    if (!quoted && (text[end] == '\n' || text[end] == '\r')) break;
    if (const auto found = separators.find(text[end]); !quoted && found != separators.npos)
      ++counts[found];
  }
  const auto text = text_.ahead();
  // If no LF follows the CRs that end the first line, CR alone is the line end.
  if (const auto after = text.find_first_not_of('\r', end);
      after != text.npos && after > end && text[after] != '\n')
    line_end_ = '\r';
  is_crlf_ = line_end_ == '\n' && text.substr(end).starts_with('\r');
  constexpr std::string_view declaration = "sep=";
  if (text.starts_with(declaration) && end == declaration.size() + 1) {
    separator_ = text[declaration.size()];
    // The line end stays. `next` counts it, and skips it as a blank line.
    text_.skip(end);
  } else {
    auto commonest = std::max_element(counts.begin(), counts.begin() + usual);
    if (*commonest == 0) commonest = std::max_element(counts.begin(), counts.end());
    separator_ = separators[static_cast<std::size_t>(commonest - counts.begin())];
  }
  for (const char each : {separator_, '\n', '\r', '"'})
    ends_[static_cast<unsigned char>(each)] = true;
  return {};
}

result<void> csv_reader::read_columns() {
  text_row names;
  TALLYMESH_TRY(const bool found, next(names));
  if (!found)
    return text_.failure(errc::malformed, 1,
                         "the file is empty, expected a first line with field names",
                         "empty_file");
  if (!names.problem.empty())
    return text_.failure(errc::malformed, names.line, names.problem, "no_header");
  if (const auto fault = column_fault(names); !fault.empty())
    return text_.failure(errc::malformed, names.line, fault, "no_header");
  columns_.assign(names.cells.begin(), names.cells.end());
  return {};
}

result<bool> csv_reader::next(text_row& out) {
  for (;;) {
    out.line = line_;
    out.cells.clear();
    out.problem.clear();
    out.problem_code = {};
    unescaped_.clear();
    const auto size = parse_row(text_.ahead(), out);
    if ((size == incomplete ? text_.ahead().size() : size) > row_limits::max_row_bytes)
      return text_.failure(errc::too_large, line_,
                           "the row is larger than 256 KiB; is a closing quote missing?",
                           "open_quote");
    if (size == incomplete) {
      TALLYMESH_TRY(const bool more, text_.more());
      at_end_ = !more;
      continue;
    }
    // Even a blank line has its line end, so only the end of the file has no bytes.
    if (size == 0) return false;
    const auto row = text_.ahead().substr(0, size);
    line_ += static_cast<std::size_t>(std::count(row.begin(), row.end(), line_end_));
    text_.skip(size); // the cells stay valid until more text is read
    // Spreadsheets write a blank row as separators alone.
    const bool is_blank = std::ranges::all_of(out.cells, [](auto cell) { return cell.empty(); })
                          && out.problem.empty() && row.find('"') == row.npos;
    if (is_blank) continue;
    if (row.find('\0') != row.npos) note(out, nul_fault);
    check(out);
    return true;
  }
}

void csv_reader::check(text_row& row) const {
  if (!row.problem.empty()) return;
  // Spreadsheets write empty cells after the last column. While the header itself is read,
  // `columns_` is still empty.
  while (row.cells.size() > std::max<std::size_t>(1, columns_.size())
         && row.cells.back().empty())
    row.cells.pop_back();
  if (!columns_.empty() && row.cells.size() != columns_.size()) {
    row.problem_code = "cell_count";
    row.problem = std::to_string(row.cells.size()) + " fields, expected "
                  + std::to_string(columns_.size()) + " as in the first line";
  } else if (!text_.is_checked() && !std::all_of(row.cells.begin(), row.cells.end(), is_utf8)) {
    row.problem_code = "bad_characters";
    row.problem = "invalid " + text_.encoding();
  }
}

/// Returns the size of the row with its line end.
std::size_t csv_reader::parse_row(std::string_view text, text_row& out) {
  for (std::size_t at = 0;;) {
    at = at < text.size() && text[at] == '"' ? parse_quoted(text, at, out)
                                             : parse_plain(text, at, out);
    if (at == incomplete || (at == text.size() && !at_end_)) return incomplete;
    if (at == text.size()) return at;
    if (text[at] != separator_) return after_line_end(text, at);
    ++at;
  }
}

std::size_t csv_reader::parse_plain(std::string_view text, std::size_t start, text_row& out) {
  const auto end = end_of_cell(text, start, out, "a quote inside an unquoted field");
  if (end != incomplete) add_cell(out, text.substr(start, end - start));
  return end;
}

std::size_t csv_reader::parse_quoted(std::string_view text, std::size_t opening_quote,
                                     text_row& out) {
  std::string* joined = nullptr; // the cell, if it contains quotes
  for (auto start = opening_quote + 1;;) {
    const auto quote = text.find('"', start);
    // A quote at the end of the block may be the first of a doubled one, so we need more text.
    if ((quote == text.npos || quote + 1 == text.size()) && !at_end_) return incomplete;
    if (quote == text.npos) {
      note(out, "missing closing quote");
      add_cell(out, text.substr(start));
      return text.size();
    }
    const bool is_doubled = quote + 1 < text.size() && text[quote + 1] == '"';
    if (is_doubled && joined == nullptr) joined = &unescaped_.emplace_back();
    if (joined != nullptr) joined->append(text, start, quote - start + (is_doubled ? 1 : 0));
    if (is_doubled) {
      start = quote + 2;
      continue;
    }
    add_cell(out,
             joined != nullptr ? std::string_view(*joined) : text.substr(start, quote - start));
    const auto end = end_of_cell(text, quote + 1, out, "text after a closing quote");
    if (end != incomplete && end > quote + 1) note(out, "text after a closing quote");
    return end;
  }
}

/// Finds the next separator or line end. `problem`: what a quote before it means.
std::size_t csv_reader::end_of_cell(std::string_view text, std::size_t start, text_row& out,
                                    std::string_view problem) const {
  for (auto at = start;; ++at) {
    while (at < text.size() && !ends_[static_cast<unsigned char>(text[at])])
      ++at;
    if (at == text.size() || text[at] == separator_) return at;
    if (text[at] == '"') {
      note(out, problem);
      continue;
    }
    const auto after = after_line_end(text, at);
    if (after == incomplete) return incomplete;
    if (after > at) return at;
    note(out, "a line end inside an unquoted field");
  }
}

/// Returns `at` if there is no line end of this file. CRLF can have become "\r\r\n" when
/// another program converted line ends once more.
std::size_t csv_reader::after_line_end(std::string_view text, std::size_t at) const {
  if (text[at] == line_end_) return at + 1;
  if (line_end_ == '\r') return at;
  const auto after = text.find_first_not_of('\r', at);
  if (after == text.npos) return at_end_ ? text.size() : incomplete;
  return text[after] == '\n' ? after + 1 : at;
}

} // namespace tallymesh::text
