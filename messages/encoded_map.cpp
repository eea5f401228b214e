#include "messages/encoded_map.hpp"

#include "messages/encoding_archive.hpp"

namespace tallymesh {

encoded_map::encoded_map(const value_map& map) {
  encoding_writer out;
  out(map);
  encoding_ = shared_bytes(out.written());
}

encoded_map encoded_map::adopt(shared_bytes encoding) {
  encoded_map map;
  map.encoding_ = std::move(encoding);
  return map;
}

bytes_view encoded_map::encoding() const {
  static constexpr std::uint8_t no_entries[4] = {};
  return encoding_.empty() ? bytes_view(no_entries) : bytes_view(encoding_);
}

value_map encoded_map::decoded() const {
  auto map = decode<value_map>(encoding());
  TALLYMESH_INVARIANT(map.has_value());
  return std::move(*map);
}

void put(encoded_map& map, std::string key, value value) {
  auto entries = map.decoded();
  put(entries, std::move(key), std::move(value));
  map = entries;
}

// --- bytes from outside

static void check_map(encoding_reader& in);

static void check_value(encoding_reader& in) {
  const encoding_reader::nesting guard(in);
  switch (in.integer<std::uint8_t>()) {
  case value_kind<std::monostate>:
    return;
  case value_kind<bool>: {
    bool flag = false;
    return load(in, flag);
  }
  case value_kind<std::int64_t>:
    in.raw(8);
    return;
  case value_kind<decimal>: {
    decimal number;
    return load(in, number);
  }
  case value_kind<std::string>:
    load_text(in);
    return;
  case value_kind<bytes>:
    in.raw(in.integer<std::uint32_t>());
    return;
  case value_kind<value_list>:
    for (auto count = in.integer<std::uint32_t>(); count > 0; --count)
      check_value(in);
    return;
  case value_kind<value_map>:
    return check_map(in);
  default:
    throw malformed_bytes{"unknown kind"};
  }
}

static void check_map(encoding_reader& in) {
  std::string_view previous;
  for (std::uint32_t i = 0, count = in.integer<std::uint32_t>(); i < count; ++i) {
    const auto name = load_text(in);
    if (i > 0 && order_of(as_bytes(previous), as_bytes(name)) >= 0)
      throw malformed_bytes{"map keys out of order"};
    previous = name;
    check_value(in);
  }
}

void load(encoding_reader& in, encoded_map& x) {
  const auto start = in.rest();
  check_map(in);
  x = encoded_map::adopt(in.keep(start.first(start.size() - in.left())));
}

// --- valid bytes

static bytes_view take_bytes(bytes_view& rest, std::size_t size) {
  TALLYMESH_INVARIANT(size <= rest.size());
  return std::exchange(rest, rest.subspan(size)).first(size);
}

static std::uint32_t take_length(bytes_view& rest) {
  return read_little_endian<std::uint32_t>(take_bytes(rest, 4).data());
}

bytes_view take_value(bytes_view& rest) {
  const auto* const start = rest.data();
  const auto kind = kind_of(take_bytes(rest, 1));
  if (kind == value_kind<std::string> || kind == value_kind<bytes>) {
    take_bytes(rest, take_length(rest));
  } else if (kind == value_kind<value_list> || kind == value_kind<value_map>) {
    for (auto count = take_length(rest); count > 0; --count) {
      if (kind == value_kind<value_map>) take_bytes(rest, take_length(rest));
      take_value(rest);
    }
  } else {
    TALLYMESH_INVARIANT(kind < std::size(scalar_bytes));
    take_bytes(rest, scalar_bytes[kind]);
  }
  return {start, rest.data()};
}

map_view::map_view(bytes_view encoded) : count_(take_length(encoded)), items_(encoded) {}

void map_view::cursor::next() {
  ended_ = left_ == 0;
  if (ended_) return;
  --left_;
  item_.name = as_text(take_bytes(rest_, take_length(rest_)));
  item_.encoded = take_value(rest_);
}

bytes_view map_view::find(std::string_view name) const {
  for (cursor walk(*this); walk.at() != nullptr; walk.next())
    if (walk.at()->name == name) return walk.at()->encoded;
  return {};
}

value map_view::value_of(std::string_view name) const {
  const auto encoded = find(name);
  if (encoded.empty()) return {};
  auto decoded = decode<value>(encoded);
  TALLYMESH_INVARIANT(decoded.has_value());
  return std::move(*decoded);
}

TALLYMESH_ENCODING(encoded_map);

} // namespace tallymesh
