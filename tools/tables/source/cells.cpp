#include "tools/tables/source/cells.hpp"

#include "tools/tables/source/exports.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>

namespace tallymesh::tally {

namespace {

using configs::field_rule, configs::reading_as, contracts::field_kind, text::cell_type;

error cell_fault(std::string why) { return make_error(errc::malformed, std::move(why)); }

bool is_time_type(cell_type type) {
  return type == cell_type::date || type == cell_type::local_datetime
         || type == cell_type::datetime;
}

/// 12 for 12.00; other numbers stay as they are.
std::string_view without_zero_fraction(std::string_view number) {
  const auto point = number.find('.');
  const bool is_whole = number.find_first_not_of(".0", point) == number.npos;
  return is_whole ? number.substr(0, point) : number;
}

/// 46.63 for 46.63000000000102, the result of a subtraction in a spreadsheet.
std::string without_residue(std::string_view number, int decimals) {
  constexpr double max_residue = 1e-8, max_number = 1e9;
  constexpr int max_decimals = 6;            // more could not be told from a residue
  constexpr std::size_t min_characters = 14; // a shorter number was typed
  double exact = 0, rounded = 0;
  std::from_chars(number.begin(), number.end(), exact);
  const auto point_and_fraction = number.substr(std::min(number.find('.'), number.size()));
  if (decimals > max_decimals || number.size() < min_characters || std::abs(exact) >= max_number
      || std::ssize(point_and_fraction) <= decimals + 1)
    return std::string(number);
  char text[32];
  auto* end =
      std::to_chars(text, std::end(text), exact, std::chars_format::fixed, decimals).ptr;
  std::from_chars(text, end, rounded);
  if (std::abs(exact - rounded) >= max_residue) return std::string(number);
  return rounded == 0 ? "0" : std::string(text, end);
}

result<std::string> read_number_cell(const field_rule& rule, std::optional<field_kind> target,
                                     std::string_view stored) {
  const auto cleaned = rule.residue_after ? without_residue(stored, *rule.residue_after) : "";
  std::string_view number = rule.residue_after ? cleaned : stored;
  if (target == field_kind::bytes) return cell_fault("is a number, but the field has bytes");
  // Integers and booleans need a whole number, which a database can write as 12.00. A rule with
  // `decimals` also takes only whole numbers: it reads 1250 as 12.50.
  if (target == field_kind::int64 || target == field_kind::boolean || rule.decimals > 0)
    number = without_zero_fraction(number);
  // MySQL and SQLite have no other booleans.
  if (target == field_kind::boolean && (number == "0" || number == "1"))
    return number == "1" ? "true" : "false";
  // A typed number never has a decimal comma, so that part of the rule must not apply.
  if (!rule.decimal_comma) return configs::read_value(rule, number);
  return configs::read_value({.as = rule.as, .decimals = rule.decimals}, number);
}

result<std::string> read_time_cell(const field_rule& rule, std::optional<field_kind> target,
                                   std::string_view time, cell_type type) {
  auto as = rule.as;
  if (as == reading_as::automatic && target == field_kind::date) as = reading_as::date;
  if (as == reading_as::automatic && target == field_kind::datetime) as = reading_as::datetime;
  if (as == reading_as::automatic && target == field_kind::local_datetime)
    as = reading_as::local_datetime;
  if (as == reading_as::date && type == cell_type::datetime)
    return cell_fault("is a moment, whose day depends on a time zone; make a date of it in the "
                      "query");
  return configs::read_value({.as = as, .zone = rule.zone}, time);
}

result<std::string> read_present_cell(const field_rule& rule, std::optional<field_kind> target,
                                      std::string_view text, cell_type type) {
  if (text::is_unreadable(type))
    return error{errc::malformed, std::string(text),
                 type == cell_type::rounded ? "rounded" : "bad_cell"};
  if (type == cell_type::untyped && text == unreadable_mark)
    return cell_fault("the original cell could not be read; enter its value");
  if (rule.values) return configs::read_value(rule, text);
  // `automatic` refuses texts such as 1.10101E+17, which a spreadsheet has rounded. A text of a
  // database has not been through one, so it is taken as it is.
  if (type == cell_type::text && rule.as == reading_as::automatic)
    return configs::read_value({.as = reading_as::text, .trim = rule.trim}, text);
  if (type == cell_type::number) return read_number_cell(rule, target, text);
  if (is_time_type(type)) return read_time_cell(rule, target, text, type);
  if (type == cell_type::bytes
      && (target.value_or(field_kind::bytes) != field_kind::bytes || !reads_text(rule.as)))
    return cell_fault("is binary, but the field is not; convert it in the query");
  if (rule.as == reading_as::automatic && target == field_kind::datetime)
    if (auto time = configs::read_value({.as = reading_as::datetime, .zone = rule.zone}, text))
      return time;
  auto read = configs::read_value(rule, text);
  // For an integer, 5.0 is 5. But 5.000 may mean 5000, so it keeps its zeros.
  if (read && rule.as == reading_as::number && target == field_kind::int64
      && !read->ends_with(".000"))
    return std::string(without_zero_fraction(*read));
  return read;
}

} // namespace

result<std::optional<std::string>> read_cell(const configs::bound_rule& bound,
                                             std::optional<field_kind> target,
                                             const text::text_row& row) {
  using configs::blank_as;
  const auto& rule = bound.rule;
  const bool is_constant = rule.column.empty();
  const auto text = is_constant ? std::string_view(rule.constant) : row.cells[bound.column];
  const auto type = is_constant ? cell_type::untyped : row.type(bound.column);
  if (type == cell_type::null) return std::nullopt;
  if (type == cell_type::untyped && !is_constant && rule.as != reading_as::text)
    if (auto exact = unmarked_text(text)) {
      if (!rule.values && rule.as == reading_as::automatic) return exact;
      TALLYMESH_TRY(exact, configs::read_value(rule, *exact));
      return exact;
    }
  // A database has NULL for a missing value, so its blank text is usually a value. It counts as
  // blank only if the mapping says so, or if a number or a time is expected.
  const bool checks_blank_text = rule.blank == blank_as::missing || !reads_text(rule.as);
  const bool can_be_blank = (type == cell_type::untyped && !is_constant)
                            || (type == cell_type::text && checks_blank_text);
  if (can_be_blank && configs::is_blank(text))
    return rule.blank == blank_as::empty ? std::optional<std::string>("") : std::nullopt;
  TALLYMESH_TRY(auto value, read_present_cell(rule, target, text, type));
  return std::optional(std::move(value));
}

void drop_residues(configs::field_rule& rule, const contracts::field& target) {
  // With `decimals`, the cell holds a whole number of small units, such as cents.
  if (target.is_exact_number()) rule.residue_after = rule.decimals > 0 ? 0 : target.scale;
}

std::vector<std::string> untyped_cells(const std::vector<configs::bound_rule>& rules,
                                       const text::text_row& row) {
  std::vector<std::string> cells(row.cells.begin(), row.cells.end());
  // The row has no types if it comes from a text file.
  if (row.types.size() != cells.size()) return cells;
  for (std::size_t i = 0; i < cells.size(); ++i)
    if (text::is_unreadable(row.types[i])) cells[i] = unreadable_mark;
  for (const auto& [rule, column] : rules) {
    if (rule.column.empty() || rule.values || reads_text(rule.as)) continue;
    const std::string text(row.cells[column]);
    if (row.types[column] == cell_type::number && rule.decimal_comma)
      std::ranges::replace(cells[column], '.', ',');
    // A typed time begins with YYYY-MM-DD, but as a text it is read in the order of the rule.
    if (!is_time_type(row.types[column]) || rule.order == configs::day_order::ymd) continue;
    const auto month = text.substr(5, 2), day = text.substr(8, 2);
    cells[column] =
        (rule.order == configs::day_order::dmy ? day + "/" + month : month + "/" + day) + "/"
        + text.substr(0, 4) + text.substr(10);
  }
  return cells;
}

} // namespace tallymesh::tally
