#include "tools/tables/source/footers.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/bytes.hpp"
#include "tools/cli/output.hpp"
#include "tools/tables/source/exports.hpp"

#include <algorithm>
#include <boost/algorithm/string/erase.hpp>
#include <boost/json.hpp>
#include <charconv>
#include <cmath>

namespace tallymesh::tally {

namespace {

constexpr std::int64_t billion = 1'000'000'000;

constexpr std::string_view chinese_totals[] = {"合计", "总计", "小计", "共计", "汇总",
                                               "合計", "總計", "小計", "共計"};
constexpr std::string_view english_totals[] = {"total", "totals", "subtotal", "sub-total",
                                               "grandtotal"};
constexpr std::string_view note_starts[] = {
    "制表",       "审核",       "复核",      "审批", "经办",       "填表",       "填报",
    "负责人",     "单位负责人", "签字",      "盖章", "备注",       "注",         "说明",
    "打印",       "导出",       "製表",      "審核", "preparedby", "reviewedby", "reviewer",
    "approvedby", "checkedby",  "signature", "note"};

/// What may follow one of `note_starts` within the same word, as in 审核人 or "notes".
constexpr std::string_view note_ends[] = {"",     "人",   "者", "单位", "部门",
                                          "时间", "日期", "意", "释",   "s"};

/// False for a word that only begins like the label of a note, such as "notebook".
bool is_note_word(std::string_view word) {
  return std::ranges::any_of(note_starts, [&](std::string_view each) {
    return word.starts_with(each)
           && std::ranges::count(note_ends, word.substr(each.size())) > 0;
  });
}

/// What a cell says about its row.
struct row_label {
  bool is_total = false;
  bool is_chinese = false;
  bool is_exact = false;    ///< "Total", but not "Total Energies" or "浙江小计"
  bool names_group = false; ///< "浙江小计"
  bool is_subtotal = false;
  bool is_note = false;
  bool has_colon = false;
  bool is_signature = false; ///< "审核人", "Reviewed by"
};

/// The label is what the cell has before a colon or a parenthesis. Case and spaces do not
/// matter, so "Grand Total" and "合 计" are exact.
row_label label_in(std::string_view content) {
  constexpr std::size_t max_label_bytes = 60;
  const auto colon = std::min(content.find(':'), content.find("："));
  const auto head =
      trim(content.substr(0, std::min({colon, content.find('('), content.find("（")})));
  if (head.empty() || head.size() > max_label_bytes) return {};
  // A single word that ends with a digit, as most keys do, is never taken for a label.
  if (configs::is_digit(head.back()) && head.find(' ') == head.npos) return {};
  const auto lower = to_lower(head);
  auto word = boost::erase_all_copy(lower, "\u3000");
  std::erase(word, ' ');
  row_label out;
  out.has_colon = colon != content.npos;
  const auto first_word = lower.substr(0, lower.find(' '));
  const bool has_name = first_word.ends_with("人") && is_note_word(first_word); // 审核人 李娜
  out.is_signature = has_name || word.ends_with("人") || word.ends_with("by");
  out.names_group =
      std::ranges::any_of(chinese_totals, [&](auto each) { return word.ends_with(each); });
  out.is_chinese = out.names_group || std::ranges::any_of(chinese_totals, [&](auto each) {
                     return word.starts_with(each);
                   });
  out.is_exact =
      std::ranges::count(chinese_totals, word) + std::ranges::count(english_totals, word) > 0;
  out.is_total = out.is_chinese || out.is_exact
                 || std::ranges::any_of(english_totals, [&](std::string_view each) {
                      return first_word == each || lower.substr(lower.rfind(' ') + 1) == each;
                    });
  // A label with further words, such as 浙江小计, may be about one group only. So it counts as
  // a subtotal too.
  out.is_subtotal = !out.is_exact || word.starts_with("小") || word.starts_with("sub");
  out.is_note = has_name || is_note_word(word);
  return out;
}

/// Excludes most cells faster than `label_in`.
bool may_name_total(std::string_view content) {
  constexpr std::string_view parts[] = {"计", "計", "总", "otal", "OTAL"};
  return std::ranges::any_of(parts,
                             [&](auto each) { return content.find(each) != content.npos; });
}

/// Whether the cell is blank, a dash, or unreadable, as one that is merged with the label is.
bool says_nothing(const text::text_row& row, std::size_t at) {
  constexpr std::string_view dashes[] = {"-", "--", "—", "——", "/"};
  return configs::is_blank(row.cells[at]) || text::is_unreadable(row.type(at))
         || std::ranges::count(dashes, trim(row.cells[at])) > 0;
}

/// Such a number needs no conversion, which saves time in each row.
bool is_plain_number(std::string_view number, bool decimal_comma) {
  const auto point = number.find('.');
  return configs::is_digits(number.substr(0, point))
         && (point == number.npos
             || (!decimal_comma && configs::is_digits(number.substr(point + 1))));
}

std::size_t first_filled(const text::text_row& row) {
  std::size_t at = 0;
  while (at < row.cells.size() && says_nothing(row, at))
    ++at;
  return at;
}

/// The kinds of characters at the beginning of a cell, as a number below 16.
std::size_t cell_form(const text::text_row& row, std::size_t at) {
  constexpr std::size_t digits = 1, lower_case = 2, only_upper_case = 4, not_ascii = 8;
  constexpr std::size_t max_bytes = 16;
  if (at >= row.cells.size() || text::is_unreadable(row.type(at))) return 0;
  std::size_t form = 0;
  for (const char c : row.cells[at].substr(0, max_bytes)) {
    if (configs::is_digit(c))
      form |= digits;
    else if (c >= 'a' && c <= 'z')
      form |= lower_case;
    else if (c >= 'A' && c <= 'Z')
      form |= only_upper_case;
    else if ((c & 0x80) != 0)
      form |= not_ascii;
  }
  return (form & lower_case) != 0 ? form & ~only_upper_case : form;
}

/// The first number in a text such as "共3笔" or "3 rows", but not in a code such as "K-3".
std::optional<std::uint32_t> count_in_text(std::string_view content) {
  const auto is_of_code = [](char c) {
    return (to_lower(c) >= 'a' && to_lower(c) <= 'z') || c == '-' || c == '_' || c == '.'
           || c == '/';
  };
  const auto start = content.find_first_of("0123456789");
  if (start == content.npos || (start > 0 && is_of_code(content[start - 1])))
    return std::nullopt;
  std::uint32_t count = 0;
  const auto [end, failed] = std::from_chars(content.begin() + start, content.end(), count);
  if (failed != std::errc() || (end != content.end() && is_of_code(*end))) return std::nullopt;
  return count;
}

bool has_text_mark(const text::text_row& row) {
  return std::ranges::any_of(row.cells, [](auto cell) { return cell.starts_with(text_mark); });
}

/// Footers often have fewer cells than the table, or some beside it.
bool is_legible(const text::text_row& row) {
  return row.problem.empty() || row.problem_code == "cell_count"
         || row.problem_code == "bad_cell";
}

constexpr std::string_view keep_footers_advice = "read it as a record with --keep-footers";

std::string with_footer_advice(const std::string& why) {
  return why + "; correct or remove it, or " + std::string(keep_footers_advice);
}

} // namespace

void footer_list::add(const text::text_row& row, bool is_total) {
  constexpr std::size_t max_listed = 20, max_text_bytes = 60;
  ++count;
  if (count > max_listed) return;
  const auto at = footer_finder::label_cell(row);
  const auto label = at < row.cells.size() ? row.cells[at] : "";
  // A comment is noted when it is read, which can be before the rows above it are judged.
  first.insert(std::ranges::upper_bound(first, row.line, {}, &entry::line),
               {row.line, valid_utf8(label.substr(0, max_text_bytes)), is_total});
}

std::string footer_list::summary() const {
  std::vector<std::string> parts;
  for (const auto& each : first)
    parts.push_back("line " + std::to_string(each.line) + " (" + cli::printable(each.text)
                    + (each.is_total ? ", agrees with the rows)" : ")"));
  if (count > first.size()) parts.push_back(cli::grouped(count - first.size()) + " more");
  return count == 0 ? "" : "left out as totals or notes: " + cli::joined(parts);
}

boost::json::value footer_list::to_json() const {
  boost::json::array lines;
  for (const auto& each : first)
    lines.push_back({{"line", each.line}, {"text", each.text}, {"is_total", each.is_total}});
  return {{"count", count}, {"first", std::move(lines)}};
}

footer_finder::footer_finder(const std::vector<std::string>& names,
                             const std::vector<configs::bound_rule>& rules,
                             std::vector<std::size_t> key)
    : key_columns_(std::move(key)), names_(names.begin(), names.end()) {
  for (const auto& each : names) {
    if (each == "#why") why_column_ = sums_.size();
    sums_.emplace_back().name = each;
  }
  for (const auto& each : rules) {
    if (each.rule.column.empty()) continue;
    sums_[each.column].is_used = true;
    sums_[each.column].decimal_comma |= each.rule.decimal_comma;
  }
}

std::optional<footer_finder::billionths> footer_finder::number_at(const text::text_row& row,
                                                                  std::size_t at) const {
  constexpr std::size_t max_whole_digits = 19, decimals = 9;
  const bool is_typed = row.type(at) == text::cell_type::number;
  if (at >= sums_.size() || (!is_typed && row.type(at) != text::cell_type::untyped))
    return std::nullopt;
  std::string_view number = row.cells[at];
  std::string converted;
  if (!is_typed && !is_plain_number(number, sums_[at].decimal_comma)) {
    auto read = configs::read_value(
        {.as = configs::reading_as::number, .decimal_comma = sums_[at].decimal_comma}, number);
    if (!read) return std::nullopt;
    converted = std::move(*read);
    number = converted;
  }
  const bool is_negative = number.starts_with('-');
  number.remove_prefix(is_negative ? 1 : 0);
  const auto point = std::min(number.find('.'), number.size());
  if (point > max_whole_digits) return std::nullopt;
  billionths out = 0;
  // This reads the digits before the point and nine after it. Missing decimals are zeros, and
  // further ones are cut off.
  for (std::size_t i = 0; i <= point + decimals; ++i)
    if (i != point) out = out * 10 + (i < number.size() ? number[i] - '0' : 0);
  return is_negative ? -out : out;
}

bool footer_finder::lacks_key(const text::text_row& row) const {
  return !key_columns_.empty() && std::ranges::all_of(key_columns_, [&](std::size_t at) {
    return at < row.cells.size() && row.cells[at].empty();
  });
}

bool footer_finder::has_number(const text::text_row& row) const {
  for (std::size_t i = 0; i < row.cells.size(); ++i)
    if (number_at(row, i)) return true;
  return false;
}

std::string footer_finder::sum_text(billionths sum) {
  std::string digits;
  for (auto rest = sum < 0 ? -sum : sum; rest > 0 || digits.size() < 10; rest /= 10)
    digits.insert(0, 1, static_cast<char>('0' + rest % 10));
  digits.insert(digits.size() - 9, 1, '.');
  digits.erase(digits.find_last_not_of('0') + 1);
  if (digits.ends_with('.')) digits.pop_back();
  return (sum < 0 ? "-" : "") + digits;
}

/// How far a stated total may be from the sum. One in whole cents can have been rounded, by
/// half a cent. Any other can have the residues of a spreadsheet.
footer_finder::billionths footer_finder::margin_of(billionths stated) {
  return stated % (billion / 100) == 0 ? billion / 200 : 1000;
}

/// Whether `stated` is the mean of its column, or a weighted one: the quotient of two other
/// cells of the row, also in percent.
bool footer_finder::is_average(const text::text_row& row, std::size_t at,
                               billionths stated) const {
  constexpr std::size_t max_operands = 32; // each pair of them is tried
  const auto& above = sums_[at];
  if (stated < above.least || stated > above.most) return false;
  // An average is usually rounded. So it may be off by half a unit of its last decimal, or by
  // 0.5 if it is a whole number.
  std::int64_t last_digit = billion;
  while (stated % last_digit != 0)
    last_digit /= 10;
  const auto is_quotient = [&](long double dividend, long double divisor) {
    return divisor != 0
           && std::abs(dividend / divisor - static_cast<long double>(stated))
                  <= last_digit / 2.0L + 1;
  };
  for (const auto& start : {partial_sum(), above.before_table, above.before_group})
    if (is_quotient(static_cast<long double>(above.sum - start.sum),
                    above.numbers - start.numbers))
      return true;
  std::vector<long double> operands;
  for (std::size_t i = 0; i < row.cells.size() && operands.size() < max_operands; ++i)
    if (const auto number = number_at(row, i); number && i != at)
      operands.push_back(static_cast<long double>(*number));
  for (const auto& dividend : operands)
    for (const auto& divisor : operands)
      if (&dividend != &divisor
          && (is_quotient(dividend * billion, divisor)
              || is_quotient(dividend * billion * 100, divisor)))
        return true;
  return false;
}

/// Checks the numbers of a row from `first_cell` on. There is no problem if at least one of
/// them agrees with the rows above, and none that must be a sum differs. A subtotal covers the
/// rows since the header or any earlier total. Another total does not begin at a subtotal.
footer_finder::total_check footer_finder::check_total(const text::text_row& row,
                                                      std::size_t first_cell,
                                                      bool is_subtotal) const {
  total_check out;
  std::string doubt; // counts only if no other cell agrees
  for (auto i = first_cell; i < row.cells.size(); ++i) {
    const auto stated = number_at(row, i);
    out.texts += !stated && !says_nothing(row, i);
    if (!stated) continue;
    ++out.numbers;
    const auto& above = sums_[i];
    const auto margin = margin_of(*stated);
    const auto& starts = is_subtotal ? above.starts : above.table_starts;
    // The number is a sum if the running sum was lower by this amount at one of the starts.
    const auto start = starts.lower_bound(above.sum - *stated - margin);
    const bool is_count =
        *stated == 0 ? record_starts_.contains(records_) : is_row_count(*stated);
    const bool is_sum = start != starts.end() && *start < above.sum - *stated + margin;
    // Zero is also the sum of no rows, so it proves nothing.
    if (is_sum && *stated == 0 && above.sum != 0) continue;
    // A column with numbers must state their sum. Below a column of texts, the number of rows
    // is the only thing that can agree.
    const bool is_positive_count = is_count && *stated > 0;
    if (above.numbers > 0 ? is_sum : is_positive_count) {
      ++out.agreeing;
      continue;
    }
    if (!out.problem.empty()) continue;
    const bool need_not_be_sum = is_count || !above.is_used || is_average(row, i, *stated);
    auto& complaint = need_not_be_sum ? doubt : out.problem;
    if (!complaint.empty()) continue;
    complaint = "column " + above.name + " says " + sum_text(*stated)
                + ", and the rows above add up to " + sum_text(above.sum);
    if (above.starts.size() > 1) complaint += " since the header";
  }
  if (out.problem.empty() && out.agreeing == 0)
    out.problem = doubt.empty() ? "it has no sum that could be checked" : doubt;
  return out;
}

/// A running number or the name of a group can come before the word: "浙江, 小计, 30.50".
std::size_t footer_finder::label_cell(const text::text_row& row) {
  constexpr std::size_t max_cells_before = 2;
  const auto first = first_filled(row);
  for (auto at = first + 1; at < row.cells.size() && at <= first + max_cells_before; ++at) {
    if (!may_name_total(row.cells[at]) || !label_in(row.cells[at]).is_exact) continue;
    const auto leading = label_in(row.cells[first]);
    return leading.is_total || leading.is_note ? first : at;
  }
  return first;
}

/// Judges a row by its words and numbers, wherever it is in the file. The cases are, in this
/// order: a word for a total behind a leading cell; such a word in the first filled cell;
/// numbers without a key; a note; and a line without numbers below a total. The less certain
/// the word is, the more the rest of the row must look like a total.
footer_finder::judgement footer_finder::judge(const text::text_row& row) const {
  const auto at = label_cell(row);
  if (at == row.cells.size()) return {};
  const auto label = label_in(row.cells[at]);
  const auto& refusal = with_footer_advice;
  if (at != first_filled(row)) {
    // Here the word can also be a value of a record, so the numbers decide.
    const auto checked = check_total(row, at + 1, /*is_subtotal=*/true);
    if (checked.problem.empty() && (label.is_chinese || (records_ > 1 && checked.texts == 0)))
      return {role::total, "", !label.is_subtotal};
    if (checked.problem.empty())
      return {role::unclear,
              refusal("this has the sum of the rows above, and texts like a record")};
    if (label.is_chinese && checked.numbers > 0)
      return {role::unclear, refusal("this looks like a total, but " + checked.problem),
              !label.is_subtotal};
  } else if (label.is_total) {
    const auto checked = check_total(row, at + 1, label.is_subtotal);
    const bool is_likely = (label.is_chinese && label.is_exact)
                           || (checked.texts == 0 && (label.is_chinese || label.is_exact));
    const bool is_plain_label = label.is_exact || label.names_group;
    // Below a single record, an equal amount is often chance, so only a likely label counts.
    if (checked.problem.empty()
        && (is_likely || (records_ > 1 && (is_plain_label || checked.texts == 0))))
      return {role::total, "", !label.is_subtotal};
    // With agreeing numbers, such a label was taken for a total above. So here they have a
    // problem. After this, only a weaker label with agreeing numbers is left to doubt.
    if (is_likely || (records_ > 1 && is_plain_label))
      return {role::unclear, refusal("this looks like a total, but " + checked.problem),
              !label.is_subtotal};
    if ((records_ > 1 || is_plain_label) && checked.problem.empty())
      return {role::unclear,
              refusal("this has the sum of the rows above, and texts like a record")};
  }
  if (records_ > 0 && lacks_key(row)) { // a spreadsheet's AutoSum has no label
    const auto checked = check_total(row, at, /*is_subtotal=*/true);
    if (checked.texts == 0 && checked.problem.empty() && records_ > 1) return {role::total};
    if (checked.texts == 0)
      return {role::unclear,
              refusal("this line has only numbers and no key"
                      + (checked.problem.empty() ? "" : "; " + checked.problem))};
  }
  if (label.is_note && is_below_table_ && (label.has_colon || label.is_signature))
    return {role::note};
  if (label.is_note && (is_below_total_ || label.has_colon) && !has_number(row)) {
    // Among records of texts only, nothing tells a note from them.
    if (std::ranges::any_of(sums_, [](const auto& x) { return x.numbers > x.others; }))
      return {role::note};
    return {role::unclear, refusal("this looks like a note below the table")};
  }
  if (is_below_total_ && !has_number(row))
    return {role::unclear, refusal("this line follows a total and has no number")};
  return {};
}

bool footer_finder::is_header(const text::text_row& row) const {
  // Joined files keep their byte order marks. A workbook adds "(B)" to blank or repeated names.
  const auto is_name = [](std::string_view cell, std::string_view name) {
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    if (cell.starts_with(byte_order_mark)) cell.remove_prefix(byte_order_mark.size());
    return cell == name
           || (name.starts_with(cell)
               && name.substr(cell.size()).starts_with(cell.empty() ? "(" : " ("));
  };
  return row.problem.empty()
         && std::ranges::equal(row.cells, sums_, is_name, {}, &column_sum::name);
}

bool footer_finder::is_reordered_header(const text::text_row& row) const {
  return std::ranges::all_of(row.cells, [&](auto cell) { return names_.contains(cell); })
         && std::set(row.cells.begin(), row.cells.end()).size() == sums_.size()
         && !is_header(row);
}

bool footer_finder::is_record(const text::text_row& row) const {
  return judge_at(row, row_place::among_records).is == role::record
         && !is_reordered_header(row);
}

bool footer_finder::is_unusual(const text::text_row& row, std::size_t at) const {
  return at >= sums_.size() || !sums_[at].forms.test(cell_form(row, at));
}

/// Whether the row begins unlike all rows above, up to its first filled cell.
bool footer_finder::has_unusual_label(const text::text_row& row) const {
  const auto label = first_filled(row);
  for (std::size_t i = 0; i <= label; ++i)
    if (is_unusual(row, i)) return true;
  return false;
}

/// Whether the row has, after its first filled cell, a text in a form that its column has had.
bool footer_finder::has_usual_text(const text::text_row& row) const {
  for (auto i = first_filled(row) + 1; i < row.cells.size(); ++i)
    if (!says_nothing(row, i) && !is_unusual(row, i) && !number_at(row, i)) return true;
  return false;
}

bool footer_finder::is_row_count(billionths stated) const {
  return stated > 0 && stated % billion == 0
         && record_starts_.contains(records_ - stated / billion);
}

/// If `stated` equals the smallest or the largest number of the column, the others cancel each
/// other. It then only repeats one number, so the result is 1.
std::size_t footer_finder::addends_of(const column_sum& above, billionths stated) {
  if (stated == 0) return 0;
  for (const auto& start : {above.before_group, above.before_table, partial_sum()}) {
    const auto excess = above.sum - start.sum - stated;
    if (excess > -margin_of(stated) && excess <= margin_of(stated))
      return stated == above.least || stated == above.most ? 1 : above.addends - start.addends;
  }
  return 0;
}

bool footer_finder::is_any_sum(billionths stated) const {
  return std::ranges::any_of(sums_,
                             [&](const auto& above) { return addends_of(above, stated) > 0; });
}

/// Whether the cell has the number of rows, also within a text, or the sum of any column.
bool footer_finder::names_total(const text::text_row& row, std::size_t at) const {
  if (const auto stated = number_at(row, at))
    // Below a single record, a 1 in the first column does not count as the number of rows.
    return (is_row_count(*stated) && (records_ > 1 || at > 0)) || is_any_sum(*stated);
  const auto count = count_in_text(row.cells[at]);
  return count && is_row_count(billionths(*count) * billion);
}

/// Among few rows, a record often has the sum of the others: 10, 20, 30. So the fewer numbers
/// and digits agree, the more the row must differ in form from those above.
bool footer_finder::has_totals(const text::text_row& row) const {
  constexpr std::size_t telling_addends = 3, telling_digits = 3;
  if (records_ == 0 || !is_legible(row)) return false;
  const bool is_label_unusual = has_unusual_label(row);
  const auto width = std::min(row.cells.size(), sums_.size());
  std::size_t addends = 0;
  bool is_telling = false, has_count = false, has_other_number = false;
  for (std::size_t i = 0; i < width; ++i) {
    const auto& above = sums_[i];
    if (above.numbers == 0 || std::ranges::count(key_columns_, i) > 0) continue;
    const auto stated = number_at(row, i);
    // A running number in the first column can equal the sum by chance: 1, 2, 3.
    const bool is_running_number = stated && i == 0 && *stated == above.most + billion;
    if (!stated || is_running_number || (*stated == 0 && above.sum == 0)) continue;
    if (const auto count = addends_of(above, *stated); count > 0) {
      auto digits = sum_text(*stated);
      std::erase(digits, '.');
      addends = std::max(addends, count);
      is_telling |= count >= telling_addends || trim(digits, "-0").size() >= telling_digits;
    } else if (is_row_count(*stated) && records_ > 1) {
      has_count = true;
    } else {
      if (!is_label_unusual) return false;
      has_other_number = true;
    }
  }
  // The evidence is weighed from strong to weak. A sum of several numbers is enough if the
  // label is unusual or the sum is unlikely to be chance. Anything less needs a row without the
  // usual texts of a record, and with a cell of an unusual form.
  if ((addends < 2 && !is_label_unusual) || has_text_mark(row)) return false;
  if (addends >= 2 && (is_label_unusual || is_telling)) return true;
  if (has_usual_text(row)) return false;
  for (std::size_t i = 0; i < width; ++i)
    if (is_unusual(row, i) && (addends >= 2 || names_total(row, i))) return true;
  return is_label_unusual && !has_other_number && (addends > 0 || has_count);
}

bool footer_finder::resembles_records(const text::text_row& row) const {
  if (!row.problem.empty()) return false;
  if (has_text_mark(row)) return true;
  if (!is_record(row)) return false;
  const bool lacks_numbers =
      !has_number(row) && std::ranges::any_of(sums_, [](const auto& column) {
        return column.numbers > column.others;
      });
  return !has_unusual_label(row) && !has_totals(row) && (!lacks_numbers || has_usual_text(row));
}

/// A file that was cut off ends with records, so what the user declares is checked too.
footer_finder::judgement footer_finder::judge_declared(const text::text_row& row) const {
  const auto refusal = [](const std::string& why) {
    return judgement{role::unclear, "this should be a line of the footer, but " + why
                                        + "; check that the file is complete, or "
                                        + std::string(keep_footers_advice)};
  };
  if (resembles_records(row)) return refusal("it looks like a record");
  // A summary can have headings of its own, so its numbers need not be below their columns.
  std::size_t numbers = 0, sums = 0, agreeing = 0;
  for (std::size_t i = 0; i < row.cells.size(); ++i) {
    const auto stated = number_at(row, i);
    if (!stated || *stated == 0) continue;
    ++numbers;
    const bool is_sum = is_any_sum(*stated);
    sums += is_sum;
    agreeing += is_sum || is_row_count(*stated);
  }
  if (agreeing == numbers) return {numbers > 0 || has_totals(row) ? role::total : role::note};
  if (row.cells.size() != sums_.size())
    return sums > 0 ? judgement{role::note}
                    : refusal("none of its numbers is the sum of a column");
  const auto checked = check_total(row, first_filled(row) + 1, /*is_subtotal=*/true);
  return checked.problem.empty() ? judgement{role::total} : refusal(checked.problem);
}

footer_finder::judgement footer_finder::judge_at(const text::text_row& row,
                                                 row_place at) const {
  if (!is_legible(row)) return {};
  if (is_header(row))
    return sums_.size() > 1
               ? judgement{.is = role::header, .problem = "", .ends_table = true}
               : judgement{role::unclear, with_footer_advice("this repeats the header")};
  // This file has the refused rows of an earlier run. Its last rows are no footer, and the rows
  // that a total belongs to are missing. So a row that was unclear then stays so.
  if (why_column_ && *why_column_ < row.cells.size()) {
    if (row.cells[*why_column_].ends_with(keep_footers_advice))
      return {role::unclear, "this was refused because it may be a footer; remove it, or "
                                 + std::string(keep_footers_advice)};
    at = row_place::among_records;
  }
  auto judged = judge(row);
  if (at == row_place::declared_footer && judged.is != role::total && judged.is != role::note)
    return judge_declared(row);
  if (at == row_place::last_with_totals && judged.is == role::record)
    return {role::unclear,
            "this looks like a footer, because it has the sum or the number of the rows above; "
            "leave it out with --footer-rows, or "
                + std::string(keep_footers_advice)};
  return judged;
}

void footer_finder::add(const text::text_row& row) {
  constexpr std::size_t max_others = 100; // then a column of texts costs no more time
  ++records_;
  if (row.cells.size() != sums_.size()) return;
  for (std::size_t i = 0; i < sums_.size(); ++i) {
    auto& above = sums_[i];
    above.forms.set(cell_form(row, i));
    if (above.others > max_others + above.numbers || says_nothing(row, i)) continue;
    const auto number = number_at(row, i);
    above.others += !number;
    if (!number) continue;
    if (above.numbers == 0) above.least = above.most = *number;
    ++above.numbers;
    above.least = std::min(above.least, *number);
    above.most = std::max(above.most, *number);
    above.sum += *number;
    above.addends += *number != 0;
  }
}

footer_finder::role footer_finder::take(text::text_row& row, row_place at) {
  auto judged = judge_at(row, at);
  if (judged.is == role::record) {
    is_below_total_ = is_below_table_ = false;
    add(row);
    return role::record;
  }
  // A total, a repeated header and an unclear row, such as a wrong total, each end a group of
  // rows. So the rows of a later total may begin here.
  if (judged.is != role::note) {
    // In a declared footer, this is not set. Otherwise `judge` would call a following record
    // without numbers unclear, and `resembles_records` would not notice it.
    is_below_total_ = at != row_place::declared_footer;
    is_below_table_ |= judged.ends_table;
    // If no record has come since the last total, the sums are among the starts already.
    if (record_starts_.insert(records_).second)
      for (auto& each : sums_)
        if (each.numbers > 0) each.starts.insert(each.sum);
    for (auto& each : sums_) {
      each.before_group = {each.sum, each.numbers, each.addends};
      if (!judged.ends_table) continue;
      each.table_starts.insert(each.sum);
      each.before_table = each.before_group;
    }
  }
  // A header ends the table above it, but the rows below it are records again.
  if (is_header(row)) is_below_total_ = is_below_table_ = false;
  if (judged.is == role::unclear) {
    row.problem = std::move(judged.problem);
    row.problem_code = unclear_footer;
  }
  return judged.is;
}

} // namespace tallymesh::tally
