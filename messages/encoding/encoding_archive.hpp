// The cereal archives behind encode and decode: they define how integers, texts, lists and
// variants are encoded. cereal's own binary archive is not used, because it resizes containers
// to lengths that it has not checked. Slow to compile: include it only in source files that
// need the archives, such as for TALLYMESH_ENCODING(type). Any thread.
//
// The input of `decode` comes from peers and clients. A message of a few bytes can claim a list
// of four billion elements, and a decoder that believed it would exhaust the node's memory. So
// a length is accepted only if the rest of the input can hold that many elements
// (`encoding_reader::reserve`).
#pragma once

#include "messages/base/limits.hpp"
#include "messages/encoding/encoded_map.hpp"
#include "messages/encoding/encoding.hpp"

#include <array>
#include <cereal/cereal.hpp>
#include <concepts>
#include <memory>
#include <optional>
#include <type_traits>
#include <variant>

namespace tallymesh {

/// Thrown by the reader. `decode` and `open_batch` catch it, and return it as an error.
struct malformed_bytes {
  error why;
  malformed_bytes(const char* message) : why(make_error(errc::malformed, message)) {}
  explicit malformed_bytes(error reason) : why(std::move(reason)) {}
};

class encoding_writer
    : public cereal::OutputArchive<encoding_writer, cereal::AllowEmptyClassElision> {
public:
  encoding_writer()
      : cereal::OutputArchive<encoding_writer, cereal::AllowEmptyClassElision>(this) {}

  /// Valid until the next write.
  bytes_view written() const { return room_.first(size_); }
  std::size_t size() const { return size_; }
  bytes copy() const { return {room_.data(), room_.data() + size_}; }
  void clear() { size_ = 0; }
  /// Makes room for `more` bytes.
  [[gnu::always_inline]] void reserve(std::size_t more) {
    if (more > room_.size() - size_) grow(more);
  }

  [[gnu::always_inline]] void raw(bytes_view part) { // most sizes are constants
    reserve(part.size());
    if (!part.empty()) std::memcpy(room_.data() + size_, part.data(), part.size());
    size_ += part.size();
  }
  template <std::unsigned_integral T>
  [[gnu::always_inline]] void integer(T number) {
    std::uint8_t part[sizeof(T)];
    write_little_endian(part, number);
    raw(part);
  }
  [[gnu::always_inline]] void length(std::size_t count) {
    TALLYMESH_INVARIANT(count <= UINT32_MAX);
    integer(static_cast<std::uint32_t>(count));
  }

private:
  [[gnu::noinline]] void grow(std::size_t more) {
    const auto new_capacity = 2 * size_ + more + short_.size();
    auto larger = std::make_unique_for_overwrite<std::uint8_t[]>(new_capacity);
    std::memcpy(larger.get(), room_.data(), size_);
    long_ = std::move(larger);
    room_ = {long_.get(), new_capacity};
  }

  // Not a vector, because appending a few bytes to one is not inlined.
  std::array<std::uint8_t, 512> short_;
  std::unique_ptr<std::uint8_t[]> long_;
  std::span<std::uint8_t> room_ = short_;
  std::size_t size_ = 0;
};

class encoding_reader
    : public cereal::InputArchive<encoding_reader, cereal::AllowEmptyClassElision> {
public:
  explicit encoding_reader(bytes_view in)
      : cereal::InputArchive<encoding_reader, cereal::AllowEmptyClassElision>(this), in_(in) {}
  /// What it reads can share the memory of `in`, which must outlive the reader.
  explicit encoding_reader(const shared_bytes* in) : encoding_reader(bytes_view(*in)) {
    owner_ = in;
  }

  /// Makes a part of the input outlive the reader. It shares the input's memory if it can, and
  /// copies the part otherwise.
  shared_bytes keep(bytes_view part) const {
    return owner_ ? owner_->slice(part) : shared_bytes(part);
  }
  bytes_view rest() const { return in_; }
  bytes_view raw(std::size_t size) {
    // Reserved bytes belong to elements that are still to come, so this one cannot have them.
    if (size > in_.size() - reserved_) fail_truncated();
    const auto part = in_.first(size);
    in_ = in_.subspan(size);
    return part;
  }
  template <std::unsigned_integral T>
  T integer() {
    return read_little_endian<T>(raw(sizeof(T)).data());
  }
  /// Reads the number of elements of a list and reserves `min_bytes` bytes of the input for
  /// each, until `release` is called for it. Nested lists cannot reserve the same bytes, so the
  /// lists in a message together never have more elements than the input can hold.
  std::size_t reserve(std::size_t min_bytes) {
    const std::size_t count = integer<std::uint32_t>();
    if (count > (in_.size() - reserved_) / min_bytes)
      throw malformed_bytes{"length beyond the end"};
    reserved_ += count * min_bytes;
    return count;
  }
  void release(std::size_t min_bytes) { reserved_ -= min_bytes; }
  std::size_t left() const { return in_.size(); }

  int depth = 0; ///< of nested values
  std::size_t values = 0, max_values = limits::max_decoded_values;
  /// Lives while one `value` is decoded, and enforces the limits on their depth and number.
  struct nesting {
    encoding_reader& in;
    explicit nesting(encoding_reader& reader) : in(reader) {
      if (++in.depth > max_value_depth) throw malformed_bytes{"nested too deeply"};
      if (++in.values > in.max_values) throw malformed_bytes{"too many values"};
    }
    ~nesting() { --in.depth; }
  };

private:
  [[noreturn, gnu::noinline]] static void fail_truncated() {
    throw malformed_bytes{"truncated"};
  }

  bytes_view in_;
  const shared_bytes* owner_ = nullptr;
  std::size_t reserved_ = 0; ///< at most in_.size()
};

template <class E>
void save(encoding_writer& out, const closed_enum<E>& wrapped) {
  out.integer(static_cast<std::uint8_t>(wrapped.value));
}
template <class E>
void load(encoding_reader& in, closed_enum<E>& wrapped) {
  const auto raw = in.integer<std::uint8_t>();
  wrapped.value = static_cast<E>(raw);
  if (!known(wrapped.value)) throw malformed_bytes{"unknown kind"};
}

template <std::integral T>
void save(encoding_writer& out, const T& number) {
  if constexpr (std::same_as<T, bool>)
    out.integer(static_cast<std::uint8_t>(number));
  else
    out.integer(static_cast<std::make_unsigned_t<T>>(number));
}
template <std::integral T>
void load(encoding_reader& in, T& number) {
  if constexpr (std::same_as<T, bool>) {
    const auto raw = in.integer<std::uint8_t>();
    if (raw > 1) throw malformed_bytes{"a bool that is neither 0 nor 1"};
    number = raw == 1;
  } else {
    number = static_cast<T>(in.integer<std::make_unsigned_t<T>>());
  }
}

template <std::size_t N>
void save(encoding_writer& out, const std::array<std::uint8_t, N>& array) {
  out.raw(array);
}
template <std::size_t N>
void load(encoding_reader& in, std::array<std::uint8_t, N>& array) {
  const auto raw = in.raw(N);
  std::copy(raw.begin(), raw.end(), array.begin());
}

inline void save(encoding_writer& out, const std::string& text) {
  out.length(text.size());
  out.raw(as_bytes(text));
}
inline std::string_view load_text(encoding_reader& in) {
  const auto text = as_text(in.raw(in.integer<std::uint32_t>()));
  if (!is_utf8(text)) throw malformed_bytes{"text that is not UTF-8"};
  return text;
}
inline void load(encoding_reader& in, std::string& text) {
  text.clear();
  text.append(load_text(in)); // faster than assign
}

template <class T>
void save(encoding_writer& out, const std::vector<T>& elements) {
  out.length(elements.size());
  if constexpr (std::same_as<T, std::uint8_t>)
    out.raw(elements);
  else
    for (const auto& each : elements)
      out(each);
}
inline void save(encoding_writer& out, const shared_bytes& content) {
  out.length(content.size());
  out.raw(content);
}
inline void load(encoding_reader& in, shared_bytes& content) {
  content = in.keep(in.raw(in.integer<std::uint32_t>()));
}

/// The length of the shortest encoding of a T, which is that of a default-constructed one.
template <class T>
std::size_t min_encoded_bytes() {
  static const std::size_t size = encode(T{}).size();
  return size;
}
/// Reads the elements of a list, and calls `accept` after each.
template <class T, class Accept>
void load_elements(encoding_reader& in, std::vector<T>& elements, Accept accept) {
  const auto min_bytes = min_encoded_bytes<T>();
  const auto count = in.reserve(min_bytes);
  // Values are counted only as they are read, but the memory for all is allocated first.
  if constexpr (std::same_as<T, value>) {
    if (count > limits::max_decoded_values) throw malformed_bytes{"too many values"};
  }
  elements.clear();
  elements.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    in.release(min_bytes);
    in(elements.emplace_back());
    accept();
  }
}
template <class T>
void load(encoding_reader& in, std::vector<T>& elements) {
  if constexpr (std::same_as<T, std::uint8_t>) {
    const auto raw = in.raw(in.integer<std::uint32_t>());
    elements.assign(raw.begin(), raw.end());
  } else {
    load_elements(in, elements, [] {});
  }
}
inline void load(encoding_reader& in, value_map& map) {
  load_elements(in, map, [&map] {
    if (map.size() > 1 && !(map[map.size() - 2].first < map.back().first))
      throw malformed_bytes{"map keys out of order"};
  });
}

template <class T>
void save(encoding_writer& out, const std::optional<T>& optional) {
  out(optional.has_value());
  if (optional) out(*optional);
}
template <class T>
void load(encoding_reader& in, std::optional<T>& optional) {
  bool present = false;
  in(present);
  if (present)
    in(optional.emplace());
  else
    optional.reset();
}

/// Encoded like an optional. For a large member that is rarely present.
template <class T>
void save(encoding_writer& out, const std::shared_ptr<const T>& pointer) {
  out(pointer != nullptr);
  if (pointer) out(*pointer);
}
template <class T>
void load(encoding_reader& in, std::shared_ptr<const T>& pointer) {
  std::optional<T> content;
  in(content);
  pointer = content ? std::make_shared<const T>(std::move(*content)) : nullptr;
}

template <class A, class B>
void save(encoding_writer& out, const std::pair<A, B>& pair) {
  out(pair.first, pair.second);
}
template <class A, class B>
void load(encoding_reader& in, std::pair<A, B>& pair) {
  in(pair.first, pair.second);
}

template <class... Ts>
void save(encoding_writer& out, const std::variant<Ts...>& variant) {
  out.integer(static_cast<std::uint8_t>(variant.index()));
  std::visit([&](const auto& each) { out(each); }, variant);
}
template <std::size_t I = 0, class... Ts>
void load_alternative(encoding_reader& in, std::variant<Ts...>& variant, std::size_t index) {
  if constexpr (I < sizeof...(Ts)) {
    if (index == I)
      in(variant.template emplace<I>());
    else
      load_alternative<I + 1>(in, variant, index);
  } else {
    throw malformed_bytes{"unknown kind"};
  }
}
template <class... Ts>
void load(encoding_reader& in, std::variant<Ts...>& variant) {
  load_alternative(in, variant, in.integer<std::uint8_t>());
}

inline void save(encoding_writer&, const std::monostate&) {}
inline void load(encoding_reader&, std::monostate&) {}

inline void save(encoding_writer& out, const decimal& number) {
  out(number.units, number.scale);
}
inline void load(encoding_reader& in, decimal& number) {
  in(number.units, number.scale);
  if (number.scale > decimal::max_scale) throw malformed_bytes{"decimal scale above 18"};
}

inline void save(encoding_writer& out, const value& typed) { out(typed.data); }
inline void load(encoding_reader& in, value& typed) {
  const encoding_reader::nesting guard(in);
  in(typed.data);
}

inline void save(encoding_writer& out, const encoded_map& map) { out.raw(map.encoding()); }
/// Accepts exactly what the decoder of a value_map accepts.
void load(encoding_reader& in, encoded_map& map);

/// Arguments and events: 0 and the content, or 1 and what remains after erasure.
template <class T, class Erased>
void save(encoding_writer& out, const erasable<T, Erased>& field) {
  out(field.erased.has_value());
  if (field.erased)
    out(*field.erased);
  else
    out(field.content);
}
template <class T, class Erased>
void load(encoding_reader& in, erasable<T, Erased>& field) {
  bool erased = false;
  in(erased);
  field.erased.reset();
  field.content = {};
  if (erased)
    in(field.erased.emplace());
  else
    in(field.content);
}

/// A row before or after a change: 0 if there is none; 1 and the row; 2 and its digest.
template <class Erased>
void save(encoding_writer& out, const erasable<std::optional<shared_bytes>, Erased>& field) {
  if (field.erased) {
    out.integer(std::uint8_t{2});
    out(*field.erased);
  } else if (field.content) {
    out.integer(std::uint8_t{1});
    out(*field.content);
  } else {
    out.integer(std::uint8_t{0});
  }
}
template <class Erased>
void load(encoding_reader& in, erasable<std::optional<shared_bytes>, Erased>& field) {
  field.content.reset();
  field.erased.reset();
  const auto form = in.integer<std::uint8_t>();
  if (form > 2) throw malformed_bytes{"unknown form of a row"};
  if (form == 1) in(field.content.emplace());
  if (form == 2) in(field.erased.emplace());
}

template <class T>
bytes encode(const T& object) {
  encoding_writer writer;
  writer(object);
  return writer.copy();
}

/// The encodings one after the other.
template <class... Ts>
bytes encode_all(const Ts&... parts) {
  encoding_writer writer;
  writer(parts...);
  return writer.copy();
}

template <class T>
result<T> decode(bytes_view raw) {
  try {
    encoding_reader reader(raw);
    if constexpr (requires { T::max_values; }) reader.max_values = T::max_values;
    T object;
    reader(object);
    if (reader.left() != 0) throw malformed_bytes{"trailing bytes"};
    return result<T>(std::move(object));
  } catch (malformed_bytes& refused) {
    return std::move(refused.why);
  }
}

} // namespace tallymesh

/// Instantiates encode and decode of `type`; stands in namespace tallymesh.
#define TALLYMESH_ENCODING(type)                                                               \
  template bytes encode<type>(const type&);                                                    \
  template result<type> decode<type>(bytes_view)
