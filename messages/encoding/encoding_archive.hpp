// The cereal archives behind encode and decode: they define how integers, texts, lists and
// variants are encoded. cereal's own binary archive is not used, because it resizes containers
// to lengths that it has not checked. Slow to compile: include it only in source files that end
// in TALLYMESH_ENCODING(type) lines. Any thread.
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

/// Thrown and caught inside `decode`.
struct malformed_bytes {
  error why;
  malformed_bytes(const char* message) : why(make_error(errc::malformed, message)) {}
  explicit malformed_bytes(error reason) : why(std::move(reason)) {}
};

/// The longest encoding of an element that a list of T may hold.
template <class T>
constexpr std::size_t max_encoded_bytes = SIZE_MAX;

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
  [[gnu::always_inline]] void integer(T x) {
    std::uint8_t part[sizeof(T)];
    write_little_endian(part, x);
    raw(part);
  }
  [[gnu::always_inline]] void length(std::size_t x) {
    TALLYMESH_INVARIANT(x <= UINT32_MAX);
    integer(static_cast<std::uint32_t>(x));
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
  std::size_t values = 0;
  /// Lives while one `value` is decoded, and enforces the limits on their depth and number.
  struct nesting {
    encoding_reader& in;
    explicit nesting(encoding_reader& reader) : in(reader) {
      if (++in.depth > max_value_depth) throw malformed_bytes{"nested too deeply"};
      if (++in.values > limits::max_decoded_values) throw malformed_bytes{"too many values"};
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
void save(encoding_writer& out, const closed_enum<E>& x) {
  out.integer(static_cast<std::uint8_t>(x.value));
}
template <class E>
void load(encoding_reader& in, closed_enum<E>& x) {
  const auto raw = in.integer<std::uint8_t>();
  x.value = static_cast<E>(raw);
  if (!known(x.value)) throw malformed_bytes{"unknown kind"};
}

template <std::integral T>
void save(encoding_writer& out, const T& x) {
  if constexpr (std::same_as<T, bool>)
    out.integer(static_cast<std::uint8_t>(x));
  else
    out.integer(static_cast<std::make_unsigned_t<T>>(x));
}
template <std::integral T>
void load(encoding_reader& in, T& x) {
  if constexpr (std::same_as<T, bool>) {
    const auto raw = in.integer<std::uint8_t>();
    if (raw > 1) throw malformed_bytes{"a bool that is neither 0 nor 1"};
    x = raw == 1;
  } else {
    x = static_cast<T>(in.integer<std::make_unsigned_t<T>>());
  }
}

template <std::size_t N>
void save(encoding_writer& out, const std::array<std::uint8_t, N>& x) {
  out.raw(x);
}
template <std::size_t N>
void load(encoding_reader& in, std::array<std::uint8_t, N>& x) {
  const auto raw = in.raw(N);
  std::copy(raw.begin(), raw.end(), x.begin());
}

inline void save(encoding_writer& out, const std::string& x) {
  out.length(x.size());
  out.raw(as_bytes(x));
}
inline std::string_view load_text(encoding_reader& in) {
  const auto text = as_text(in.raw(in.integer<std::uint32_t>()));
  if (!is_utf8(text)) throw malformed_bytes{"text that is not UTF-8"};
  return text;
}
inline void load(encoding_reader& in, std::string& x) {
  x.clear();
  x.append(load_text(in)); // faster than assign
}

template <class T>
void save(encoding_writer& out, const std::vector<T>& x) {
  out.length(x.size());
  if constexpr (std::same_as<T, std::uint8_t>)
    out.raw(x);
  else
    for (const auto& each : x)
      out(each);
}
inline void save(encoding_writer& out, const shared_bytes& x) {
  out.length(x.size());
  out.raw(x);
}
inline void load(encoding_reader& in, shared_bytes& x) {
  x = in.keep(in.raw(in.integer<std::uint32_t>()));
}

/// The length of the shortest encoding of a T, which is that of a default-constructed one.
template <class T>
std::size_t min_encoded_bytes() {
  static const std::size_t size = encode(T{}).size();
  return size;
}
/// Reads the elements of a list, and calls `accept` after each.
template <class T, class Accept>
void load_elements(encoding_reader& in, std::vector<T>& x, Accept accept) {
  const auto min_bytes = min_encoded_bytes<T>();
  const auto count = in.reserve(min_bytes);
  x.clear();
  x.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    in.release(min_bytes);
    const auto before = in.left();
    in(x.emplace_back());
    if (before - in.left() > max_encoded_bytes<T>)
      throw malformed_bytes{make_error(errc::too_large, "an element of a list is too long")};
    accept();
  }
}
template <class T>
void load(encoding_reader& in, std::vector<T>& x) {
  if constexpr (std::same_as<T, std::uint8_t>) {
    const auto raw = in.raw(in.integer<std::uint32_t>());
    x.assign(raw.begin(), raw.end());
  } else {
    load_elements(in, x, [] {});
  }
}
inline void load(encoding_reader& in, value_map& x) {
  load_elements(in, x, [&x] {
    if (x.size() > 1 && !(x[x.size() - 2].first < x.back().first))
      throw malformed_bytes{"map keys out of order"};
  });
}

template <class T>
void save(encoding_writer& out, const std::optional<T>& x) {
  out(x.has_value());
  if (x) out(*x);
}
template <class T>
void load(encoding_reader& in, std::optional<T>& x) {
  bool present = false;
  in(present);
  if (present)
    in(x.emplace());
  else
    x.reset();
}

/// Encoded like an optional. For a large member that is rarely present.
template <class T>
void save(encoding_writer& out, const std::shared_ptr<const T>& x) {
  out(x != nullptr);
  if (x) out(*x);
}
template <class T>
void load(encoding_reader& in, std::shared_ptr<const T>& x) {
  std::optional<T> content;
  in(content);
  x = content ? std::make_shared<const T>(std::move(*content)) : nullptr;
}

template <class A, class B>
void save(encoding_writer& out, const std::pair<A, B>& x) {
  out(x.first, x.second);
}
template <class A, class B>
void load(encoding_reader& in, std::pair<A, B>& x) {
  in(x.first, x.second);
}

template <class... Ts>
void save(encoding_writer& out, const std::variant<Ts...>& x) {
  out.integer(static_cast<std::uint8_t>(x.index()));
  std::visit([&](const auto& each) { out(each); }, x);
}
template <std::size_t I = 0, class... Ts>
void load_alternative(encoding_reader& in, std::variant<Ts...>& x, std::size_t index) {
  if constexpr (I < sizeof...(Ts)) {
    if (index == I)
      in(x.template emplace<I>());
    else
      load_alternative<I + 1>(in, x, index);
  } else {
    throw malformed_bytes{"unknown kind"};
  }
}
template <class... Ts>
void load(encoding_reader& in, std::variant<Ts...>& x) {
  load_alternative(in, x, in.integer<std::uint8_t>());
}

inline void save(encoding_writer&, const std::monostate&) {}
inline void load(encoding_reader&, std::monostate&) {}

inline void save(encoding_writer& out, const decimal& x) { out(x.units, x.scale); }
inline void load(encoding_reader& in, decimal& x) {
  in(x.units, x.scale);
  if (x.scale > decimal::max_scale) throw malformed_bytes{"decimal scale above 18"};
}

inline void save(encoding_writer& out, const value& x) { out(x.data); }
inline void load(encoding_reader& in, value& x) {
  const encoding_reader::nesting guard(in);
  in(x.data);
}

inline void save(encoding_writer& out, const encoded_map& x) { out.raw(x.encoding()); }
/// Accepts exactly what the decoder of a value_map accepts.
void load(encoding_reader& in, encoded_map& x);

/// Arguments and events: 0 and the content, or 1 and what remains after erasure.
template <class T, class Erased>
void save(encoding_writer& out, const erasable<T, Erased>& x) {
  out(x.erased.has_value());
  if (x.erased)
    out(*x.erased);
  else
    out(x.content);
}
template <class T, class Erased>
void load(encoding_reader& in, erasable<T, Erased>& x) {
  bool erased = false;
  in(erased);
  x.erased.reset();
  x.content = {};
  if (erased)
    in(x.erased.emplace());
  else
    in(x.content);
}

/// A row before or after a change: 0 if there is none; 1 and the row; 2 and its digest.
template <class Erased>
void save(encoding_writer& out, const erasable<std::optional<shared_bytes>, Erased>& x) {
  out.integer(static_cast<std::uint8_t>(x.erased ? 2 : x.content ? 1 : 0));
  if (x.erased)
    out(*x.erased);
  else if (x.content)
    out(*x.content);
}
template <class Erased>
void load(encoding_reader& in, erasable<std::optional<shared_bytes>, Erased>& x) {
  x.content.reset();
  x.erased.reset();
  const auto form = in.integer<std::uint8_t>();
  if (form > 2) throw malformed_bytes{"unknown form of a row"};
  if (form == 1) in(x.content.emplace());
  if (form == 2) in(x.erased.emplace());
}

template <class T>
bytes encode(const T& x) {
  encoding_writer writer;
  writer(x);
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
    T x;
    reader(x);
    if (reader.left() != 0) throw malformed_bytes{"trailing bytes"};
    return result<T>(std::move(x));
  } catch (malformed_bytes& refused) {
    return std::move(refused.why);
  }
}

} // namespace tallymesh

/// Instantiates encode and decode of `type`; stands in namespace tallymesh.
#define TALLYMESH_ENCODING(type)                                                               \
  template bytes encode<type>(const type&);                                                    \
  template result<type> decode<type>(bytes_view)
