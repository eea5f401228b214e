// The fields that a caller gives to store a row. They refer to the caller's values, to avoid
// copies. Value types; any thread.
#pragma once

#include "messages/encoding/encoded_map.hpp"

#include <boost/container/small_vector.hpp>
#include <concepts>
#include <span>

namespace tallymesh::contracts {

class given_value {
public:
  given_value() = default; ///< null
  given_value(std::same_as<bool> auto x) : data_(x) {}
  given_value(std::int64_t x) : data_(x) {}
  given_value(decimal x) : data_(x) {}
  given_value(std::string_view x) : data_(x) {}
  given_value(const std::string& x) : data_(std::string_view(x)) {}
  given_value(const char* x) : data_(std::string_view(x)) {}
  given_value(bytes_view x) : data_(x) {}
  given_value(const bytes& x) : data_(bytes_view(x)) {}
  given_value(const value& content);
  static given_value from_encoding(bytes_view encoded);

  bool is_null() const { return std::holds_alternative<std::monostate>(data_); }
  template <class T>
  const T* as() const {
    return std::get_if<T>(&data_);
  }

private:
  struct nested {}; ///< a list or a map, which no field accepts
  std::variant<std::monostate, bool, std::int64_t, decimal, std::string_view, bytes_view,
               nested>
      data_;
};

struct given_field {
  std::string_view name;
  given_value content;
};

/// Must be sorted by name, without duplicates.
using given_row = std::span<const given_field>;
bool in_order(given_row row);
/// Null if the field is not given.
const given_value* find_given(given_row row, std::string_view name);

/// The fields of a map, in the map's order. The caller checks `in_order`.
class given_fields {
public:
  explicit given_fields(const value_map& row);
  explicit given_fields(map_view row);
  operator given_row() const { return {fields_.data(), fields_.size()}; }

private:
  boost::container::small_vector<given_field, 24> fields_;
};

} // namespace tallymesh::contracts
