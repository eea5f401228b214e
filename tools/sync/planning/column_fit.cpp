#include "tools/sync/planning/column_fit.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

using contracts::field, contracts::field_kind;

bool is_among(field_kind kind, std::initializer_list<field_kind> kinds) {
  return std::ranges::count(kinds, kind) > 0;
}

bool is_declared(const local_column& column, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(words, [&](auto word) {
    return column.base_type.text().find(word) != std::string::npos;
  });
}

/// The least and the greatest value of an exact number, in units of the `scale`-th decimal.
/// Limits of 64 bits stay exact.
std::pair<long double, long double> limits_of(const field& number, int scale) {
  const auto power = [](std::int64_t exponent) {
    long double product = 1;
    while (exponent-- > 0)
      product *= 10;
    return product;
  };
  const auto step = power(scale - number.scale);
  if (number.kind == field_kind::boolean) return {0, step};
  if (number.kind != field_kind::long_decimal) return {number.min * step, number.max * step};
  const auto max = power(number.max + scale - number.scale) - step;
  return {-max, max};
}

/// Whether each value of `inner` is one of `outer`.
bool covers(const field& outer, const field& inner) {
  if (outer.is_exact_number()
      && (inner.is_exact_number() || inner.kind == field_kind::boolean)) {
    if (outer.scale < inner.scale) return false;
    const auto wide = limits_of(outer, outer.scale), narrow = limits_of(inner, outer.scale);
    return wide.first <= narrow.first && narrow.second <= wide.second;
  }
  return outer.kind == inner.kind && inner.max <= outer.max
         && std::ranges::all_of(inner.choices, [&](const auto& choice) {
              return std::ranges::count(outer.choices, choice) > 0;
            });
}

/// The most characters that a value has as a text.
std::int64_t text_length(const field& type) {
  using enum field_kind;
  std::size_t longest_choice = 0;
  for (const auto& choice : type.choices)
    longest_choice = std::max(longest_choice, choice.size());
  switch (type.kind) {
  case text:
  case json:
    return type.max;
  case one_of:
    return static_cast<std::int64_t>(longest_choice);
  case int64:
    return static_cast<std::int64_t>(
        std::max(std::to_string(type.min).size(), std::to_string(type.max).size()));
  case long_decimal:
    return type.max + 3; // a sign, a leading zero and the point
  case boolean:
    return 5;
  case date:
    return 10;
  case uuid:
    return 36;
  default:
    return 27; // a time; decimals and floats are shorter
  }
}

/// Whether a column for texts keeps each value of `type` unchanged. Besides its length, a
/// narrow character set can lose characters, and a padded column trailing spaces. The types
/// `tinytext` and `text` of MariaDB and MySQL limit bytes, of which a character can have four.
/// `column_field`: the field that the column would get.
bool text_takes_all(const dialect& sql, const local_column& column, const field& column_field,
                    const field& type) {
  using enum field_kind;
  const auto& name = column.base_type.text();
  if (column_field.kind == uuid || column_field.kind == one_of)
    return covers(column_field, type);
  const bool is_postgresql = sql.traits.product == database::product::postgresql;
  const bool has_any_character = is_among(type.kind, {text, json, one_of});
  if (has_any_character
      && (is_postgresql ? sql.has_narrow_encoding : column.charset != "utf8mb4"))
    return false;
  if (column_field.kind == json) return is_postgresql && name == "json" && type.kind == json;
  const bool is_padded = name.starts_with("char(") || column.kind == column_kind::padded_text;
  const bool counts_bytes = name == "tinytext" || (name == "text" && !is_postgresql);
  return (name.ends_with("text") || name.starts_with("char") || name.starts_with("varchar"))
         && type.kind != bytes && !(is_padded && has_any_character)
         && text_length(type) * (counts_bytes && has_any_character ? 4 : 1) <= column_field.max;
}

/// SQLite can convert a value to the affinity of its column. It derives the affinity from words
/// in the declared type, where "int" wins over all others. Its floats keep 15 digits.
bool sqlite_takes_all(const local_column& column, const field& type) {
  using enum field_kind;
  if (is_among(type.kind, {bytes, date, datetime, local_datetime, uuid})) return true;
  const bool is_integer = is_declared(column, {"int"});
  if (!is_integer && is_declared(column, {"char", "clob", "text"})) return !type.is_float();
  if (column.base_type.empty()) return !type.is_float(); // NaN would be a text
  if (!is_integer && is_declared(column, {"blob"})) return true;
  if (type.is_float()) return !is_integer && is_declared(column, {"real", "floa", "doub"});
  if (is_among(type.kind, {int64, boolean}))
    return is_integer || !is_declared(column, {"real", "floa", "doub"});
  return type.kind == decimal && covers(contracts::decimal_field(15, type.scale), type);
}

bool takes_all(const dialect& sql, const local_column& column, const field& column_field,
               const field& type) {
  using enum field_kind;
  const bool is_postgresql = sql.traits.product == database::product::postgresql;
  switch (column.kind) {
  case column_kind::dynamic:
    return sqlite_takes_all(column, type);
  case column_kind::text:
  case column_kind::padded_text:
    return text_takes_all(sql, column, column_field, type);
  case column_kind::number:
    if (column.base_type == "numeric") return type.is_exact_number();
    // Here `column_field` allows more than the column does. A `year` rejects or alters most
    // numbers of its field's range, and an unsigned decimal rejects negative ones.
    if (is_declared(column, {"year"})
        || (is_declared(column, {"unsigned"}) && column_field.kind != int64
            && limits_of(type, type.scale).first < 0))
      return false;
    if (is_postgresql && type.kind == boolean) return column_field.kind == int64;
    return column_field.is_exact_number() && covers(column_field, type);
  case column_kind::boolean:
    return type.kind == boolean || covers({.kind = int64, .max = 1}, type);
  case column_kind::float4: // MariaDB and MySQL have no NaN and no infinity
  case column_kind::float8:
    return is_postgresql && (type.kind == float32 || type.kind == column_field.kind);
  case column_kind::bytes:
    return is_declared(column, {"bytea", "blob", "varbinary"}) && covers(column_field, type);
  case column_kind::date:
    return type.kind == date;
  case column_kind::local_datetime:
  case column_kind::datetime: // in MariaDB and MySQL, only from 1970 to 2038
    return is_among(type.kind, {datetime, local_datetime})
           && second_digits(sql, column) == microsecond_digits
           && (is_postgresql || column.kind == column_kind::local_datetime);
  case column_kind::other:
    break;
  }
  return false;
}

} // namespace

column_fit fit_of(const dialect& sql, const field_binding& shared) {
  constexpr std::int64_t max_key_bytes = 255;
  const auto& column = shared.column;
  if (column.base_type.empty() && !column.type.empty())
    return column_fit::whole; // we create it
  auto type = *shared.field;
  // The chain refuses a longer key, so no longer value can arrive, whatever the field allows.
  if (column.is_key && is_among(type.kind, {field_kind::text, field_kind::bytes}))
    type.max = std::min(type.max, max_key_bytes);
  const auto column_field = field_for(sql.traits.product, column);
  if (takes_all(sql, column, column_field, type)) return column_fit::whole;
  const bool are_times =
      is_among(column_field.kind, {field_kind::datetime, field_kind::local_datetime})
      && is_among(type.kind, {field_kind::datetime, field_kind::local_datetime});
  // For some types, such as a numeric without a scale, no field is exact. A person has then
  // chosen the field, and the writer can still have the same type as this column.
  const bool may_be_chosen =
      !why_type_is_open(column).empty()
      && (type.is_exact_number()
          || is_among(type.kind, {field_kind::text, field_kind::float64}));
  // With `is_link`, an unsigned bigint gets a field of only 63 bits, as it does at a writer
  // that keeps generated keys in it.
  const bool fits_like_writer =
      are_times || may_be_chosen || covers(column_field, type)
      || covers(field_for(sql.traits.product, column, /*is_link=*/true), type);
  return fits_like_writer ? column_fit::like_writer : column_fit::narrow;
}

std::string narrow_column_text(const table_binding& binding, const field_binding& shared) {
  return binding.settings.local + ": the column " + shared.column.name + " ("
         + shared.column.type.text()
         + (!shared.field->needs_value() && !shared.column.is_nullable ? " not null" : "")
         + ") may reject or alter values of " + shared.field->type_text()
         + ", and such rows would wait";
}

int second_digits(const dialect& sql, const local_column& column) {
  if (column.kind != column_kind::datetime && column.kind != column_kind::local_datetime)
    return microsecond_digits;
  const auto at = column.base_type.text().find('(');
  if (at != std::string::npos) return column.base_type.text()[at + 1] - '0';
  return sql.traits.product == database::product::postgresql || column.base_type.empty()
             ? microsecond_digits
             : 0;
}

} // namespace tallymesh::tally::sync
