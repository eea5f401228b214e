#include "contracts/rows/row_view.hpp"

#include "messages/base/result.hpp"

namespace tallymesh::contracts {

static std::int64_t number_in(bytes_view encoded) {
  if (encoded.empty()) return 0;
  TALLYMESH_INVARIANT(kind_of(encoded) == value_kind<std::int64_t>);
  return integer_of(encoded);
}
static std::int64_t units_in(bytes_view encoded) {
  if (encoded.empty()) return 0;
  TALLYMESH_INVARIANT(kind_of(encoded) == value_kind<decimal>);
  return integer_of(encoded);
}
static std::string_view text_in(bytes_view encoded) {
  if (encoded.empty()) return {};
  TALLYMESH_INVARIANT(kind_of(encoded) == value_kind<std::string>);
  return as_text(content_of(encoded));
}

std::int64_t row_view::number(std::string_view field) const { return number_in(find(field)); }
std::int64_t row_view::units(std::string_view field) const { return units_in(find(field)); }
std::string_view row_view::text(std::string_view field) const { return text_in(find(field)); }

bool row_view::flag(std::string_view field) const {
  const auto encoded = find(field);
  if (encoded.empty()) return false;
  TALLYMESH_INVARIANT(kind_of(encoded) == value_kind<bool>);
  return flag_of(encoded);
}

bytes_view row_reader::find(std::string_view field) {
  for (; at_.at() != nullptr; at_.next()) {
    if (at_.at()->name == field) return at_.at()->encoded;
    if (at_.at()->name > field) break;
  }
  return {};
}

std::int64_t row_reader::number(std::string_view field) { return number_in(find(field)); }
std::int64_t row_reader::units(std::string_view field) { return units_in(find(field)); }
std::string_view row_reader::text(std::string_view field) { return text_in(find(field)); }

} // namespace tallymesh::contracts
