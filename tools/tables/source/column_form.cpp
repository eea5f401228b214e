#include "tools/tables/source/column_form.hpp"

#include "contracts/rows/dates.hpp"

#include <algorithm>
#include <array>

namespace tallymesh::tally {

void column_form::learn(std::string_view text) {
  const bool is_time = reads_date_or_time(rule_.as);
  if ((!is_time && rule_.as != reading_as::number) || !read_value(rule_, text)) return;
  if (!is_time) {
    has_thousands_ |= text.find(rule_.decimal_comma ? '.' : ',') != text.npos;
    return;
  }
  // Values are written in the zone of the mapping, so an offset is not part of the form.
  const auto time = configs::parse_time(text, rule_.order);
  if (time && time->offset_s) return;
  std::vector<time_part> parts;
  for (const char c : text.substr(std::min(text.find_first_of("0123456789"), text.size()))) {
    if (is_digit(c) && (parts.empty() || !parts.back().after.empty())) parts.emplace_back();
    if (is_digit(c))
      ++parts.back().width;
    else
      parts.back().after += c;
  }
  // The first example gives the separators. Later ones can only show that a number is not
  // padded: 2026/11/15 leaves that open, and 2026/11/5 settles it.
  if (time_.empty()) time_ = parts;
  if (time_.size() != parts.size()) return;
  for (std::size_t i = 0; i < parts.size(); ++i)
    time_[i].width = std::min(time_[i].width, parts[i].width);
}

result<std::string> column_form::write(std::string_view value) const {
  if (rule_.values) return translated(value);
  std::string text(value);
  if (rule_.as == reading_as::number) text = number(value);
  if (!reads_date_or_time(rule_.as)) return text;
  // The column's own form is tried first, then a complete one, and UTC last. When clocks are
  // put back, a local time occurs twice, and only an offset tells the two apart.
  auto in_utc = usual_time();
  in_utc.back().after = "Z";
  for (const auto& form : {time_, usual_time(), in_utc})
    if (auto converted = time(value, form)) return std::move(*converted);
  // No form fits. The caller reads each row back, so a wrong text does not go unnoticed.
  return text;
}

/// The text that the mapping translates to this value.
result<std::string> column_form::translated(std::string_view value) const {
  std::vector<std::string> found;
  for (const auto& [text, meaning] : *rule_.values)
    if (const auto read = read_value(rule_, text); read && *read == value)
      found.push_back(text);
  if (found.size() == 1) return found.front();
  std::string why = "no value of the mapping means " + configs::in_quotes(value);
  if (!found.empty())
    why = configs::in_quotes(found[0]) + " and " + configs::in_quotes(found[1]) + " both mean "
          + configs::in_quotes(value);
  return make_error(errc::bad_config, std::move(why));
}

std::string column_form::number(std::string_view value) const {
  const char point = rule_.decimal_comma ? ',' : '.',
             thousands = rule_.decimal_comma ? '.' : ',';
  std::string text(value);
  if (rule_.decimals > 0) return in_units(std::move(text));
  const auto end = std::min(text.find('.'), text.size());
  if (end < text.size()) text[end] = point;
  const std::size_t first = text.starts_with('-') ? 1 : 0;
  for (auto at = end; has_thousands_ && at > first + 3; at -= 3)
    text.insert(at - 3, 1, thousands);
  return text;
}

/// 12.50 as 1250, if the mapping reads it with two decimals.
std::string column_form::in_units(std::string value) const {
  const auto point = std::min(value.find('.'), value.size());
  auto fraction = value.substr(std::min(point + 1, value.size()));
  // A value with more decimals has no such form. It stays as it is, and the rule will refuse it
  // when it is read back.
  if (fraction.find_first_not_of('0', rule_.decimals) != fraction.npos) return value;
  fraction.resize(rule_.decimals, '0');
  auto digits = value.substr(0, point) + fraction;
  const std::size_t first = digits.starts_with('-') ? 1 : 0;
  // Leading zeros are removed, but one digit stays.
  const auto zeros = digits.find_first_not_of('0', first);
  return digits.erase(first, std::min(zeros, digits.size() - 1) - first);
}

/// For a column without an example.
std::vector<column_form::time_part> column_form::usual_time() const {
  std::vector<time_part> form{{2, "/"}, {2, "/"}, {4, ""}};
  if (rule_.order == day_order::ymd) form = {{4, "-"}, {2, "-"}, {2, ""}};
  if (rule_.as == reading_as::date) return form;
  form.back().after = " ";
  form.insert(form.end(), {{2, ":"}, {2, ":"}, {2, "."}, {3, ""}});
  return form;
}

/// Nothing if the value cannot be written in this form.
std::optional<std::string> column_form::time(std::string_view value,
                                             const std::vector<time_part>& form) const {
  const auto utc = configs::parse_time(value, day_order::ymd);
  if (!utc || form.empty()) return std::nullopt;
  const auto local =
      configs::from_utc(utc->civil, form.back().after == "Z" ? "Z" : rule_.zone).civil;
  const bool has_microseconds = local.microsecond % 1000 != 0;
  std::array parts{local.year,
                   local.month,
                   local.day,
                   local.hour,
                   local.minute,
                   local.second,
                   local.microsecond / (has_microseconds ? 1 : 1000)};
  if (rule_.order == day_order::dmy) std::swap(parts[0], parts[2]);
  if (rule_.order == day_order::mdy) std::rotate(&parts[0], &parts[1], &parts[3]);
  std::vector<std::string> numbers;
  for (const int part : parts)
    numbers.push_back(std::to_string(part));
  if (form[0].width == 8 && rule_.order == day_order::ymd) { // 20261105
    numbers[0] = std::to_string(local.year * 10000 + local.month * 100 + local.day);
    numbers.erase(numbers.begin() + 1, numbers.begin() + 3);
  }
  std::string text;
  for (std::size_t i = 0; i < std::min(form.size(), numbers.size()); ++i) {
    const bool is_fraction = i + 1 == numbers.size();
    const std::size_t fraction_digits = has_microseconds ? 6 : 3;
    const auto width = is_fraction ? fraction_digits : form[i].width;
    text += std::string(width - std::min(width, numbers[i].size()), '0') + numbers[i]
            + form[i].after;
  }
  // A form without seconds cannot hold every time.
  const auto read = read_value(rule_, text);
  return read && *read == contracts::without_zero_microseconds(std::string(value))
             ? std::optional(text)
             : std::nullopt;
}

} // namespace tallymesh::tally
