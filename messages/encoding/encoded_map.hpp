// A map of values that stays in its encoding. Operations keep their arguments this way, so that
// a batch is one buffer from the link to the executor. Value type; any thread.
#pragma once

#include "messages/base/little_endian.hpp"
#include "messages/base/shared_bytes.hpp"
#include "messages/encoding/value.hpp"

namespace tallymesh {

/// Immutable. Copies share their bytes, which can be a part of a batch.
class encoded_map {
public:
  encoded_map() = default; ///< without entries
  encoded_map(const value_map& map);
  encoded_map(std::initializer_list<value_map::value_type> entries)
      : encoded_map(value_map(entries)) {}
  /// `encoding` must have been checked, or come from `encode`.
  static encoded_map adopt(shared_bytes encoding);

  bytes_view encoding() const;
  /// The constructor does not check its `value_map`. If that breaks a rule of the encoding
  /// (README.md), for example with unsorted keys, this function ends the process.
  value_map decoded() const;
  /// A map inside this one. `encoding` must lie within this map's.
  encoded_map part(bytes_view encoding) const { return adopt(encoding_.slice(encoding)); }

  bool operator==(const encoded_map& other) const {
    return as_text(encoding()) == as_text(other.encoding());
  }

private:
  shared_bytes encoding_; ///< can be empty if there are no entries
};

/// Slow: decodes and encodes the whole map.
void put(encoded_map& map, std::string key, value value);

// --- valid encodings of single values

/// The index of the alternative in value::holder.
inline std::size_t kind_of(bytes_view encoded) { return encoded[0]; }

/// The index of T among the alternatives of value::holder, which is the first byte of an
/// encoded T.
template <class T, class Holder = value::holder>
constexpr std::size_t value_kind = SIZE_MAX;
template <class T, class... Ts>
constexpr std::size_t value_kind<T, std::variant<T, Ts...>> = 0;
template <class T, class U, class... Ts>
constexpr std::size_t value_kind<T, std::variant<U, Ts...>> =
    1 + value_kind<T, std::variant<Ts...>>;

/// False for no bytes.
template <class T>
bool holds(bytes_view encoded) {
  return !encoded.empty() && kind_of(encoded) == value_kind<T>;
}

/// By kind: the number of bytes that follow the kind of a null, a bool, an int64 and a decimal.
inline constexpr std::size_t scalar_bytes[] = {0, 1, 8, 8 + 1};

/// An int64, or the units of a decimal.
inline std::int64_t integer_of(bytes_view encoded) {
  return static_cast<std::int64_t>(read_little_endian<std::uint64_t>(encoded.data() + 1));
}
inline decimal decimal_of(bytes_view encoded) { return {integer_of(encoded), encoded[1 + 8]}; }
inline bool flag_of(bytes_view encoded) { return encoded[1] != 0; }
/// The length of a text or of bytes; for a list or a map, the number of elements.
inline std::uint32_t length_of(bytes_view encoded) {
  return read_little_endian<std::uint32_t>(encoded.data() + 1);
}
/// What follows that length.
inline bytes_view content_of(bytes_view encoded) { return encoded.subspan(1 + 4); }
/// Of a map: its encoding without the kind.
inline bytes_view entries_of(bytes_view encoded) { return encoded.subspan(1); }

/// Removes the first value from `rest`, and returns it.
bytes_view take_value(bytes_view& rest);

/// Reads the entries of a map in place. Refers to the bytes, which must be a valid encoding.
class map_view {
public:
  map_view() = default; ///< without entries
  explicit map_view(bytes_view encoded);
  map_view(const encoded_map& map) : map_view(map.encoding()) {}

  struct item {
    std::string_view name;
    bytes_view encoded;
  };
  /// Iterates over the entries, which are sorted by name.
  class cursor {
  public:
    explicit cursor(const map_view& map) : left_(map.count_), rest_(map.items_) { next(); }
    /// Null after the last one.
    const item* at() const { return ended_ ? nullptr : &item_; }
    void next();
    /// The value of the current entry if it has this name, and then moves on; otherwise empty.
    bytes_view take(std::string_view name);

  private:
    std::uint32_t left_;
    bytes_view rest_;
    item item_;
    bool ended_ = false;
  };

  std::size_t size() const { return count_; }
  /// In bytes, without anything that follows the map.
  std::size_t encoded_size() const;
  /// The encoded value; empty if there is no such entry.
  bytes_view find(std::string_view name) const;
  bool has(std::string_view name) const { return !find(name).empty(); }
  /// Null if there is no such entry.
  value value_of(std::string_view name) const;

private:
  std::uint32_t count_ = 0;
  bytes_view items_;
};

} // namespace tallymesh
