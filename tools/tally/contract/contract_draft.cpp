#include "tools/tally/contract/contract_draft.hpp"

#include "tools/tally/contract/contract_files.hpp"
#include "tools/tally/mesh.hpp"
#include "tools/tally/output.hpp"

#include <algorithm>
#include <charconv>
#include <set>
#include <unordered_set>

namespace tallymesh::tally {

namespace {

constexpr std::size_t most_choices = 8;
constexpr std::size_t key_columns = 6; ///< where a key of two fields is searched

bool is_of_kind(contracts::field_kind kind, std::string_view text) {
  contracts::field as;
  as.kind = kind;
  return contracts::value_from_text(as, text).has_value();
}

/// What all values of a column have in common.
struct column_profile {
  std::string name, field;
  std::size_t values = 0, blank = 0;
  std::size_t shortest = SIZE_MAX, longest = 0; ///< characters
  std::size_t scale = 0;                        ///< decimals of the numbers
  bool integers = true, numbers = true, flags = true, leading_zeros = false;
  std::set<std::string, std::less<>> choices; ///< the first few different values
  std::unordered_set<std::size_t> seen;       ///< hashes, as long as no value is repeated
  bool unique = true, dates = true, times = true;

  void add(std::string_view x) {
    if (x.empty()) return;
    ++values;
    const auto characters =
        static_cast<std::size_t>(std::count_if(x.begin(), x.end(), [](char c) {
          return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
        }));
    shortest = std::min(shortest, characters);
    longest = std::max(longest, characters);
    flags = flags && (x == "true" || x == "false");
    dates = dates && is_of_kind(contracts::field_kind::date, x);
    times = times && is_of_kind(contracts::field_kind::datetime, x);
    add_number(x);
    if (choices.size() <= most_choices && !choices.contains(x)) choices.emplace(x);
    if (unique && !seen.insert(std::hash<std::string_view>()(x)).second) {
      unique = false;
      seen = {};
    }
  }

  void add_number(std::string_view x) {
    const auto digits = x.substr(x.starts_with('-') ? 1 : 0);
    const auto point = std::min(digits.find('.'), digits.size());
    const auto whole = digits.substr(0, point);
    leading_zeros |= whole.size() > 1 && whole[0] == '0';
    std::int64_t value = 0;
    const bool fits = std::from_chars(x.data(), x.data() + x.size(), value).ec
                      != std::errc::result_out_of_range;
    const bool has_point = point < digits.size();
    numbers = numbers && fits && configs::is_digits(whole)
              && (!has_point || configs::is_digits(digits.substr(point + 1)));
    integers = integers && numbers && !has_point;
    if (has_point) scale = std::max(scale, digits.size() - point - 1);
  }
};

std::string field_name(const std::string& column, std::size_t number) {
  std::string out;
  for (const char c : column)
    out += c == ' ' || c == '-' || c == '.' ? '_' : c;
  const auto is_letter = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
  };
  const bool good = !out.empty() && out.size() <= 64 && is_letter(out[0])
                    && std::all_of(out.begin(), out.end(), [&](char c) {
                         return is_letter(c) || (c >= '0' && c <= '9') || c == '_';
                       });
  return good ? out : "field_" + std::to_string(number);
}

/// A limit with room for longer values.
std::size_t limit_for(std::size_t longest) {
  std::size_t out = 16;
  while (out < longest + longest / 4)
    out *= 2;
  return out;
}

std::string text_type(const column_profile& x, std::vector<std::string>& unsure) {
  if (x.shortest == x.longest && x.numbers && x.values > 1)
    return "text{max=" + std::to_string(x.longest) + ", min=" + std::to_string(x.longest) + "}";
  if (x.choices.size() > 1 && x.choices.size() <= most_choices
      && x.values >= 20 * x.choices.size()) {
    unsure.push_back(x.field + ": are these all values that it can have?");
    std::string all;
    for (const auto& each : x.choices)
      all += (all.empty() ? "" : ", ") + json_quoted(each);
    return "one_of{" + all + "}";
  }
  return "text{max=" + std::to_string(limit_for(x.longest)) + "}";
}

std::string type_of(const column_profile& x, std::vector<std::string>& unsure) {
  if (x.values == 0) {
    unsure.push_back(x.field + ": the column is empty");
    return "optional(text{max=200})";
  }
  std::string type;
  const bool is_code = x.integers && x.longest > 1 && x.shortest == x.longest && x.values > 1;
  if (x.flags)
    type = "bool";
  else if (x.dates || x.times)
    type = x.dates ? "date" : "datetime";
  else if (x.numbers && !x.leading_zeros && !is_code)
    type = x.integers
               ? "int64"
               : "decimal{scale=" + std::to_string(std::min<std::size_t>(18, x.scale)) + "}";
  else
    type = text_type(x, unsure);
  if (is_code && !x.leading_zeros)
    unsure.push_back(
        x.field
        + ": all numbers have the same length, so this is text; use int64 to calculate");
  return x.blank > 0 ? "optional(" + type + ")" : type;
}

/// Visits all valid rows as texts, in the order of the columns.
template <class Visit>
result<void> each_row(const row_source& from, Visit&& visit) {
  TALLYMESH_TRY(auto rows, row_reader::open(from));
  for (;;) {
    TALLYMESH_TRY(const auto row, rows.next());
    if (!row) return {};
    if (!row->problem.empty()) continue;
    TALLYMESH_TRY(const auto parsed, parse_json(row->object));
    visit(parsed.as_object());
  }
}

std::string text_of(const json::value& x) { return x.is_null() ? "" : shown(x); }

result<bool> are_unique(const row_source& from, const column_profile& a,
                        const column_profile& b) {
  std::unordered_set<std::string> seen;
  bool unique = true;
  TALLYMESH_CHECK(each_row(from, [&](const json::object& row) {
    const auto *x = row.if_contains(a.name), *y = row.if_contains(b.name);
    unique = unique && x && y && seen.insert(json_quoted(text_of(*x)) + text_of(*y)).second;
  }));
  return unique;
}

result<std::vector<const column_profile*>>
find_key(const row_source& from, const std::vector<column_profile>& columns) {
  std::vector<const column_profile*> whole;
  for (const auto& each : columns)
    if (each.blank == 0 && each.values > 0) {
      if (each.unique && each.scale == 0) return std::vector{&each};
      if (whole.size() < key_columns) whole.push_back(&each);
    }
  for (std::size_t i = 0; i < whole.size(); ++i)
    for (std::size_t j = i + 1; j < whole.size(); ++j) {
      TALLYMESH_TRY(const bool good, are_unique(from, *whole[i], *whole[j]));
      if (good) return std::vector{whole[i], whole[j]};
    }
  return std::vector<const column_profile*>();
}

} // namespace

result<contract_draft> draft_contract(const std::string& name, const row_source& from) {
  TALLYMESH_CHECK(contract_template(name)); // checks the name
  std::vector<column_profile> columns;
  std::size_t rows = 0;
  TALLYMESH_CHECK(each_row(from, [&](const json::object& row) {
    for (const auto& member : row) {
      auto at = std::find_if(columns.begin(), columns.end(),
                             [&](const auto& x) { return x.name == member.key(); });
      if (at == columns.end()) {
        at = columns.emplace(at);
        at->name = member.key();
        at->field = field_name(at->name, columns.size());
      }
      at->add(text_of(member.value()));
    }
    ++rows;
  }));
  for (auto& each : columns)
    each.blank = rows - each.values;
  if (rows == 0) return make_error(errc::bad_config, from.name() + " has no valid rows");

  contract_draft out;
  TALLYMESH_TRY(auto key, find_key(from, columns));
  if (key.empty()) {
    key.push_back(&columns.front());
    out.unsure.push_back("key: no one or two fields together are unique in " + grouped(rows)
                         + " rows");
  } else {
    out.unsure.push_back("key: unique in " + grouped(rows) + " rows; will it stay so?");
  }
  std::string keys, fields;
  for (const auto* each : key)
    keys += (keys.empty() ? "\"" : ", \"") + each->field + '"';
  for (const auto& each : columns) {
    fields += "        " + each.field + " = " + type_of(each, out.unsure) + ",";
    if (each.field != each.name) {
      fields += " -- " + printable(each.name);
      out.unsure.push_back(each.field + ": column " + printable(each.name)
                           + "; rename the field, and map the column with `tally map guess`");
    }
    fields += '\n';
  }
  out.unsure.push_back("rights: who may read, store and delete?");
  out.text = "-- " + name + ": what it is for, in a sentence.\n\nreturn {\n  contract = \""
             + name + "\", version = 1,\n\n  tables = {\n    rows = {\n      key    = { " + keys
             + " },\n      fields = {\n" + fields
             + "      },\n      read   = { \"anyone\" },\n      store  = { \"level1\" },\n"
               "      delete = { \"level1\" },\n    },\n  },\n}\n";
  return out;
}

} // namespace tallymesh::tally
