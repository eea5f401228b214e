#include "tools/tables/source/json_rows.hpp"

#include "messages/base/bytes.hpp"
#include "messages/text/csv.hpp"
#include "tools/common/mesh.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

constexpr std::string_view whitespace = " \t\r\n";

/// The end of the JSON value that `text` starts with, or npos if it continues after it. Does
/// not check the value.
std::size_t end_of_value(std::string_view text) {
  std::size_t depth = 0;
  bool quoted = false;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (quoted) {
      if (c == '\\') ++i;
      quoted = c != '"';
    } else if (c == '"') {
      quoted = true;
    } else if (c == '{' || c == '[') {
      ++depth;
    } else if (c == '}' || c == ']') {
      if (depth == 0) return i;
      if (--depth == 0) return i + 1;
    } else if (depth == 0 && (c == ',' || whitespace.find(c) != whitespace.npos)) {
      return i;
    }
  }
  return text.npos;
}

} // namespace

std::string without_remarks(std::string_view object) {
  // The name of each remark begins with #, so most objects need no closer look.
  if (object.find("\"#") == object.npos) return std::string(object);
  std::string members;
  auto rest = object.substr(object.find('{') + 1);
  // Each member: its name, a colon, its value, and a comma or the closing brace.
  for (auto start = rest.find('"'); start != rest.npos; start = rest.find('"')) {
    rest.remove_prefix(start);
    std::size_t end = 1;
    while (rest[end] != '"')
      end += rest[end] == '\\' ? 2 : 1;
    const auto name = rest.substr(1, end - 1);
    end = rest.find_first_not_of(whitespace, rest.find(':', end) + 1);
    end += end_of_value(rest.substr(end));
    if (!text::is_remark(name)) {
      if (!members.empty()) members += ',';
      members += rest.substr(0, end);
    }
    rest.remove_prefix(end);
  }
  return "{" + members + "}";
}

error json_reader::failure(errc code, std::string_view problem) const {
  return text_.failure(code, line_, problem);
}

void json_reader::skip(std::size_t count) {
  const auto text = text_.ahead().substr(0, count);
  line_ += static_cast<std::size_t>(std::count(text.begin(), text.end(), '\n'));
  text_.skip(count);
}

void json_reader::check(json_row& row) const {
  if (!text_.is_checked() && !is_utf8(row.object)) {
    row.problem = "invalid " + text_.encoding();
    return;
  }
  const auto parsed = parse_json(row.object);
  if (!parsed)
    row.problem = parsed.error().context;
  else if (!parsed->is_object())
    row.problem = "expected a JSON object";
}

result<bool> json_reader::next(json_row& out) {
  out = {};
  return by_line_ ? next_line(out) : next_element(out);
}

result<bool> json_reader::next_line(json_row& out) {
  for (std::size_t searched = 0;;) {
    const auto text = text_.ahead();
    auto end = text.find('\n', searched);
    if (std::min(end, text.size()) > text::row_limits::max_row_bytes)
      return failure(errc::too_large, "the line is larger than 256 KiB");
    if (end == text.npos) {
      searched = text.size();
      TALLYMESH_TRY(const bool more, text_.more());
      if (more) continue;
      if (text_.ahead().empty()) return false;
      end = text_.ahead().size();
    }
    out.line = line_;
    out.object = text_.ahead().substr(0, end);
    skip(std::min(end + 1, text_.ahead().size()));
    searched = 0;
    if (out.object.find_first_not_of(whitespace) == out.object.npos) continue;
    if (out.object.back() == '\r') out.object.remove_suffix(1);
    check(out);
    return true;
  }
}

/// Skips whitespace. Returns 0 at the end of the file.
result<char> json_reader::next_character() {
  for (;;) {
    const auto text = text_.ahead();
    const auto found = text.find_first_not_of(whitespace);
    skip(std::min(found, text.size()));
    if (found != text.npos && text[found] == '\0')
      return failure(errc::malformed, text::nul_fault);
    if (found != text.npos) return text[found];
    TALLYMESH_TRY(const bool more, text_.more());
    if (!more) return '\0';
  }
}

result<bool> json_reader::next_element(json_row& out) {
  TALLYMESH_TRY(char c, next_character());
  if (position_ == position::start) {
    position_ = c == '[' ? position::first : position::sequence;
    if (c == '[') {
      skip(1);
      TALLYMESH_TRY(c, next_character());
    }
  }
  if (c == ']' && (position_ == position::first || position_ == position::between)) {
    position_ = position::after;
    skip(1);
    TALLYMESH_TRY(c, next_character());
  }
  if (c == '\0' && (position_ == position::after || position_ == position::sequence))
    return false;
  if (c == '\0') return failure(errc::malformed, "the array has no end");
  if (position_ == position::after)
    return failure(errc::malformed, "text after the end of the array");
  if (position_ == position::between) {
    if (c != ',') return failure(errc::malformed, "expected a comma between two objects");
    skip(1);
    TALLYMESH_TRY(c, next_character());
  }
  if (position_ == position::first) position_ = position::between;

  for (;;) {
    const auto text = text_.ahead();
    auto end = end_of_value(text);
    if (std::min(end, text.size()) > text::row_limits::max_row_bytes)
      return failure(errc::too_large, "the object is larger than 256 KiB");
    if (end == text.npos) {
      TALLYMESH_TRY(const bool more, text_.more());
      if (more) continue;
      end = text_.ahead().size();
    }
    if (end == 0) return failure(errc::malformed, "expected a JSON object");
    out.line = ++elements_; // an array can be in one line
    out.object = text_.ahead().substr(0, end);
    skip(end);
    check(out);
    return true;
  }
}

} // namespace tallymesh::tally
