#include "configs/mapping/field_rule.hpp"

#include "configs/mapping/amounts.hpp"

#include <algorithm>
#include <boost/json.hpp>

namespace tallymesh::configs {

namespace {

std::string_view without_whitespace(std::string_view text) {
  constexpr std::string_view wide_space = "\xE3\x80\x80"; // U+3000, of Chinese text
  while (!text.empty()) {
    if (const auto start = text.find_first_not_of(" \t\r\n"); start != 0)
      text.remove_prefix(std::min(start, text.size()));
    else if (text.starts_with(wide_space))
      text.remove_prefix(wide_space.size());
    else
      break;
  }
  for (;;) {
    // If the text is only whitespace, `last` is npos + 1, which is 0.
    if (const auto last = text.find_last_not_of(" \t\r\n") + 1; last != text.size())
      text = text.substr(0, last);
    else if (text.ends_with(wide_space))
      text.remove_suffix(wide_space.size());
    else
      return text;
  }
}

result<std::string> read_time(const field_rule& rule, std::string_view text) {
  TALLYMESH_TRY(const auto time, parse_time(text, rule.order));
  if (rule.as == reading_as::date) {
    if (!time.civil.is_midnight()) return error{errc::malformed, "is not a date", "not_a_date"};
    return time.civil.date_text();
  }
  if (rule.as == reading_as::local_datetime) {
    if (time.offset_s)
      return error{errc::malformed, "has an offset from UTC, but the field has no zone",
                   "not_a_date"};
    return time.civil.text();
  }
  TALLYMESH_TRY(const auto utc, to_utc(time, rule.zone));
  return utc.text() + "Z";
}

/// "1250" with two decimals is 12.50.
std::string with_point(std::string digits, std::size_t decimals) {
  const std::size_t first = digits.starts_with('-') ? 1 : 0;
  while (digits.size() <= first + decimals)
    digits.insert(first, 1, '0');
  return digits.insert(digits.size() - decimals, 1, '.');
}

/// Removes thousands separators, but only if they stand before each group of three digits. So
/// with a decimal point, "12,50" is refused, instead of being read as 1250.
std::optional<std::string> read_number(const field_rule& rule, std::string_view text) {
  const char point = rule.decimal_comma ? ',' : '.', thousands = rule.decimal_comma ? '.' : ',';
  const auto amount = split_amount(text);
  std::string out = amount.is_negative ? "-" : "";
  text = amount.digits;
  const auto end = std::min(text.find(point), text.size());
  const auto whole = text.substr(0, end);
  const auto fraction = text.substr(std::min(end + 1, text.size()));
  // From the first separator on, every fourth character must be one: "1,234,567".
  const auto first = std::min(whole.find(thousands), whole.size());
  for (std::size_t i = 0; i < whole.size(); ++i) {
    const bool is_separator = i >= first && (i - first) % 4 == 0;
    if (is_separator ? whole[i] != thousands : !is_digit(whole[i])) return std::nullopt;
    if (!is_separator) out += whole[i];
  }
  if (whole.empty()) return std::nullopt;
  if (first < whole.size()) { // it has separators
    const bool is_first_group_valid = first >= 1 && first <= 3 && whole[0] != '0';
    const bool is_last_group_complete = (whole.size() - first) % 4 == 0;
    if (!is_first_group_valid || !is_last_group_complete) return std::nullopt;
  }
  if (end == text.size()) return rule.decimals > 0 ? with_point(out, rule.decimals) : out;
  // A rule with `decimals` reads whole numbers of a small unit, so it allows no fraction.
  if (rule.decimals > 0 || fraction.empty()
      || !std::all_of(fraction.begin(), fraction.end(), is_digit))
    return std::nullopt;
  return out + "." + std::string(fraction);
}

/// The context of an error continues a sentence that begins with the text.
result<std::string> convert_text(const field_rule& rule, std::string_view text) {
  const bool is_text = rule.as == reading_as::automatic || rule.as == reading_as::text;
  if (rule.trim || !is_text) text = without_whitespace(text);
  if (rule.values) {
    const auto found = rule.values->find(text);
    if (found == rule.values->end())
      return error{errc::malformed, "is not in the table of its values", "unknown_choice"};
    text = found->second;
  }
  switch (rule.as) {
  case reading_as::automatic:
    if (is_rounded_number(text))
      return error{errc::malformed,
                   "was rounded by a spreadsheet; format the column as "
                   "text there and enter it again",
                   "rounded"};
    break;
  case reading_as::text:
    break;
  case reading_as::number:
    if (auto number = read_number(rule, text)) return std::move(*number);
    return error{errc::malformed, "is not a number", "not_a_number"};
  case reading_as::date:
  case reading_as::datetime:
  case reading_as::local_datetime:
    return read_time(rule, text);
  }
  return std::string(text);
}

} // namespace

void append_quoted(std::string& out, std::string_view text) {
  const bool is_plain = std::none_of(text.begin(), text.end(), [](char c) {
    return static_cast<unsigned char>(c) < ' ' || c == '"' || c == '\\' || c == '\x7F';
  });
  if (is_plain)
    ((out += '"') += text) += '"';
  else
    out += boost::json::serialize(boost::json::value(text));
}

result<std::optional<std::string>> mapped_value(const field_rule& rule, std::string_view text) {
  using mapped = std::optional<std::string>;
  if (!rule.column.empty() && is_blank(text))
    return rule.blank == blank_as::empty ? mapped("") : mapped();
  TALLYMESH_TRY(auto converted, read_value(rule, rule.column.empty() ? rule.constant : text));
  return mapped(std::move(converted));
}

std::string append_value(const field_rule& rule, std::string_view text, std::string& json) {
  const auto mapped = mapped_value(rule, text);
  if (!mapped) return mapped.error().context;
  if (*mapped)
    append_quoted(json, **mapped);
  else
    json += "null";
  return {};
}

bool is_blank(std::string_view text) { return without_whitespace(text).empty(); }

bool is_rounded_number(std::string_view text) {
  const auto exponent = text.rfind("E+");
  // "E+" must be followed by at least two digits, as spreadsheets write it.
  if (exponent == text.npos || exponent == 0 || exponent + 4 > text.size()) return false;
  const std::size_t sign_bytes = text[0] == '-' ? 1 : 0;
  const auto number = text.substr(sign_bytes, exponent - sign_bytes);
  const auto power = text.substr(exponent + 2);
  return !number.empty() && is_digit(number[0])
         && number.find_first_not_of("0123456789.,") == number.npos
         && std::all_of(power.begin(), power.end(), is_digit);
}

result<std::string> read_value(const field_rule& rule, std::string_view text) {
  auto value = convert_text(rule, text);
  if (value) return value;
  return error{errc::malformed, in_quotes(text) + " " + value.error().context,
               value.error().reason};
}

} // namespace tallymesh::configs
