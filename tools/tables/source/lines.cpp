#include "tools/tables/source/lines.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "messages/base/unicode.hpp"
#include "tools/cli/output.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally {

line_reader::line_reader(text::text_stream text, configs::file_form form)
    : text_(std::move(text)), form_(std::move(form)), columns_(form_.columns) {}

std::vector<line_reader::aligned_text> line_reader::aligned_texts(std::string_view line) {
  std::vector<aligned_text> out;
  for (std::size_t width = 0; out.size() <= text::row_limits::max_fields;) {
    const auto spaces = line.find_first_not_of(' ');
    if (spaces == line.npos) break;
    line.remove_prefix(spaces);
    const auto content = trim(line.substr(0, line.find("  ")), " ");
    line.remove_prefix(content.size());
    out.push_back({content, width + spaces, width + spaces + cli::display_width(content)});
    width = out.back().end;
  }
  return out;
}

bool line_reader::has_aligned_names(std::string_view start, std::size_t header_line) {
  for (std::size_t i = 1; i < header_line && !start.empty(); ++i)
    start.remove_prefix(std::min(start.find('\n'), start.size() - 1) + 1);
  const auto line = trim(start.substr(0, start.find('\n')), " \r");
  // These are the separators that csv_reader knows, a quote, and a CR as the line end.
  return line.find_first_of(",;\t|^~\x01\x1F\"\r") == line.npos && line.find("  ") != line.npos;
}

result<line_reader> line_reader::open_aligned(text::text_stream text, std::size_t header_line) {
  line_reader out(std::move(text), {});
  std::optional<std::string_view> line;
  do {
    TALLYMESH_TRY(line, out.next_line());
  } while (line && out.line_ < header_line);
  out.names_ = aligned_texts(line.value_or(""));
  text::text_row header;
  // The names refer to the buffer of the stream, which will be reused. So `names_` keeps only
  // their places, and `columns_` gets a copy.
  for (auto& each : out.names_)
    header.cells.push_back(std::exchange(each.content, {}));
  if (const auto fault = text::column_fault(header); !fault.empty())
    return out.text_.failure(errc::malformed, out.line_, fault, "no_header");
  out.columns_.assign(header.cells.begin(), header.cells.end());
  return out;
}

/// The next line that is not empty, without its end.
result<std::optional<std::string_view>> line_reader::next_line() {
  for (;;) {
    const auto ahead = text_.ahead();
    const auto end = ahead.find('\n');
    if (std::min(end, ahead.size()) > text::row_limits::max_row_bytes)
      return text_.failure(errc::too_large, line_ + 1, "the line has more than 256 KiB");
    if (end == ahead.npos) {
      TALLYMESH_TRY(const bool more, text_.more());
      if (more) continue;
      if (text_.ahead().empty()) return std::optional<std::string_view>();
    }
    // If `end` is still npos, the file ends without a line end, so all the rest is the line.
    auto line = text_.ahead().substr(0, end);
    text_.skip(end == ahead.npos ? line.size() : end + 1);
    ++line_;
    if (line.ends_with('\r')) line.remove_suffix(1);
    if (!line.empty()) return std::optional(line);
  }
}

/// Checks the header or the trailer against its form. If it states the number of rows, that is
/// kept in `expected_`, for `finish` to check.
result<void> line_reader::check_edge(const configs::fixed_form& form, const char* name,
                                     std::string_view line) {
  const auto parts = form.match(line);
  if (!parts)
    return text_.failure(errc::malformed, line_,
                         "is not the " + std::string(name) + " that the mapping describes");
  const auto count = parts->find(configs::lines_part);
  if (count == parts->end()) return {};
  std::uint64_t lines = 0;
  const auto& digits = count->second;
  const auto [end, failed] =
      std::from_chars(digits.data(), digits.data() + digits.size(), lines);
  if (failed != std::errc() || end != digits.data() + digits.size()
      || (expected_ && *expected_ != lines))
    return text_.failure(errc::malformed, line_,
                         "header and trailer have different numbers of lines");
  expected_ = lines;
  return {};
}

result<bool> line_reader::finish() {
  if (form_.trailer) {
    if (!has_held_) return text_.failure(errc::malformed, line_, "the trailer is missing");
    TALLYMESH_CHECK(check_edge(*form_.trailer, "trailer", held_));
  }
  if (expected_ && *expected_ != rows_)
    return text_.failure(errc::malformed, line_,
                         "the file has " + std::to_string(rows_) + " records, but says "
                             + std::to_string(*expected_));
  return false;
}

/// Whether the line is "(3 rows)", as psql writes it below its rows.
static bool is_row_count(std::string_view line, std::uint64_t rows) {
  return trim(line) == "(" + std::to_string(rows) + (rows == 1 ? " row)" : " rows)");
}

void line_reader::split_separated(text::text_row& out) const {
  for (std::string_view rest = row_;;) {
    const auto end = std::min(rest.find(form_.separator), rest.size());
    out.cells.push_back(rest.substr(0, end));
    if (end == rest.size() || out.cells.size() > columns_.size()) break;
    rest.remove_prefix(end + form_.separator.size());
  }
  if (out.cells.size() != columns_.size())
    out.problem = "expected " + std::to_string(columns_.size()) + " fields";
}

/// The widths of a mapping's record count bytes in the encoding of the file, but the line is
/// UTF-8 by now. This is the width that the character had in the file.
std::size_t line_reader::bytes_in_file(std::string_view character) {
  if (character.size() == 1 || encoding() == text::utf8) return character.size();
  if (encoding().starts_with("UTF-")) return 1; // such files count characters
  auto found = character_bytes_.find(character);
  if (found == character_bytes_.end()) {
    const auto raw = text::encoded(std::string(character), encoding());
    found = character_bytes_.emplace(character, raw ? raw->size() : 1).first;
  }
  return found->second;
}

void line_reader::split_record(text::text_row& out) {
  std::string_view rest = row_;
  for (const auto& part : form_.record->parts()) {
    std::size_t size = 0, width = 0;
    while (width < part.width && size < rest.size()) {
      const auto step = std::max<std::size_t>(first_code_point(rest.substr(size)).size, 1);
      width += bytes_in_file(rest.substr(size, step));
      size += step;
    }
    const bool is_literal = part.width == 0;
    const bool fits = is_literal ? rest.starts_with(part.text) : width == part.width;
    if (!fits) {
      out.problem = "the line does not fit the mapping's record at " + part.text;
      return;
    }
    if (part.width > 0) out.cells.push_back(trim(rest.substr(0, size), " "));
    rest.remove_prefix(part.width > 0 ? size : part.text.size());
  }
  if (!configs::is_blank(rest)) out.problem = "the line is longer than the mapping's record";
}

/// A value begins or ends where its name does, and is below no other name.
void line_reader::split_aligned(text::text_row& out) const {
  out.cells.resize(columns_.size());
  for (const auto& each : aligned_texts(row_)) {
    // The only name that the text can belong to is the first one that ends after its beginning.
    const auto name = std::ranges::upper_bound(names_, each.begin, {}, &aligned_text::end);
    const auto at = static_cast<std::size_t>(name - names_.begin());
    if (name != names_.end() && (name->begin == each.begin || name->end == each.end)
        && (at + 1 == names_.size() || each.end <= names_[at + 1].begin)
        && out.cells[at].empty()) {
      out.cells[at] = each.content;
      continue;
    }
    // The row keeps its first text, because that is the only cell of an invalid row that
    // `row_reader` reads.
    out.cells.assign(1, aligned_texts(row_).front().content);
    out.problem = configs::in_quotes(each.content)
                  + " is not aligned with the name of a column; describe the widths in a "
                    "mapping, with `record` in [[file]]";
    return;
  }
}

void line_reader::split(text::text_row& out) {
  out.cells.clear();
  out.problem.clear();
  if (is_aligned())
    split_aligned(out);
  else if (form_.record)
    split_record(out);
  else
    split_separated(out);
  out.problem_code = out.problem.empty() ? "" : "cell_count";
  if (!out.problem.empty()) return;
  if (!is_utf8(row_))
    out.problem = "invalid characters";
  else if (row_.find('\0') != row_.npos)
    out.problem = text::nul_fault;
}

result<bool> line_reader::next(text::text_row& out) {
  for (;;) {
    TALLYMESH_TRY(const auto line, next_line());
    const bool is_first_line = !is_started_;
    is_started_ = true;
    if (is_first_line && form_.header) {
      TALLYMESH_CHECK(check_edge(*form_.header, "header", line.value_or("")));
      continue;
    }
    // At the end of the file, the held line is the trailer if there is one. Otherwise it is the
    // last row, which is returned first.
    if (!line && (form_.trailer || !has_held_)) return finish();
    // The new line is held back, since it may be the trailer. The one before it is the row.
    row_ = std::exchange(held_, std::string(line.value_or("")));
    const bool had_row = std::exchange(has_held_, line.has_value());
    out.line = std::exchange(held_line_, line_);
    if (!had_row) continue;
    // Aligned tables often have a line of dashes below their names.
    const bool is_rule = rows_ == 0 && row_.find_first_not_of("-= ") == row_.npos;
    if (is_aligned() && (is_rule || configs::is_blank(row_) || is_row_count(row_, rows_)))
      continue;
    ++rows_;
    split(out);
    return true;
  }
}

} // namespace tallymesh::tally
