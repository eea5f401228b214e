#include "contracts/rows/given.hpp"

#include <algorithm>

namespace tallymesh::contracts {

given_value::given_value(const value& content) {
  if (const auto* text = content.as<std::string>())
    data_ = std::string_view(*text);
  else if (const auto* number = content.as<std::int64_t>())
    data_ = *number;
  else if (const auto* exact = content.as<decimal>())
    data_ = *exact;
  else if (const auto* truth = content.as<bool>())
    data_ = *truth;
  else if (const auto* raw = content.as<bytes>())
    data_ = bytes_view(*raw);
  else if (!content.is_null())
    data_ = nested();
}

given_value given_value::from_encoding(bytes_view encoded) {
  switch (kind_of(encoded)) {
  case value_kind<std::monostate>:
    return {};
  case value_kind<bool>:
    return flag_of(encoded);
  case value_kind<std::int64_t>:
    return integer_of(encoded);
  case value_kind<decimal>:
    return decimal_of(encoded);
  case value_kind<std::string>:
    return as_text(content_of(encoded));
  case value_kind<bytes>:
    return content_of(encoded);
  default:
    given_value other;
    other.data_ = nested();
    return other;
  }
}

bool in_order(given_row row) {
  return std::adjacent_find(
             row.begin(), row.end(),
             [](const given_field& a, const given_field& b) { return a.name >= b.name; })
         == row.end();
}

const given_value* find_given(given_row row, std::string_view name) {
  const auto at = std::ranges::find(row, name, &given_field::name);
  return at == row.end() ? nullptr : &at->content;
}

given_fields::given_fields(const value_map& row) {
  fields_.reserve(row.size());
  for (const auto& [name, field_value] : row)
    fields_.push_back({name, field_value});
}

given_fields::given_fields(map_view row) {
  fields_.reserve(row.size());
  for (map_view::cursor each(row); each.at() != nullptr; each.next())
    fields_.push_back({each.at()->name, given_value::from_encoding(each.at()->encoded)});
}

} // namespace tallymesh::contracts
