#include "tools/tables/source/xlsx/number_format.hpp"

#include "messages/base/ascii.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::xlsx {

namespace {

constexpr std::size_t max_sections = 3; ///< a fourth one is for texts
constexpr std::size_t max_code_digits = 64;

bool has_any(std::string_view text, std::string_view characters) {
  return text.find_first_of(characters) != text.npos;
}

bool has_word(std::string_view text, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(words, [&](auto word) { return text.find(word) != text.npos; });
}

void erase_all(std::string& text, std::string_view word) {
  for (auto at = text.find(word); at != text.npos; at = text.find(word, at))
    text.erase(at, word.size());
}

/// Removes the text up to `end` from `code`, with `end`.
std::string_view take_until(std::string_view& code, char end) {
  const auto taken = code.substr(0, code.find(end));
  code.remove_prefix(std::min(taken.size() + 1, code.size()));
  return taken;
}

/// Colours and locales are in brackets too, but say nothing about the value.
void read_brackets(std::string_view content, format_section& out) {
  if (content.empty()) return;
  // [h], [mm] and [ss] show elapsed time, which can be more than a day.
  if (has_any(content.substr(0, 1), "hms")
      && content.find_first_not_of(content[0]) == content.npos)
    out.kind = number_kind::duration;
  const auto comparison = content.substr(0, content.find_first_not_of("<>="));
  if (comparison.empty()) return;
  out.comparison = comparison;
  content.remove_prefix(
      std::min(content.find_first_not_of(' ', comparison.size()), content.size()));
  std::from_chars(content.data(), content.data() + content.size(), out.limit);
}

/// Removes a section from `code`. Returns its symbols without literal text: what is in quotes,
/// and the character after a backslash, after _ (a gap of its width) or after * (a filler).
std::string take_symbols(std::string_view& code, format_section& out) {
  std::string symbols;
  while (!code.empty()) {
    const char c = code.front();
    code.remove_prefix(1);
    if (c == ';') break;
    if (c == '"')
      take_until(code, '"');
    else if (c == '[')
      read_brackets(take_until(code, ']'), out);
    else if (c == '\\' || c == '_' || c == '*')
      code.remove_prefix(code.empty() ? 0 : 1);
    else
      symbols += c;
  }
  return symbols;
}

void classify(std::string symbols, format_section& out) {
  if (out.kind == number_kind::duration) return;
  if (has_word(symbols, {"general", "standard", "boolean"})) return;
  erase_all(symbols, "am/pm");
  // Zeros after the seconds are their fraction.
  for (auto at = symbols.find("s.0"); at != symbols.npos; at = symbols.find("s.0", at))
    symbols.erase(at + 1, symbols.find_first_not_of('0', at + 2) - at - 1);
  // Letters beside digits are a unit, unless they can only be parts of a date.
  if (has_any(symbols, "0#?") && !has_word(symbols, {"yy", "dd", "hh", ":mm"})) {
    const auto zeros = static_cast<std::size_t>(std::ranges::count(symbols, '0'));
    // Several zeros pad a whole number, unless the format has separators, a percent sign, a
    // fraction (?) or an exponent.
    if (zeros > 1 && !has_any(symbols, ".,%?e"))
      out.code_digits = std::min(zeros, max_code_digits);
    return;
  }
  // m is the month unless it stands with hours or seconds. e is the year of an era, and aaa the
  // day of the week.
  const bool has_time = has_any(symbols, "hs");
  if (has_any(symbols, has_time ? "yde" : "ydem") || symbols.find("aaa") != symbols.npos)
    out.kind = number_kind::date;
  else if (has_time)
    out.kind = number_kind::time;
}

bool meets_condition(double value, const format_section& section) {
  char relation = '=';
  if (value < section.limit)
    relation = '<';
  else if (value > section.limit)
    relation = '>';
  return section.comparison.find(relation) != std::string::npos;
}

} // namespace

number_format::number_format(std::string_view code) {
  constexpr std::size_t max_code_bytes = 1024; // spreadsheets allow 255 characters
  const auto lower = to_lower(code.substr(0, max_code_bytes));
  std::string_view rest = lower;
  do {
    format_section section;
    auto symbols = take_symbols(rest, section);
    // A section with @ is for texts, and it is always the last one.
    if (has_any(symbols, "@") && !sections_.empty()) break;
    classify(std::move(symbols), section);
    sections_.push_back(std::move(section));
  } while (!rest.empty() && sections_.size() < max_sections);
  // Without conditions, the sections are for positive numbers, negative ones and zero.
  if (sections_[0].comparison.empty())
    sections_[0].comparison = sections_.size() == max_sections ? ">" : ">=";
  if (sections_.size() == max_sections && sections_[1].comparison.empty())
    sections_[1].comparison = "<";
}

number_format number_format::built_in(std::uint32_t id) {
  const auto within = [id](std::uint32_t first, std::uint32_t last) {
    return id >= first && id <= last;
  };
  // 27 to 36 and 50 to 58 are Chinese, Japanese and Korean, 71 to 81 Thai. Some are a date in
  // one language and a time in another. They count as times, which keep their day.
  if (id == 46 || id == 79) return number_format("[h]");
  if (within(18, 21) || within(32, 35) || within(45, 47) || within(52, 53) || within(55, 56)
      || within(75, 76) || within(78, 80))
    return number_format("h");
  if (within(14, 22) || within(27, 36) || within(50, 58) || within(71, 81))
    return number_format("d");
  return number_format("General");
}

const format_section& number_format::section_for(double value) const {
  // The last section is not searched: it applies if no other does.
  return *std::find_if(sections_.begin(), sections_.end() - 1,
                       [&](const auto& each) { return meets_condition(value, each); });
}

} // namespace tallymesh::tally::xlsx
