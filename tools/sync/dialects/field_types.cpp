// Chooses the type of a field for the type of a column, and reads constants out of the
// catalog's SQL. dialect.hpp declares these functions. Pure; any thread.
#include "messages/base/ascii.hpp"
#include "tools/sync/dialects/dialect.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::sync {

namespace {

using contracts::field, contracts::field_kind;

constexpr std::int64_t max_length = limits::max_operation_bytes;

/// Such as "decimal(12,4) unsigned".
struct sql_type {
  std::string name;
  std::optional<int> length, scale;
  bool is_unsigned = false;

  explicit sql_type(std::string_view text)
      : name(trim(text.substr(0, text.find('(')))),
        is_unsigned(text.find("unsigned") != text.npos) {
    if (is_unsigned) name.resize(std::min(name.find(' '), name.size()));
    const auto number_after = [&](char mark) -> std::optional<int> {
      const auto rest = trim(text.substr(std::min(text.find(mark), text.size() - 1) + 1));
      int number = 0;
      if (std::from_chars(rest.data(), rest.data() + rest.size(), number).ec != std::errc())
        return std::nullopt;
      return number;
    };
    if (text.empty()) return;
    length = number_after('(');
    scale = number_after(',');
  }

  bool has(std::string_view part) const { return name.find(part) != name.npos; }
};

field sized(field_kind kind, std::int64_t max = max_length) {
  return {.kind = kind, .max = std::clamp<std::int64_t>(max, 1, max_length)};
}

field integer_field(int bits, bool is_unsigned) {
  // An int64 cannot hold the upper half of such a column, whose values have up to 20 digits.
  if (bits == 64 && is_unsigned) return contracts::decimal_field(20, 0);
  const auto max = static_cast<std::int64_t>(UINT64_MAX >> (64 - bits + (is_unsigned ? 0 : 1)));
  return {.kind = field_kind::int64, .min = is_unsigned ? 0 : -max - 1, .max = max};
}

/// A column without a fixed scale keeps 1.5 and 1.50 apart, which only a text can. A column
/// with too many digits gets a text too.
field decimal_field(const sql_type& type) {
  const auto precision = type.length.value_or(0), scale = type.scale.value_or(0);
  const bool fits = precision > 0 && precision <= contracts::max_long_digits && scale >= 0
                    && scale <= precision;
  return fits ? contracts::decimal_field(precision, scale) : sized(field_kind::text);
}

field number_field(const sql_type& type, bool is_link) {
  if (type.name == "bit")
    return integer_field(std::clamp(type.length.value_or(1), 1, 64), /*is_unsigned=*/true);
  if (type.name == "year") return {.kind = field_kind::int64, .max = 2155};
  // Generated keys do not reach the upper half, so they can be an int64 instead of a decimal.
  if (type.name == "bigint" && type.is_unsigned && is_link)
    return integer_field(63, /*is_unsigned=*/true);
  static constexpr std::pair<std::string_view, int> sizes[] = {
      {"tinyint", 8}, {"smallint", 16}, {"mediumint", 24},
      {"int", 32},    {"integer", 32},  {"bigint", 64}};
  for (const auto& [name, bits] : sizes)
    if (type.name == name) return integer_field(bits, type.is_unsigned);
  return decimal_field(type);
}

/// The greatest length of a value, for a type of texts or of bytes.
std::int64_t length_of(const sql_type& type, bool is_postgresql) {
  if (type.length && (type.has("char") || type.has("binary"))) return *type.length;
  if (type.name.starts_with("tiny")) return 255;
  return !is_postgresql && (type.name == "text" || type.name == "blob") ? 65'535 : max_length;
}

field text_field(const local_column& column, const sql_type& type, bool is_postgresql) {
  if (type.name == "uuid") return {.kind = field_kind::uuid};
  if (type.name == "json" || type.name == "jsonb") return sized(field_kind::json);
  const auto is_choice = [](const std::string& text) {
    return !text.empty() && text.size() <= limits::max_name_bytes;
  };
  if (!column.choices.empty() && column.choices.size() <= contracts::max_choices
      && std::ranges::all_of(column.choices, is_choice))
    return {.kind = field_kind::one_of, .choices = column.choices};
  return sized(field_kind::text, length_of(type, is_postgresql));
}

/// By SQLite's rules of affinity. It has no form for times, so they are texts.
field sqlite_field(const sql_type& type) {
  if (type.has("int")) return integer_field(64, /*is_unsigned=*/false);
  if (type.has("bool")) return {.kind = field_kind::boolean};
  if (type.has("char")) return sized(field_kind::text, type.length.value_or(max_length));
  if (type.has("blob")) return sized(field_kind::bytes);
  if (type.has("real") || type.has("floa") || type.has("doub"))
    return {.kind = field_kind::float64};
  return type.has("dec") || type.has("numeric") ? decimal_field(type) : sized(field_kind::text);
}

field required_field(database::product product, const local_column& column, bool is_link) {
  const sql_type type(column.base_type.text());
  const bool is_postgresql = product == database::product::postgresql;
  // MariaDB and MySQL allow this date, which no field for times can hold.
  if (column.is_time() && column.default_sql.text().find("0000-00-00") != std::string::npos)
    return sized(field_kind::text, 32);
  switch (column.kind) {
  case column_kind::text:
  case column_kind::padded_text:
    return text_field(column, type, is_postgresql);
  case column_kind::number:
    return number_field(type, is_link || column.is_serial);
  case column_kind::float4:
    return {.kind = field_kind::float32};
  case column_kind::float8:
    return {.kind = field_kind::float64};
  case column_kind::boolean:
    return {.kind = field_kind::boolean};
  case column_kind::bytes:
    return sized(field_kind::bytes, length_of(type, is_postgresql));
  case column_kind::date:
    return {.kind = field_kind::date};
  case column_kind::local_datetime:
    return {.kind = field_kind::local_datetime};
  case column_kind::datetime:
    return {.kind = field_kind::datetime};
  case column_kind::dynamic:
    return sqlite_field(type);
  case column_kind::other:
    break;
  }
  return sized(field_kind::text);
}

} // namespace

std::string why_type_is_open(const local_column& column) {
  const sql_type type(column.base_type.text());
  const bool is_dynamic = column.kind == column_kind::dynamic;
  if (is_dynamic && (type.name.empty() || type.name == "any"))
    return "has no type, so it can hold numbers and texts";
  if (!is_dynamic && type.name == "oid")
    return "can refer to large objects, which are not shared";
  if (!is_dynamic && type.name == "money")
    return "has amounts whose text depends on the locale";
  const bool is_decimal = is_dynamic ? type.has("dec") || type.has("numeric")
                                     : type.name == "numeric" || type.name == "decimal";
  if (is_decimal && decimal_field(type).kind == field_kind::text)
    return "has numbers without a fixed scale, or with over 38 digits";
  return {};
}

field field_for(database::product product, const local_column& column, bool is_link) {
  auto type = required_field(product, column, is_link);
  type.optional = column.is_nullable;
  return type;
}

std::vector<std::string> quoted_texts(std::string_view sql) {
  std::vector<std::string> texts;
  bool is_inside = false;
  for (std::size_t i = 0; i < sql.size(); ++i) {
    if (sql[i] != '\'') {
      if (is_inside) texts.back() += sql[i];
    } else if (is_inside && sql.substr(i + 1).starts_with('\'')) { // two quotes stand for one
      texts.back() += '\'';
      ++i;
    } else {
      is_inside = !is_inside;
      if (is_inside) texts.emplace_back();
    }
  }
  return texts;
}

std::optional<std::string> constant_default(const local_column& column) {
  const std::string_view sql = column.default_sql.text();
  if (sql == "true" || sql == "false"
      || (!sql.empty() && sql.find_first_not_of("-.0123456789") == sql.npos))
    return column.default_sql.text();
  // Otherwise it must be one text in quotes, with at most a cast of PostgreSQL after it.
  // `quoted_texts` does not undo escapes with backslashes, so we give up on those.
  const auto texts = quoted_texts(sql);
  if (!sql.starts_with('\'') || texts.size() != 1 || sql.find('\\') != sql.npos)
    return std::nullopt;
  const auto rest = sql.substr(sql.rfind('\'') + 1);
  return rest.empty() || rest.starts_with("::") ? std::optional(texts.front()) : std::nullopt;
}

} // namespace tallymesh::tally::sync
