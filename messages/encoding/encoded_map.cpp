#include "messages/encoding/encoded_map.hpp"

#include "messages/encoding/encoding_archive.hpp"

#include <utility>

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

/// These two accept exactly what the decoders of `value_map` and `value` accept, but build
/// nothing. The readers of valid bytes below rely on that, and end the process if it does not
/// hold.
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

void load(encoding_reader& in, encoded_map& map) {
  const auto start = in.rest();
  // The limit on values protects memory, and these are built only later, one map at a time. So
  // each map is counted alone. Otherwise valid operations could form an invalid batch.
  const auto values_before = std::exchange(in.values, std::size_t{0});
  check_map(in);
  in.values = values_before;
  map = encoded_map::adopt(in.keep(start.first(start.size() - in.left())));
}

// --- valid bytes

namespace {

/// Walks over an encoding. This is the inner loop of the executor.
struct walker {
  const std::uint8_t *at, *end;

  explicit walker(bytes_view encoded) : at(encoded.data()), end(at + encoded.size()) {}
  [[gnu::always_inline]] const std::uint8_t* skip(std::size_t size) {
    TALLYMESH_INVARIANT(size <= static_cast<std::size_t>(end - at));
    return std::exchange(at, at + size);
  }
  [[gnu::always_inline]] std::uint32_t length() {
    return read_little_endian<std::uint32_t>(skip(4));
  }
  [[gnu::always_inline]] bytes_view sized() {
    const auto size = length();
    return {skip(size), size};
  }
  [[gnu::always_inline]] bytes_view next_value() {
    const auto* const start = skip(1);
    // This relies on the order of the kinds: first those of a fixed size, then text and bytes,
    // which have a length, and last list and map.
    if (*start < std::size(scalar_bytes))
      skip(scalar_bytes[*start]);
    else if (*start < value_kind<value_list>)
      sized();
    else
      at = end_of_elements(*this, *start == value_kind<value_map>);
    return {start, at};
  }
  static const std::uint8_t* end_of_elements(walker in, bool has_names) {
    for (auto count = in.length(); count > 0; --count) {
      if (has_names) in.sized();
      in.next_value();
    }
    return in.at;
  }
};

} // namespace

bytes_view take_value(bytes_view& rest) {
  const auto first = walker(rest).next_value();
  rest = rest.subspan(first.size());
  return first;
}

map_view::map_view(bytes_view encoded)
    : count_(walker(encoded).length()), items_(encoded.subspan(4)) {}

std::size_t map_view::encoded_size() const {
  walker in(items_);
  for (auto left = count_; left > 0; --left) {
    in.sized();
    in.next_value();
  }
  return 4 + static_cast<std::size_t>(in.at - items_.data());
}

void map_view::cursor::next() {
  ended_ = left_ == 0;
  if (ended_) return;
  --left_;
  walker in(rest_);
  item_.name = as_text(in.sized());
  item_.encoded = in.next_value();
  rest_ = {in.at, in.end};
}

bytes_view map_view::cursor::take(std::string_view name) {
  if (ended_ || item_.name != name) return {};
  const auto encoded = item_.encoded;
  next();
  return encoded;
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
