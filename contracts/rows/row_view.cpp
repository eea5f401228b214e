#include "contracts/rows/row_view.hpp"

#include "messages/base/little_endian.hpp"
#include "messages/encoding.hpp"

namespace tallymesh::contracts {

/// The size of an encoded value with its kind. Stored rows contain neither lists nor maps.
static std::size_t value_bytes(bytes_view raw) {
  constexpr std::size_t kind = 1, size = 4;
  switch (raw[0]) {
  case value_kind<std::monostate>: // a field that a gateway hides; never in a stored row
    return kind;
  case value_kind<bool>:
    return kind + 1;
  case value_kind<std::int64_t>:
    return kind + 8;
  case value_kind<decimal>:
    return kind + 8 + 1;
  case value_kind<std::string>:
  case value_kind<bytes>:
    TALLYMESH_INVARIANT(raw.size() >= kind + size);
    return kind + size + read_little_endian<std::uint32_t>(raw.data() + kind);
  case value_kind<value_map>: { // an encrypted value that a gateway cannot read
    const row_view::cursor only(row_view(raw.subspan(kind)));
    TALLYMESH_INVARIANT(only.at() != nullptr);
    return kind + size + size + only.at()->name.size() + only.at()->encoded.size();
  }
  default:
    TALLYMESH_INVARIANT(!"no field has this type");
    return 0;
  }
}

row_view::row_view(bytes_view encoded) {
  TALLYMESH_INVARIANT(encoded.size() >= 4);
  count_ = read_little_endian<std::uint32_t>(encoded.data());
  items_ = encoded.subspan(4);
}

void row_view::cursor::next() {
  ended_ = left_ == 0;
  if (ended_) return;
  --left_;
  TALLYMESH_INVARIANT(rest_.size() > 4);
  const std::size_t name = read_little_endian<std::uint32_t>(rest_.data());
  TALLYMESH_INVARIANT(name < rest_.size() - 4);
  const auto value = rest_.subspan(4 + name);
  const auto size = value_bytes(value);
  TALLYMESH_INVARIANT(size <= value.size());
  item_ = {as_text(rest_.subspan(4, name)), value.first(size)};
  rest_ = value.subspan(size);
}

bytes_view row_view::find(std::string_view field) const {
  for (cursor walk(*this); walk.at() != nullptr; walk.next())
    if (walk.at()->name == field) return walk.at()->encoded;
  return {};
}

value row_view::value_of(std::string_view field) const {
  const auto encoded = find(field);
  if (encoded.empty()) return {};
  auto decoded = decode<value>(encoded);
  TALLYMESH_INVARIANT(decoded.has_value());
  return std::move(*decoded);
}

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

std::int64_t integer_of(bytes_view encoded) {
  return static_cast<std::int64_t>(read_little_endian<std::uint64_t>(encoded.data() + 1));
}

decimal decimal_of(bytes_view encoded) { return {integer_of(encoded), encoded[1 + 8]}; }

bytes_view content_of(bytes_view encoded) { return encoded.subspan(1 + 4); }

bool flag_of(bytes_view encoded) { return encoded[1] != 0; }

} // namespace tallymesh::contracts
