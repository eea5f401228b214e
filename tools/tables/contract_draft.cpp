#include "tools/tables/contract_draft.hpp"

#include "messages/base/ascii.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/encrypted_fields.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/notation.hpp"

#include <algorithm>
#include <set>
#include <unordered_set>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_choices = 8;
constexpr std::size_t key_columns = 6; ///< where a key of two fields is searched

constexpr std::size_t max_digits = 18; ///< that always fit int64 and decimal

contracts::field field_of_kind(contracts::field_kind kind) {
  contracts::field out;
  out.kind = kind;
  return out;
}

/// The digits of all numbers of a column, if they are written in one notation.
struct number_profile {
  bool decimal_comma = false;
  bool fits = true;
  bool is_plain = true; ///< as nodes take them
  std::size_t whole_digits = 0, scale = 0;

  void add(const named_cell& cell) {
    if (!fits) return;
    // A typed number never has a decimal comma, even if the texts of its column do.
    const bool has_comma = decimal_comma && cell.type != text::cell_type::number;
    const auto read = configs::read_value(
        {.as = configs::reading_as::number, .decimal_comma = has_comma}, cell.text);
    fits = read && !cell.text.starts_with('+'); // a plus marks a telephone number
    if (!fits) return;
    is_plain = is_plain && *read == cell.text;
    const auto digits = std::string_view(*read).substr(read->starts_with('-') ? 1 : 0);
    const auto point = std::min(digits.find('.'), digits.size());
    whole_digits = std::max(whole_digits, point);
    if (point < digits.size()) scale = std::max(scale, digits.size() - point - 1);
    // A value such as 007 is a code, whose zeros a number would lose.
    const bool has_leading_zero = point > 1 && digits[0] == '0';
    fits = !has_leading_zero && whole_digits + scale <= max_digits;
  }
};

/// A Chinese mobile number, or E.164.
bool looks_like_phone_number(std::string_view text) {
  if (text.starts_with('+'))
    return text.size() >= 9 && text.size() <= 16 && text[1] != '0'
           && configs::is_digits(text.substr(1));
  return text.size() == 11 && text[0] == '1' && text[1] >= '3' && configs::is_digits(text);
}

/// A Chinese resident ID: region, date of birth, serial number and check character.
bool looks_like_identity_number(std::string_view text) {
  if (text.size() != 18 || !configs::is_digits(text.substr(0, 17))) return false;
  const auto century = text.substr(6, 2), month = text.substr(10, 2), day = text.substr(12, 2);
  return (century == "19" || century == "20") && month >= "01" && month <= "12" && day >= "01"
         && day <= "31"
         && std::string_view("0123456789Xx").find(text[17]) != std::string_view::npos;
}

/// What all values of a column have in common. Each flag starts as true, and the first value
/// that contradicts it clears it. So the rows can be streamed.
struct column_profile {
  column_profile(std::string column, std::string field_name)
      : name(std::move(column)), field(std::move(field_name)),
        dates(field_of_kind(contracts::field_kind::date), name),
        times(field_of_kind(contracts::field_kind::datetime), name) {}

  std::string name, field;
  std::size_t values = 0, blank = 0;
  std::size_t shortest = SIZE_MAX, max_length = 0; ///< characters
  bool flags = true, digits = true, binary = true;
  bool typed_numbers = true; ///< the source says that they are numbers
  std::array<number_profile, 2> numbers{{{.decimal_comma = false}, {.decimal_comma = true}}};
  notation_guess dates, times;
  std::set<std::string, std::less<>> choices; ///< the first few different values
  std::unordered_set<std::size_t> seen;       ///< hashes, as long as no value is repeated
  bool unique = true;
  std::size_t phone_numbers = 0, identity_numbers = 0;
  std::size_t long_numbers = 0; ///< values with at least five digits

  void add(const named_cell& cell) {
    const std::string_view text = cell.text;
    if (text.empty()) return;
    ++values;
    const auto characters =
        static_cast<std::size_t>(std::count_if(text.begin(), text.end(), [](char c) {
          return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
        }));
    shortest = std::min(shortest, characters);
    max_length = std::max(max_length, characters);
    flags = flags && (text == "true" || text == "false");
    digits = digits && configs::is_digits(text);
    binary = binary && cell.type == text::cell_type::bytes;
    typed_numbers = typed_numbers && cell.type == text::cell_type::number;
    phone_numbers += looks_like_phone_number(text);
    identity_numbers += looks_like_identity_number(text);
    long_numbers +=
        std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; }) >= 5;
    dates.add(cell);
    times.add(cell);
    for (auto& each : numbers)
      each.add(cell);
    // One value more than `max_choices` is kept, which shows that there are too many.
    if (choices.size() <= max_choices && !choices.contains(text)) choices.emplace(text);
    if (unique && !seen.insert(std::hash<std::string_view>()(text)).second) {
      unique = false;
      seen = {};
    }
  }

  /// Null if the values are not numbers.
  const number_profile* number() const {
    const auto found = std::ranges::find(numbers, true, &number_profile::fits);
    return found == numbers.end() ? nullptr : &*found;
  }
  /// Digits of one length, such as postal codes. As numbers, they would lose leading zeros.
  bool is_code() const {
    return digits && max_length > 1 && shortest == max_length && values > 1;
  }
  bool has_decimals() const { return number() != nullptr && number()->scale > 0; }
};

/// In Lua; the contract names its fields without quotes.
bool is_reserved(std::string_view name) {
  constexpr std::string_view words[] = {
      "and",      "break",  "do",   "else", "elseif", "end",  "false", "for",
      "function", "goto",   "if",   "in",   "local",  "nil",  "not",   "or",
      "repeat",   "return", "then", "true", "until",  "while"};
  return std::ranges::find(words, name) != std::end(words);
}

std::string field_name(const std::string& column, const std::vector<column_profile>& others) {
  auto out = field_name_for(column);
  if (out.empty()) out = "field_" + std::to_string(others.size() + 1);
  const auto stem = out.substr(0, 50); // a name may have 64 characters, with the number
  for (auto number = others.size() + 1;
       std::ranges::count(others, out, &column_profile::field) > 0; ++number)
    out = stem + "_" + std::to_string(number);
  return out;
}

/// A limit with room for longer values.
std::size_t limit_for(std::size_t max_length) {
  std::size_t out = 16;
  while (out < max_length + max_length / 4)
    out *= 2;
  return out;
}

std::string text_type(const column_profile& profile, std::vector<std::string>& unsure) {
  if (profile.is_code())
    return "text{max=" + std::to_string(profile.max_length)
           + ", min=" + std::to_string(profile.max_length) + "}";
  constexpr std::size_t min_values_per_choice = 20;
  const bool are_short = std::ranges::all_of(
      profile.choices, [](const auto& text) { return text.size() <= limits::max_name_bytes; });
  if (profile.choices.size() > 1 && profile.choices.size() <= max_choices && are_short
      && profile.values >= min_values_per_choice * profile.choices.size()) {
    unsure.push_back(profile.field + ": are these all values that it can have?");
    std::string all;
    for (const auto& each : profile.choices)
      all += (all.empty() ? "" : ", ") + json_quoted(each);
    return "one_of{" + all + "}";
  }
  return "text{max=" + std::to_string(limit_for(profile.max_length)) + "}";
}

struct field_draft {
  std::string type;
  guessed_rule reading;
};

/// Nothing unless the values are numbers or times.
std::optional<field_draft> typed_field(const column_profile& profile) {
  const auto* number = profile.number();
  // A column of digits alone is never taken for dates, although 20261105 could be one.
  if (number == nullptr && !profile.digits) {
    if (auto rule = profile.dates.best()) return field_draft{"date", std::move(*rule)};
    if (auto rule = profile.times.best()) return field_draft{"datetime", std::move(*rule)};
  }
  if (number == nullptr || (profile.is_code() && !profile.typed_numbers)) return std::nullopt;
  field_draft out{"int64", {}};
  // A workbook stores 12.50 as 12.5, so typed numbers can show too few decimals. Most of those
  // with a fraction are money, so they get at least two.
  const bool has_room = profile.typed_numbers && number->whole_digits + 2 <= max_digits;
  if (number->scale > 0)
    out.type = "decimal{scale="
               + std::to_string(std::max<std::size_t>(number->scale, has_room ? 2 : 0)) + "}";
  if (!number->is_plain) out.reading.rule.as = configs::reading_as::number;
  out.reading.rule.decimal_comma = number->decimal_comma;
  if (profile.numbers[0].fits && profile.numbers[1].fits
      && profile.numbers[0].scale != profile.numbers[1].scale)
    out.reading.doubt = "read with a decimal point; or is 1.200 the same as 1200 here?";
  return out;
}

/// The rows of a query do not show what its columns can hold, so only a key is required, and
/// nothing is limited.
std::string lenient_type(const column_profile& profile, const std::string& drafted,
                         bool is_key) {
  const auto limit = "{max=" + std::to_string(limits::max_operation_bytes) + "}";
  const auto is = [&](std::string_view kind) { return drafted.find(kind) != drafted.npos; };
  auto type = drafted;
  if (is("text{") || is("one_of{"))
    type = "text" + limit;
  else if (is("bytes{"))
    type = "bytes" + limit;
  // `draft_field` has made a column with blanks optional, unless its type was replaced above.
  const bool is_optional_already = type == drafted && profile.blank > 0;
  return is_key || is_optional_already ? type : "optional(" + type + ")";
}

/// `can_map`: a mapping can change how the values are written.
field_draft draft_field(const column_profile& profile, bool can_map,
                        std::vector<std::string>& unsure) {
  field_draft out;
  const auto typed = typed_field(profile);
  if (profile.values == 0) {
    unsure.push_back(profile.field + ": the column is empty");
    out.type = "text{max=200}";
  } else if (profile.binary) {
    // The cells have two hexadecimal digits for each byte.
    out.type = "bytes{max=" + std::to_string(limit_for(profile.max_length / 2)) + "}";
  } else if (profile.flags) {
    out.type = "bool";
  } else if (typed && (can_map || typed->reading.rule.as == configs::reading_as::automatic)) {
    out = *typed;
  } else {
    out.type = text_type(profile, unsure);
    if (profile.is_code() && profile.number() != nullptr)
      unsure.push_back(
          profile.field
          + ": all numbers have the same length, so this is text; use int64 to calculate");
  }
  if (!out.reading.doubt.empty()) unsure.push_back(profile.field + ": " + out.reading.doubt);
  if (profile.blank > 0) out.type = "optional(" + out.type + ")";
  out.reading.rule.field = profile.field;
  out.reading.rule.column = profile.name;
  return out;
}

/// "phone numbers", "identity numbers", or empty.
std::string personal_data_in(const column_profile& profile) {
  const auto is_most = [&](std::size_t count) { return 2 * count > profile.values; };
  if (is_most(profile.phone_numbers)) return "phone numbers";
  if (is_most(profile.identity_numbers)) return "identity numbers";
  // The name counts only if the column is empty or most values have five digits or more.
  // Otherwise a column such as phone_model would look personal.
  if (profile.values > 0 && !is_most(profile.long_numbers)) return {};
  return personal_data_named(profile.name);
}

/// Returns a comment for the contract file; empty if the column does not look personal.
std::string suggest_encryption(const column_profile& profile, std::string type, bool is_key,
                               std::vector<std::string>& unsure) {
  const auto content = personal_data_in(profile);
  if (content.empty()) return {};
  constexpr std::string_view wrapper = "optional(";
  const bool is_optional = type.starts_with(wrapper);
  if (is_optional) type = type.substr(wrapper.size(), type.size() - wrapper.size() - 1);
  type = "encrypted(" + type + ", { \"level1\" })";
  if (is_optional) type = "optional(" + type + ")";
  const std::string first = is_key ? "first give the table another key, then " : "";
  unsure.push_back(profile.field + ": looks like " + content + ", which every node could read; "
                   + first + "encrypt it as the comment shows (" + std::string(encryption_price)
                   + ")");
  const std::string comment = "        -- ";
  return comment + "Looks like " + content + ". To encrypt them, " + first
         + "write this with your readers:\n" + comment + profile.field + " = " + type + ",\n"
         + comment + "Decide now, as no upgrade can do it. Note that "
         + std::string(encryption_price) + ".\n";
}

result<bool> are_unique(const row_source& source, const column_profile& a,
                        const column_profile& b) {
  std::unordered_set<std::string> seen;
  bool unique = true;
  TALLYMESH_CHECK(sample_rows(source, SIZE_MAX, [&](const std::vector<named_cell>& row) {
    const auto x = std::ranges::find(row, a.name, &named_cell::column);
    const auto y = std::ranges::find(row, b.name, &named_cell::column);
    // The quotes keep the pair ("ab", "c") apart from ("a", "bc").
    unique = unique && x != row.end() && y != row.end()
             && seen.insert(json_quoted(x->text) + y->text).second;
  }));
  return unique;
}

/// The first column that is always filled, unique and without decimals. Otherwise a pair of the
/// first filled columns; each pair that is tried reads the source again. Empty if none is
/// unique.
result<std::vector<const column_profile*>>
find_key(const row_source& source, const std::vector<column_profile>& columns) {
  std::vector<const column_profile*> filled;
  for (const auto& each : columns)
    if (each.blank == 0 && each.values > 0) {
      if (each.unique && !each.has_decimals()) return std::vector{&each};
      if (filled.size() < key_columns) filled.push_back(&each);
    }
  for (std::size_t i = 0; i < filled.size(); ++i)
    for (std::size_t j = i + 1; j < filled.size(); ++j) {
      TALLYMESH_TRY(const bool is_unique, are_unique(source, *filled[i], *filled[j]));
      if (is_unique) return std::vector{filled[i], filled[j]};
    }
  return std::vector<const column_profile*>();
}

} // namespace

std::string personal_data_named(std::string_view column) {
  auto name = to_lower(column);
  std::erase_if(name, [](char c) { return c == '_' || c == '-' || c == ' '; });
  if (name == "tel" || name == "ssn")
    return name == "tel" ? "phone numbers" : "identity numbers";
  for (const auto* word : {"phone", "mobile", "msisdn", "手机", "电话"})
    if (name.find(word) != name.npos) return "phone numbers";
  for (const auto* word :
       {"idcard", "identity", "nationalid", "passport", "身份证", "证件号", "护照"})
    if (name.find(word) != name.npos) return "identity numbers";
  return {};
}

std::string field_name_for(const std::string& column) {
  std::string out;
  for (const char c : column)
    out += c == ' ' || c == '-' || c == '.' ? '_' : c;
  const auto is_letter = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
  };
  const bool is_valid = !out.empty() && out.size() <= 64 && is_letter(out[0])
                        && std::all_of(out.begin(), out.end(), [&](char c) {
                             return is_letter(c) || (c >= '0' && c <= '9') || c == '_';
                           });
  if (!is_valid) return "";
  return is_reserved(out) ? out + "_" : out;
}

result<contract_draft> draft_contract(const std::string& name, const row_source& source) {
  TALLYMESH_CHECK(contract_template(name)); // checks the name
  std::vector<column_profile> columns;
  TALLYMESH_TRY(const auto sample, sample_rows(source, SIZE_MAX, [&](const auto& row) {
                  for (const named_cell& cell : row) {
                    auto at = std::ranges::find(columns, cell.column, &column_profile::name);
                    if (at == columns.end())
                      at = columns.insert(at, {cell.column, field_name(cell.column, columns)});
                    at->add(cell);
                  }
                }));
  const auto rows = sample.rows;
  for (auto& each : columns)
    each.blank = rows - each.values;
  if (rows == 0) return make_error(errc::bad_config, source.name() + " has no valid rows");

  contract_draft out;
  if (!sample.sheet.empty()) out.unsure.push_back("rows: read from " + printable(sample.sheet));
  if (sample.footers.count > 0) out.unsure.push_back("rows: " + sample.footers.summary());
  if (sample.invalid > 0)
    out.unsure.push_back("rows: " + grouped(sample.invalid)
                         + " cannot be read completely; `tally store --dry-run` says why");
  TALLYMESH_TRY(auto key, find_key(source, columns));
  if (key.empty()) {
    key.push_back(&columns.front());
    out.unsure.push_back("key: no one or two fields together are unique in " + grouped(rows)
                         + " rows");
  } else {
    out.unsure.push_back("key: unique in " + grouped(rows) + " rows; will it stay so?");
  }
  std::string keys, fields, rules;
  for (const auto* each : key)
    keys += (keys.empty() ? "\"" : ", \"") + each->field + '"';
  const bool can_map = sample.has_columns && source.map.empty();
  bool needs_mapping = false;
  for (const auto& column : columns) {
    const bool is_key = std::ranges::count(key, &column) > 0;
    auto [type, reading] = draft_field(column, can_map, out.unsure);
    if (!source.query.sql.empty()) type = lenient_type(column, type, is_key);
    fields += suggest_encryption(column, type, is_key, out.unsure);
    fields += "        " + column.field + " = " + type + ",";
    if (column.field != column.name) {
      fields += " -- " + printable(column.name);
      out.unsure.push_back(
          column.field + ": column " + printable(column.name)
          + (can_map ? "; rename the field, also in the mapping" : "; rename it in the rows"));
    }
    fields += '\n';
    needs_mapping |=
        column.field != column.name || reading.rule.as != configs::reading_as::automatic;
    rules += reading.toml() + (reading.doubt.empty() ? "" : "  # " + reading.doubt) + '\n';
  }
  if (can_map && needs_mapping)
    out.mapping = "# Columns for " + name + ".rows.\n\n[fields]\n" + rules;
  if (!source.query.sql.empty())
    out.unsure.push_back("types: a query does not show their limits; `tally sync adopt` takes "
                         "them from the catalog");
  out.unsure.push_back("rights: who may read, store and delete?");
  out.text = "-- " + name + ": what it is for, in a sentence.\n\nreturn {\n  contract = \""
             + name + "\", version = 1,\n\n  tables = {\n    rows = {\n      key    = { " + keys
             + " },\n      fields = {\n" + fields
             + "      },\n      read   = { \"anyone\" },\n      store  = { \"level1\" },\n"
               "      delete = { \"level1\" },\n    },\n  },\n}\n";
  return out;
}

} // namespace tallymesh::tally
